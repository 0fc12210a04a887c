import type { z } from 'zod';
import { mergeCalls } from '../../http/batches.ts';
import { EtcdError } from './failures.ts';
import {
  type Compare,
  type EtcdGateway,
  encodeText,
  type KeyValue,
  type Operation,
  rangeReply,
  rangeRequest,
  txnReply,
  txnRequest,
} from './gateway.ts';

export const RANGE = { path: '/v3/kv/range', request: rangeRequest, reply: rangeReply };
export const TXN = { path: '/v3/kv/txn', request: txnRequest, reply: txnReply };

/** etcd's default `--max-txn-ops`. It applies separately to the comparisons and to each branch. */
const OPERATIONS = 128;
/** A third of etcd's default request limit. */
const MERGED_BYTES = 512 * 1024;

/** Puts that happen only if all comparisons hold. */
export interface Change {
  readonly compare: readonly Compare[];
  readonly puts: readonly (readonly [key: string, value: string])[];
}

interface Probe {
  readonly key: string;
  readonly sizeBytes: number;
}

export type Values = (KeyValue | undefined)[];

/**
 * Merges concurrent calls for different registers into one etcd transaction. If etcd rejects a merged
 * transaction, its calls are sent separately, so that each gets its own outcome. Nested transactions would
 * avoid that second step, but etcd does not charge their puts to its quota.
 */
export class EtcdBatches {
  readonly #gateway: EtcdGateway;
  readonly #probeKey: string;
  /** Reads the keys at one revision. The read is linearizable. */
  readonly read = merged<readonly string[], Values>(
    (reads) => this.#read(reads),
    (keys) => keys.length / OPERATIONS,
  );
  /** Returns the revision of the puts, or false if a comparison failed. */
  readonly change = merged<Change, bigint | false>(
    (changes) => this.#change(changes),
    ({ compare, puts }) =>
      Math.max(
        Math.max(compare.length, puts.length) / OPERATIONS,
        puts.reduce((sum, [, value]) => sum + value.length, 0) / MERGED_BYTES,
      ),
  );
  /**
   * Commits a write through the majority. It requires permission to write `key`, but does not change it. The
   * comparison is never true, but etcd charges the larger branch of a transaction to its quota, so the probe
   * fails if a value of `sizeBytes` would not fit.
   */
  readonly probe = merged<Probe, true>(
    (probes) => this.#probe(probes),
    () => 1 / OPERATIONS,
  );

  /** `probeKey` is the key that a probe writes. */
  constructor(gateway: EtcdGateway, probeKey: string) {
    this.#gateway = gateway;
    this.#probeKey = probeKey;
  }

  /** Reads one list of keys if all comparisons hold, and another one if not. The read is linearizable. */
  async readEither(
    compare: Compare[],
    ifSo: readonly string[],
    ifNot: readonly string[],
  ): Promise<{ readonly holds: boolean; readonly values: Values }> {
    const request = { compare, success: ifSo.map(get), failure: ifNot.map(get) };
    const { succeeded, responses } = await this.#gateway.read(TXN, request);
    return { holds: succeeded, values: toValues(responses, succeeded ? ifSo : ifNot) };
  }

  async #read(reads: readonly (readonly string[])[]): Promise<Values[]> {
    const keys = reads.flat();
    const [key = ''] = keys;
    if (keys.length === 1) return [[(await this.#gateway.read(RANGE, { key: encodeText(key) })).kvs[0]]];
    const { responses } = await this.#gateway.read(TXN, { compare: [], success: keys.map(get), failure: [] });
    const values = toValues(responses, keys);
    return reads.map(({ length }) => values.splice(0, length));
  }

  async #change(changes: readonly Change[]): Promise<(bigint | false)[] | undefined> {
    const { succeeded, header } = await this.#gateway.change(TXN, {
      compare: changes.flatMap(({ compare }) => compare),
      success: changes.flatMap(({ puts }) => puts.map(([key, value]) => put(key, value))),
      failure: [],
    });
    // If a merged transaction fails, nothing was written, and it is not known whose comparison failed.
    return succeeded || changes.length === 1 ? changes.map(() => succeeded && header.revision) : undefined;
  }

  /** Only one key gets a value of the largest size, because each probe asks for room for a single value. */
  async #probe(probes: readonly Probe[]): Promise<true[]> {
    const sizeBytes = Math.max(...probes.map((probe) => probe.sizeBytes));
    const [first = '', ...others] = new Set(probes.map(({ key }) => key));
    await this.#gateway.assertRoomFor(sizeBytes);
    await this.#gateway.change(TXN, {
      compare: [{ key: encodeText(first), target: 'VERSION', result: 'LESS', version: '0' }],
      success: [put(first, ' '.repeat(sizeBytes)), ...others.map((key) => put(key, ' '))],
      failure: [put(this.#probeKey, 'a probe')],
    });
    return probes.map(() => true);
  }
}

function get(key: string): Operation {
  return { request_range: { key: encodeText(key) } };
}

function toValues(responses: z.infer<typeof txnReply>['responses'], keys: readonly string[]): Values {
  // A missing response must not look like an empty register.
  if (responses.length !== keys.length)
    throw new EtcdError('lost', 'unreachable', `the answer to ${TXN.path} is incomplete`);
  return responses.map((one) => one.response_range?.kvs[0]);
}

export function put(key: string, value: string): Operation {
  return { request_put: { key: encodeText(key), value: encodeText(value) } };
}

/**
 * Batches the calls of one kind. For several items, `send` may return `undefined` to have them sent
 * separately.
 */
function merged<Item, Result>(
  send: (items: readonly Item[]) => Promise<Result[] | undefined>,
  weigh: (item: Item) => number,
): (item: Item) => Promise<Result> {
  return mergeCalls({
    weigh,
    sendOne: async (item) => ((await send([item])) as [Result])[0],
    sendAll: (items) => send(items).catch(ignoreRejection),
  });
}

/**
 * Ignores an error response that had no effect, because etcd may have rejected only one of the merged calls,
 * or the number of calls. An error with a `cause` is a network failure and is rethrown, because separate
 * requests would fail too.
 */
function ignoreRejection(error: unknown): undefined {
  if (!(error instanceof EtcdError && error.effect === 'notDone' && error.cause === undefined)) throw error;
}
