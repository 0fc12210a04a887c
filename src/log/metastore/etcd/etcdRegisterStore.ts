import { z } from 'zod';
import { chunked, takeBatch } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameRegister } from '../../../core/registerSet.ts';
import { inFillOrder } from '../../../core/restate/values.ts';
import type { HealthOptions, MetaStoreHealth } from '../../metaStore.ts';
import { type PutOutcome, type RegisterStore, readUntilStable } from '../../registerStore.ts';
import { put, RANGE, TXN } from './batching.ts';
import { EtcdError, translate, translated } from './failures.ts';
import {
  type Compare,
  EtcdGateway,
  encodeText,
  type GatewayOptions,
  MAX_REQUEST_BYTES,
  type Operation,
  txnRequest,
} from './gateway.ts';
import { checkHealth } from './health.ts';
import { decodeKey, type KeysRequest, LIST, listKeys, toRange } from './listKeys.ts';

/** Values here are bytes, not text. */
const bytes = z
  .string()
  .default('')
  .transform((encoded) => new Uint8Array(Buffer.from(encoded, 'base64')));
const pageReply = z.object({ kvs: z.array(z.object({ value: bytes })).default([]) });
const pairReply = z.object({
  responses: z.array(z.object({ response_range: pageReply })).default([]),
});
const READ_PAIR = { path: '/v3/kv/txn', request: txnRequest, reply: pairReply };
/** By default etcd allows 128 operations in a transaction. Writing a register takes two. */
const READ_AT_ONCE = 128;
const FILL_AT_ONCE = 64;
/**
 * An upper bound for the encoding of one register's comparison and two puts, apart from its name and value.
 */
const OVERHEAD_BYTES = 512;

/**
 * Each register has a second key that holds its version as four little-endian bytes. One transaction writes
 * both keys.
 */
export const VERSION_SUFFIX = '::version';
/**
 * The key that is written to prove that a majority accepts writes. It has no version key, so it is not a
 * register.
 */
const PROBE = 'vlog-dr::probe';

/**
 * The registers of an engine that stores them in its own etcd, without a prefix. Each register is a value key
 * and a version key.
 */
