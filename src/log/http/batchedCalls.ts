import { isPortError } from '../../core/errors.ts';
import { OverLimit } from '../../core/limits.ts';
import { CALLS_PER_BATCH, decodeBatchLines } from '../wire/batch.ts';
import { mergeCalls } from './batches.ts';
import type { Call, Reply } from './connection.ts';

/** Below the body limits of both servers, and below 1 MiB, which is a common limit of proxies. */
const BATCH_BYTES = 768 * 1024;
/**
 * A batch gets one timeout for this many calls. Otherwise a busy server would look unreachable to hundreds of
 * logs.
 */
const CALLS_PER_TIMEOUT = 32;

interface Endpoint {
  /** The request for a batch, without its body. */
  readonly batch: Call;
  /** Sends any request. */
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

/** Returns the call's own response, which may have any status. */
export type BatchedCall = (item: Item) => Promise<Reply>;

/** Sends concurrent calls of one kind as batches (see `wire/batch.ts`). A single call uses its ordinary route. */
export function batchCalls({ batch, send, broken }: Endpoint): BatchedCall {
  const sendBatch = async (items: readonly Item[]): Promise<Reply[]> => {
    const timeoutFactor = Math.ceil(items.length / CALLS_PER_TIMEOUT);
    const body = `{"calls":[${items.map(({ json }) => json)}]}`;
    const lines = decodeBatchLines((await send({ ...batch, timeoutFactor, body })).body);
    if (lines?.length !== items.length) throw broken(batch, 'it does not have one line for each call');
    return lines;
  };
  /** Replies that exceed the limit together may each be valid. They are large, so only one is read at a time. */
  const sendAll = async (items: readonly Item[]): Promise<Reply[]> => {
    try {
      return await sendBatch(items);
    } catch (error) {
      if (batch.changes || !isPortError(error) || !(error.cause instanceof OverLimit)) throw error;
    }
    const replies: Reply[] = [];
    for (const { call } of items) replies.push(await send(call));
    return replies;
  };
  return mergeCalls({
    weigh: ({ json }) => Math.max(1 / CALLS_PER_BATCH, json.length / BATCH_BYTES),
    sendOne: ({ call }) => send(call),
    sendAll,
  });
}
