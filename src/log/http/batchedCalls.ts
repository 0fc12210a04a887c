import { TaskPool } from '../../system/concurrency.ts';
import { CALLS_PER_BATCH, decodeBatchLines } from '../wire/batch.ts';
import { Batcher, OptionalCall } from './batches.ts';
import type { Call, Reply } from './connection.ts';

/** Below the smallest body limit of any release, so that an old server answers 404 rather than 413. */
const BATCH_BYTES = 768 * 1024;
/** The concurrency with which the calls of one batch are sent to a server that does not accept batches. */
const SEPARATE_AT_A_TIME = 16;
/** A batch gets one timeout for this many calls. Otherwise a busy server would look unreachable to hundreds of logs. */
const CALLS_PER_TIMEOUT = 32;

interface Endpoint {
  /** The request for a batch, without its body. */
  readonly batch: Call;
  /** Sends any request. It throws `NotOffered` if the server does not know the path of the batch. */
  readonly send: (call: Call) => Promise<Reply>;
  /** Creates the error for a response that cannot be decoded. */
  readonly broken: (call: Call, problem: string) => Error;
}

interface Item {
  /** The request that is sent if the call is not batched. */
  readonly call: Call;
  /** The call's element in a batch, as JSON. */
  readonly json: string;
}

/**
 * Sends concurrent calls of one kind as batches (see `wire/batch.ts`). A single call uses its ordinary route, as do all
 * calls to a server of an earlier release. No call is sent again unless the server has certainly ignored it.
 */
export class BatchedCalls {
  readonly #endpoint: Endpoint;
  readonly #batches = new OptionalCall();
  readonly #batcher = new Batcher<Item, PromiseSettledResult<Reply>>({
    send: (items) => this.#send(items),
    weigh: ({ json }) => Math.max(1 / CALLS_PER_BATCH, json.length / BATCH_BYTES),
    lingers: true,
  });

  constructor(endpoint: Endpoint) {
    this.#endpoint = endpoint;
  }

  /** Returns the call's own response, which may have any status. */
  async ask(call: Call, json: string): Promise<Reply> {
    const result = await this.#batcher.ask({ call, json });
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  }

  async #send(items: readonly Item[]): Promise<PromiseSettledResult<Reply>[]> {
    const separately = async () => {
      const settle = ({ call }: Item) => Promise.allSettled([this.#endpoint.send(call)]);
      return (await TaskPool.each(items, SEPARATE_AT_A_TIME, settle)).flat();
    };
    return await (items.length === 1
      ? separately()
      : this.#batches.use(() => this.#sendBatch(items), separately));
  }

  async #sendBatch(items: readonly Item[]): Promise<PromiseSettledResult<Reply>[]> {
    const { batch, send, broken } = this.#endpoint;
    const timeoutFactor = Math.ceil(items.length / CALLS_PER_TIMEOUT);
    const { body } = await send({
      ...batch,
      timeoutFactor,
      body: `{"calls":[${items.map(({ json }) => json)}]}`,
    });
    const lines = decodeBatchLines(body);
    if (lines?.length !== items.length) throw broken(batch, 'it does not have one line for each call');
    return lines.map((value) => ({ status: 'fulfilled', value }));
  }
}