export class EtcdRegisterStore implements RegisterStore {
  readonly description;
  readonly #options: GatewayOptions;
  readonly #gateway: EtcdGateway;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.description = { kind: 'etcd', endpoints: options.endpoints };
    this.#gateway = new EtcdGateway(options);
  }

  get(key: string): Promise<RegisterValue | undefined> {
    return translated(`get ${key}`, async () => {
      const [value, version] = await this.#values(listEtcdKeys(key));
      // An operator who deletes a register by hand may leave its version key behind.
      if (value === undefined) return undefined;
      const number = versionIn(version);
      if (number === undefined)
        throw new PortError('corrupt', {
          subject: `etcd get ${key}`,
          message: 'found a value without its version',
          hint: `Save the key \`${key}\` with etcdctl, delete it, and run the command again.`,
        });
      return { version: number, bytes: value };
    });
  }

  readAll(): Promise<RegisterSet> {
    return translated('read all', () => readUntilStable(this, () => this.#names()));
  }

  versions(): Promise<ReadonlyMap<string, number>> {
    return translated('versions', async () => {
      const names = await this.#names();
      const found = new Map<string, number>();
      for (const part of chunked(names, READ_AT_ONCE)) {
        const values = await this.#values(part.map((name) => `${name}${VERSION_SUFFIX}`));
        for (const [index, name] of part.entries()) found.set(name, versionIn(values[index]) ?? 0);
      }
      return found;
    });
  }

  async compareAndSet(key: string, expected: number | undefined, value: RegisterValue): Promise<PutOutcome> {
    const written = await this.#change(
      `compareAndSet ${key}`,
      [buildGuard(key, expected)],
      buildPuts(key, value),
    );
    return written ? { outcome: 'installed' } : { outcome: 'conflict', current: await this.get(key) };
  }

  async remove(key: string): Promise<void> {
    const deletions = listEtcdKeys(key).map(
      (name): Operation => ({ request_delete_range: { key: encodeText(name) } }),
    );
    await this.#change(`remove ${key}`, [], deletions);
  }

  async fill(set: RegisterSet): Promise<void> {
    const there = await this.readAll();
    const [differs] = [...there].find(([key, value]) => !sameRegister(set.get(key), value)) ?? [];
    if (differs !== undefined)
      throw new PortError('conflict', {
        subject: 'etcd fill',
        message: `the store is not empty: ${differs} holds a different value`,
      });
    const missing = inFillOrder(set).filter(([key]) => !there.has(key));
    while (missing.length > 0) {
      const part = takeTransaction(missing, this.#options.maxRequestBytes ?? MAX_REQUEST_BYTES);
      const compare = part.map(([key]) => buildGuard(key, undefined));
      const puts = part.flatMap(([key, value]) => buildPuts(key, value));
      if (await this.#change('fill', compare, puts)) continue;
      // This throws if a value without its version is in the way.
      for (const [key] of part) await this.get(key);
      throw new PortError('unavailable', {
        subject: 'etcd fill',
        message: 'another process wrote to the store concurrently. The registers written so far remain',
      });
    }
  }

  async proveWritable(): Promise<void> {
    const key = encodeText(PROBE);
    // The comparison is never true, so the transaction writes the probe key through a majority and changes no
    // register.
    const compare: Compare[] = [{ key, target: 'VERSION', result: 'LESS', version: '0' }];
    const request = { compare, success: [], failure: [put(PROBE, 'a probe')] };
    await translated('prove writable', () => this.#gateway.change(TXN, request));
  }

  /** The number of etcd keys that these registers occupy, plus the probe key if `proveWritable` left one. */
  countOf(set: RegisterSet): Promise<number> {
    return translated('count', async () => {
      const [probe] = await this.#values([PROBE]);
      return 2 * set.size + (probe === undefined ? 0 : 1);
    });
  }

  isUncompacted(): Promise<boolean> {
    return translated('read the first revision', async () => {
      try {
        await this.#gateway.read(RANGE, { key: encodeText(PROBE), revision: '1' });
        return true;
      } catch (error) {
        if (error instanceof EtcdError && error.reason === 'compacted') return false;
        throw error;
      }
    });
  }

  health({ comparesMembers }: HealthOptions = {}): Promise<MetaStoreHealth> {
    const { endpoints, members } = this.#options;
    const compared = comparesMembers ? { prefix: undefined } : undefined;
    return checkHealth(this.#gateway, endpoints, () => this.#names(), members, compared);
  }

  async close(): Promise<void> {
    await this.#gateway.close();
  }

  /** Reads the values of several keys at one revision. */
  async #values(keys: readonly string[]): Promise<(Uint8Array | undefined)[]> {
    const success = keys.map((key): Operation => ({ request_range: { key: encodeText(key) } }));
    const { responses } = await this.#gateway.read(READ_PAIR, { compare: [], success, failure: [] });
    return responses.map((one) => one.response_range.kvs[0]?.value);
  }

  async #change(subject: string, compare: Compare[], success: Operation[]): Promise<boolean> {
    try {
      return (await this.#gateway.change(TXN, { compare, success, failure: [] })).succeeded;
    } catch (error) {
      throw translate(subject, error, true);
    }
  }

  /** Lists the registers. This etcd may hold other data, so only keys that have a version key count. */
  async #names(): Promise<string[]> {
    const keys = new Set<string>();
    const read = (page: KeysRequest) => this.#gateway.read(LIST, page);
    for await (const kvs of listKeys(read, toRange(undefined), this.#gateway.interrupt))
      for (const { key } of kvs) keys.add(decodeKey(key));
    return [...keys].filter((key) => keys.has(`${key}${VERSION_SUFFIX}`));
  }
}

export function listEtcdKeys(register: string): string[] {
  return [register, `${register}${VERSION_SUFFIX}`];
}

function buildGuard(key: string, expected: number | undefined): Compare {
  return expected === undefined
    ? { key: encodeText(key), target: 'MOD', result: 'EQUAL', mod_revision: '0' }
    : {
        key: encodeText(`${key}${VERSION_SUFFIX}`),
        target: 'VALUE',
        result: 'EQUAL',
        value: versionBytes(expected),
      };
}

function buildPuts(key: string, { version, bytes: value }: RegisterValue): Operation[] {
  return [
    { request_put: { key: encodeText(key), value: Buffer.from(value).toString('base64') } },
    { request_put: { key: encodeText(`${key}${VERSION_SUFFIX}`), value: versionBytes(version) } },
  ];
}

function versionIn(bytes: Uint8Array | undefined): number | undefined {
  if (bytes?.byteLength !== 4) return undefined;
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(0, true);
}

function versionBytes(version: number): string {
  const buffer = Buffer.alloc(4);
  buffer.writeUInt32LE(version);
  return buffer.toString('base64');
}

/**
 * Takes the next registers that fit in one transaction, within etcd's limits on both operations and bytes.
 */
function takeTransaction<T extends readonly [string, RegisterValue]>(registers: T[], maxBytes: number): T[] {
  let used = 0;
  return takeBatch(registers, ([key, { bytes: value }], index) => {
    used += value.length + 3 * Buffer.byteLength(key) + OVERHEAD_BYTES;
    return index < FILL_AT_ONCE && used <= maxBytes;
  });
}
