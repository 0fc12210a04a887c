import { logIdSchema, toJson } from '../../../core/codec/common.ts';
import { PortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { type Chain, type ChainIdentity, identityOf } from '../../../core/native/chain.ts';
import { RegisterCodec } from '../registerCodec.ts';
import { EtcdBatches, RANGE, type Values } from './batching.ts';
import { EtcdError } from './failures.ts';
import { type Compare, type EtcdGateway, encodeText, type KeyValue } from './gateway.ts';
import { decodeKey, type KeysRequest, LIST, listKeys, toRange } from './listKeys.ts';

/** A value of this length is downloaded again only if it has changed. */
const LARGE_CHARS = 64 * 1024;

/**
 * One value of a register's key. `place` is the etcd revision that wrote it, and `count` is the number of
 * writes to the key up to then.
 */
export interface KeyRevision {
  readonly place: bigint;
  readonly count: bigint;
  readonly text: string;
}

/** The state that a compare-and-set is based on, read at one revision. */
export interface ChangeBasis {
  readonly written: KeyRevision | undefined;
  /** The raw value of the register's small identity key, which is written with every value. See `change`. */
  readonly identity: string | undefined;
  readonly cluster: string | undefined;
}

export type Keys = ReturnType<typeof keysUnder>;

/**
 * The key layout (docs/internals/formats.md, "The `etcd` MetaStore"). No other key in this etcd is read or
 * written.
 */
function keysUnder(prefix: string) {
  return {
    cluster: `${prefix}/cluster`,
    probe: `${prefix}/probe`,
    restore: `${prefix}/restore`,
    logs: `${prefix}/logs/`,
    register: (logId: LogId) => `${prefix}/logs/${logId}`,
    identity: (logId: LogId) => `${prefix}/identities/${logId}`,
  };
}

/**
 * Accesses the keys of one cluster's registers. Reads are linearizable. Throws `EtcdError` if a request
 * fails, and other errors if a value is invalid.
 */
export class EtcdRegisters extends RegisterCodec<KeyRevision> {
  readonly keys: Keys;
  readonly #gateway: EtcdGateway;
  readonly #batches: EtcdBatches;
  /** The change in progress that also writes the cluster key. */
  #firstChange: Promise<boolean> | undefined;
  /** The large value that was decoded or written last. */
  #large: { readonly written: KeyRevision; readonly chain: Chain } | undefined;

  constructor(gateway: EtcdGateway, prefix: string, clusterId: ClusterId | undefined) {
    const keys = keysUnder(prefix);
    super({ ...keys, kind: 'etcd', hint: 'Check `metaStore.prefix` and `cluster.id`.' }, clusterId);
    this.#gateway = gateway;
    this.keys = keys;
    this.#batches = new EtcdBatches(gateway, this.keys.probe);
  }

  /**
   * Reads the register, at revision `at` if given. Throws with the reason `compacted` if etcd no longer has
   * that revision.
   */
  async read(logId: LogId, at?: bigint): Promise<KeyRevision | undefined> {
    if (at === undefined) return (await this.#readWith(logId, [])).written;
    const key = encodeText(this.keys.register(logId));
    return writtenIn((await this.#gateway.read(RANGE, { key, revision: String(at) })).kvs[0]);
  }

  override decode(logId: LogId, written: KeyRevision | undefined): Chain | undefined {
    const chain = super.decode(logId, written);
    if (chain && written && written.text.length >= LARGE_CHARS) this.#large = { written, chain };
    return chain;
  }

  /** Reads the register and other keys at one revision. A known value is recognized as in `change`. */
  async #readWith(
    logId: LogId,
    others: readonly string[],
  ): Promise<{ readonly written: KeyRevision | undefined; readonly others: Values }> {
    const key = this.keys.register(logId);
    const known = this.#large?.chain.logId === logId ? this.#large : undefined;
    if (known === undefined) {
      const [register, ...values] = await this.#batches.read([key, ...others]);
      return { written: writtenIn(register), others: values };
    }
    const compare = [
      lastWrittenAt(key, known.written.place),
      unchanged(this.keys.identity(logId), identityText(identityOf(known.chain))),
    ];
    const { holds, values } = await this.#batches.readEither(compare, others, [key, ...others]);
    return holds
      ? { written: known.written, others: values }
      : { written: writtenIn(values[0]), others: values.slice(1) };
  }

  /** The value written at exactly this revision; `undefined` if etcd no longer keeps it. */
  async writtenAt(logId: LogId, place: bigint): Promise<KeyRevision | undefined> {
    const written = await this.read(logId, place).catch(ignoreCompacted);
    return written?.place === place ? written : undefined;
  }

  /** The values that etcd keeps, newest first. */
  async *newestFirst(logId: LogId): AsyncIterable<KeyRevision> {
    let written = await this.read(logId);
    while (written !== undefined) {
      yield written;
      // This is the key's first write. Any earlier value belongs to a key that was deleted.
      if (written.count <= 1n) return;
      written = await this.read(logId, written.place - 1n).catch(ignoreCompacted);
    }
  }

  /**
   * Reads the register, its identity key and the cluster key at one revision, as the basis of a
   * compare-and-set.
   */
  async readForChange(logId: LogId): Promise<ChangeBasis> {
    const { written, others } = await this.#readWith(logId, [this.keys.identity(logId), this.keys.cluster]);
    const [identity, cluster] = others;
    return { written, identity: identity?.value, cluster: cluster?.value };
  }

  /**
   * Writes the value if and only if none of the keys in `before` has changed, and returns whether it did.
   * Comparing the revision is not enough, because after a forced new cluster the same revision can belong to
   * another value. The content is compared through the small identity key, so that the request does not carry
   * two chains.
   */
  async change(before: ChangeBasis, chain: Chain, text: string): Promise<boolean> {
    if (before.cluster !== undefined) return await this.#change(before, chain, text);
    // Of all concurrent changes that found no cluster key, only one can succeed. The others need not be sent.
    if (this.#firstChange !== undefined && (await this.#firstChange.catch(() => false))) return false;
    this.#firstChange = this.#change(before, chain, text).finally(() => {
      this.#firstChange = undefined;
    });
    return await this.#firstChange;
  }

  async #change(before: ChangeBasis, chain: Chain, text: string): Promise<boolean> {
    const { register, identity, cluster } = this.keys;
    const { clusterId, logId } = chain;
    const puts: [string, string][] = [
      [register(logId), text],
      [identity(logId), identityText(identityOf(chain))],
    ];
    if (before.cluster === undefined) puts.push([cluster, toJson({ schemaVersion: 1, clusterId })]);
    const place = await this.#batches.change({
      compare: [
        lastWrittenAt(register(logId), before.written?.place ?? 0n),
        unchanged(identity(logId), before.identity),
        unchanged(cluster, before.cluster),
      ],
      puts,
    });
    if (place === false) return false;
    const count = (before.written?.count ?? 0n) + 1n;
    if (text.length >= LARGE_CHARS) this.#large = { written: { place, count, text }, chain };
    return true;
  }

  async readRestore(): Promise<string | undefined> {
    return (await this.#batches.read([this.keys.restore]))[0]?.value;
  }

  async changeRestore(expected: string | undefined, text: string): Promise<boolean> {
    const { restore } = this.keys;
    const change = { compare: [unchanged(restore, expected)], puts: [[restore, text] as const] };
    return (await this.#batches.change(change)) !== false;
  }

  /** Proves that a value of `sizeBytes` could be written to this register, without changing it. */
  probe(logId: LogId, sizeBytes: number): Promise<unknown> {
    return this.#batches.probe({ key: this.keys.register(logId), sizeBytes });
  }

  /** Every register's key, with the revision of its last write. */
  async marks(): Promise<Map<LogId, string>> {
    const marks = new Map<LogId, string>();
    const read = (page: KeysRequest) => this.#gateway.read(LIST, page);
    for await (const kvs of listKeys(read, toRange(this.keys.logs.slice(0, -1)), this.#gateway.interrupt))
      for (const { key, mod_revision } of kvs) marks.set(this.#parseLogId(decodeKey(key)), mod_revision);
    return marks;
  }

  protected locate(logId: LogId, { place }: KeyRevision): string {
    return `${this.keys.register(logId)} at revision ${place}`;
  }

  /**
   * Checks the cluster key, which was written with the first register and names the cluster that owns the
   * registers.
   */
  async assertOurs(): Promise<void> {
    const { kvs } = await this.#gateway.read(RANGE, { key: encodeText(this.keys.cluster) });
    this.checkCluster(kvs[0]?.value);
  }

  #parseLogId(key: string): LogId {
    const decoded = logIdSchema.safeParse(key.slice(this.keys.logs.length));
    if (decoded.success) return decoded.data;
    throw new PortError('corrupt', {
      subject: 'etcd list',
      message: `${JSON.stringify(key)} is not a register, so another application is writing under this prefix`,
    });
  }
}

/** The value of the identity key for a chain. */
function identityText({ generation, version, digest }: ChainIdentity): string {
  return toJson({ generation, version, digest });
}

/** An absent key has the revision 0. */
function lastWrittenAt(key: string, place: bigint): Compare {
  return { key: encodeText(key), target: 'MOD', result: 'EQUAL', mod_revision: String(place) };
}

function unchanged(key: string, value: string | undefined): Compare {
  return value === undefined
    ? lastWrittenAt(key, 0n)
    : { key: encodeText(key), target: 'VALUE', result: 'EQUAL', value: encodeText(value) };
}

function writtenIn(kv: KeyValue | undefined): KeyRevision | undefined {
  return kv && { place: kv.mod_revision, count: kv.version, text: kv.value };
}

function ignoreCompacted(error: unknown): undefined {
  if (!(error instanceof EtcdError && error.reason === 'compacted')) throw error;
}
