import { attempt, isPortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import type { Chain, ChainIdentity } from '../../../core/native/chain.ts';
import { assertRoom, encodeWithin, type RegisterLimit, tooLarge } from '../../../core/native/registerSize.ts';
import type { CompareAndSetOutcome, MetaStore, MetaStoreHealth } from '../../metaStore.ts';
import { formatServer } from '../../zookeeper/address.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import { type SessionOptions, ZooKeeperSession } from '../../zookeeper/session.ts';
import { SplitGuard } from '../etcd/split.ts';
import { indexAfter } from '../sameCluster.ts';
import { compareAndSet, prepare } from './compareAndSet.ts';
import { checkHealth, identifyCluster } from './health.ts';
import { PATHS, ZooKeeperRegisters } from './registers.ts';

export interface ZooKeeperMetaStoreOptions extends SessionOptions {
  readonly clusterId?: ClusterId;
}

/** The size of a write beyond its value: about a dozen operations with their paths. */
const AROUND_BYTES = 15 * 1024;
/** A probe exceeds the current value by this much, to cover the next segment and the rest of the request. */
const PROBE_MARGIN_BYTES = 16 * 1024;
/**
 * This znode does not exist and no znode has this version, so ZooKeeper rejects a transaction with this
 * check.
 */
const FAILING_CHECK: Operation = { type: 'check', path: '/never-created', version: -2 };

/** Registers in ZooKeeper: one znode for each log. See docs/internals/formats.md. */
export class ZooKeeperMetaStore implements MetaStore {
  readonly description;
  readonly #session: ZooKeeperSession;
  readonly #registers: ZooKeeperRegisters;
  readonly #limit: RegisterLimit;
  readonly #splitGuard: SplitGuard;
  #lastMarks: { readonly stamp: string; readonly marks: ReadonlyMap<LogId, string> } | undefined;

  constructor(options: ZooKeeperMetaStoreOptions) {
    const session = new ZooKeeperSession(options);
    this.#session = session;
    this.#registers = new ZooKeeperRegisters(session, options.clusterId);
    this.#limit = { of: 'zookeeper', bytes: session.maxRequestBytes - AROUND_BYTES };
    this.description = { kind: 'zookeeper', endpoints: [session.url], registerLimit: this.#limit };
    const servers = new Map(session.address.servers.map((server) => [formatServer(server), server]));
    this.#splitGuard = new SplitGuard(
      [...servers.keys()],
      async (address) => {
        const server = servers.get(address);
        const cluster = server && identifyCluster(server, await session.readStatus(server));
        if (cluster === undefined) throw new Error(`${address} is not serving`);
        return cluster;
      },
      'ZooKeeper',
    );
  }

  async get(logId: LogId): Promise<Chain | undefined> {
    await this.#session.sync();
    return this.#registers.decode(logId, await this.#registers.read(logId));
  }

  async list(): Promise<LogId[]> {
    await this.#session.sync();
    await this.#registers.checkOwner();
    return await this.#registers.listLogs();
  }

  /**
   * Marks are only hints, so they are read without `sync`. Otherwise an idle follower would write to the
   * transaction log of every member several times a second. If no register was written, this takes one
   * request.
   */
  async marks(): Promise<ReadonlyMap<LogId, string>> {
    const parent = await this.#session.stat(PATHS.logs);
    const stamp = `${parent?.mzxid} ${parent?.pzxid} ${parent?.mtime}`;
    if (this.#lastMarks?.stamp === stamp) return this.#lastMarks.marks;
    await this.#registers.checkOwner();
    const logIds = await this.#registers.listLogs();
    const stats = await Promise.all(logIds.map((logId) => this.#session.stat(PATHS.register(logId))));
    const marks = new Map(
      logIds.map((logId, index) => [logId, `${stats[index]?.mzxid} ${stats[index]?.mtime}`]),
    );
    this.#lastMarks = { stamp, marks };
    return marks;
  }

  async compareAndSet(
    logId: LogId,
    expected: ChainIdentity | undefined,
    chain: Chain,
  ): Promise<CompareAndSetOutcome> {
    const text = encodeWithin(this.#limit, logId, chain);
    const sizeBytes = Buffer.byteLength(text);
    this.#registers.assertBelongs(chain.clusterId);
    if (sizeBytes > this.#limit.bytes)
      throw tooLarge(this.#limit, logId, sizeBytes, `the limit is ${this.#limit.bytes}`);
    await this.#splitGuard.assertOneCluster();
    return await compareAndSet(this.#registers, expected, { chain, text });
  }

  async proveWritable(logId: LogId, planned?: Chain): Promise<void> {
    await Promise.all([this.#splitGuard.assertOneCluster(), this.#session.sync()]);
    const [stored] = await Promise.all([this.#registers.read(logId), this.#registers.checkOwner()]);
    const chain = planned ?? this.#registers.decodeIntact(logId, stored);
    if (chain !== undefined) assertRoom(chain, this.#limit, 'The register was not changed.');
    const sizeBytes = chain === undefined ? 0 : Buffer.byteLength(encodeWithin(this.#limit, logId, chain));
    if (stored === undefined) await prepare(() => this.#session.ensurePath(PATHS.logs));
    const probe = (bytes: number): Promise<void> => this.#probe(logId, stored !== undefined, bytes);
    const fullBytes = Math.min(sizeBytes + PROBE_MARGIN_BYTES, this.#limit.bytes);
    // A server neither reports its limit nor rejects a larger request. It drops the connection, so the limit
    // shows as a connection that survives small requests and repeatedly fails on large ones.
    for (let drops = 0; isPortError(await attempt(() => probe(fullBytes), 'outcomeUnknown')); drops += 1) {
      await prepare(() => probe(0));
      if (drops > 0)
        throw tooLarge(
          this.#limit,
          logId,
          sizeBytes,
          'the server drops the connection on a request of that size',
        );
    }
    this.#registers.decode(logId, stored);
  }

  /** The history holds up to 32 values. See `Receipt`. */
  async *history(logId: LogId, after?: ChainIdentity): AsyncIterable<Chain> {
    const registers = this.#registers;
    await this.#session.sync();
    const stored = await registers.read(logId);
    if (stored === undefined) return;
    const past = (await registers.receipts(logId)).filter(({ version }) => version < stored.version);
    const first = await indexAfter(after, past.length + 1, (index) => {
      const receipt = past[index];
      return receipt === undefined
        ? registers.decodeIntact(logId, stored)
        : registers.readCopy(logId, receipt);
    });
    for (const receipt of past.slice(first)) {
      const chain = await registers.readCopy(logId, receipt);
      if (chain !== undefined) yield chain;
    }
    const current = registers.decode(logId, stored);
    if (current !== undefined && first <= past.length) yield current;
  }

  async getRestore(): Promise<string | undefined> {
    await this.#session.sync();
    return (await this.#session.get(PATHS.restore))?.data.toString();
  }

  async compareAndSetRestore(expected: string | undefined, text: string): Promise<boolean> {
    await Promise.all([this.#splitGuard.assertOneCluster(), this.#session.sync()]);
    const current = await this.#session.get(PATHS.restore);
    if (current?.data.toString() !== expected) return false;
    const data = Buffer.from(text);
    if (current !== undefined) return (await this.#session.set(PATHS.restore, data, current.stat.version)).ok;
    await this.#session.ensurePath(PATHS.logs);
    return (await this.#session.create(PATHS.restore, data)).ok;
  }

  health(): Promise<MetaStoreHealth> {
    return checkHealth(this.#session, () => this.list());
  }

  async close(): Promise<void> {
    await this.#session.close();
  }

  /**
   * Sends a write that passes the size limit, the ACL and the quorum, and is then rejected, so that it
   * changes nothing.
   */
  async #probe(logId: LogId, exists: boolean, bytes: number): Promise<void> {
    const write: Operation = {
      type: exists ? 'set' : 'create',
      path: PATHS.register(logId),
      data: new Uint8Array(bytes),
    };
    await this.#session.multi([write, FAILING_CHECK]);
  }
}
