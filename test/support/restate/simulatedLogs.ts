import { encodeTime } from 'ulidx';
import { PortError } from '../../../src/core/errors.ts';
import type { NodeEvidence, NodeIdent } from '../../../src/core/restate/evidence.ts';
import type { ArchivedRecord } from '../../../src/core/restate/restore/history.ts';
import type { ClusterNode, Loglet, Segment } from '../../../src/core/restate/values.ts';
import { CHAINS, NODES } from '../../../src/core/restate/values.ts';
import type { RecordAccess } from '../../../src/engines/restate/cluster.ts';
import type { BackedUpRestate } from '../../../src/engines/restate/context.ts';
import { encodeChains, encodeNodes } from '../../../src/engines/restate/format/encode.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import type { Clock } from '../../../src/system/ports.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { realClock } from '../realClock.ts';
import { FINGERPRINT, node, segment } from './evidence.ts';

interface Held {
  readonly createdAt: bigint;
  readonly body: Uint8Array;
  readonly holders: readonly number[];
}

interface SimulatedLoglet {
  readonly records: Held[];
  /** The offset after the last committed record. */
  committed: bigint;
  trimmed: bigint;
  sealed: boolean;
}

/**
 * The log-servers and sequencers of three nodes, as far as an archiver sees them. Node 1 is the sequencer of
 * every loglet.
 */
export class SimulatedLogs {
  /** Nodes that refuse connections, and nodes that never answer. */
  readonly down = new Set<number>();
  readonly frozen = new Set<number>();
  readonly disabled = new Set<number>();
  /** The size of all replies to reads, and of those that the client did not discard. */
  sentBytes = 0;
  receivedBytes = 0;
  now = 1_700_000_000_000;
  /** Sleeps take a twentieth of the requested time, and do not advance `now`. */
  readonly clock: Clock = { now: () => this.now, sleep: (ms, signal) => realClock.sleep(ms / 20, signal) };
  readonly #chains = new Map<number, Segment[]>();
  readonly #loglets = new Map<bigint, SimulatedLoglet>();
  #version = 1;
  #counter = 0;

  constructor(logs = 2) {
    for (let logId = 0; logId < logs; logId += 1) this.setChain(logId, [segment(logId, 0, 1n)]);
  }

  deps(repository: Repository): BackedUpRestate {
    const ulid = (): string => {
      this.#counter += 1;
      return `${encodeTime(this.now, 10)}${String(this.#counter).padStart(16, '0')}`;
    };
    const records = { read: this.#read, askSequencer: this.#askSequencer } as RecordAccess;
    const cluster: BackedUpRestate['cluster'] = {
      records,
      // The metadata store is empty, so only the nodes' caches have the chains.
      registers: { readAll: async () => new Map() },
      locateStore: async () => ({ is: 'configured' }),
      replicas: async () => [],
      sequencers: async () => [],
      observe: () => Promise.all([1, 2, 3].map((id) => this.#observe(node(id).address))),
      observeNode: (address) => this.#observe(address),
      identify: async (address) => this.#ident(await this.#reach(address)),
      readTime: (address) => this.#reach(address).then(() => this.now),
      digest: async (address, range) => {
        const { records: held } = await this.#read(address, range);
        return held.map(({ offset }) => ({ from: offset, to: offset, state: 'exists' }));
      },
      copies: async (address, ids) => {
        await this.#reach(address);
        return ids.map((logletId) => {
          const { records: held, committed, trimmed, sealed } = this.#loglet(logletId);
          return {
            logletId,
            localTail: BigInt(held.length + 1),
            knownGlobalTail: committed,
            trimPoint: trimmed,
            sealed,
          };
        });
      },
    };
    return {
      cluster,
      repository,
      backups: new SetBackups({ repository, clock: this.clock, writtenBy: 'test' }),
      expected: { name: 'lab' },
      clock: this.clock,
      random: { ulid },
      reporter: silentReporter,
    };
  }

  append(logId: number, count: number, { holders = [1, 2, 3], isCommitted = true, bytes = 0 } = {}): void {
    const loglet = this.last(logId);
    for (let index = 0; index < count; index += 1) {
      this.now += 1;
      const body = Buffer.from(`${logId} at ${this.now}`.padEnd(bytes));
      loglet.records.push({ createdAt: BigInt(this.now) * 1_000_000n, body, holders });
    }
    if (isCommitted) loglet.committed = BigInt(loglet.records.length + 1);
  }

  /** The state of the log's last loglet. */
  last(logId: number): SimulatedLoglet {
    return this.#loglet(this.#lastSegment(logId).logletId);
  }

  chain(logId: number): readonly Segment[] {
    return this.#chains.get(logId) ?? [];
  }

  setChain(logId: number, segments: readonly Segment[]): void {
    this.#chains.set(logId, [...segments]);
    this.#version += 1;
  }

  /** Adds a segment at the committed tail, or at an earlier LSN as a recovery does. */
  extend(logId: number, at?: bigint): void {
    const { base, index } = this.#lastSegment(logId);
    const end = at ?? base + this.last(logId).committed - 1n;
    this.last(logId).sealed = true;
    this.setChain(logId, [
      ...this.chain(logId).filter((one) => one.base < end),
      segment(logId, index + 1, end),
    ]);
  }

  /** Trims the records below `lsn`, and removes the segments that become empty. */
  trim(logId: number, lsn: bigint): void {
    const kept = this.chain(logId).filter((_, index, all) => (all[index + 1]?.base ?? lsn + 1n) > lsn);
    const [first] = kept as Loglet[];
    if (first !== undefined) this.#loglet(first.logletId).trimmed = lsn - first.base;
    this.setChain(logId, kept);
  }

  /** The committed records that the chain names, including trimmed ones. */
  committed(logId: number): ArchivedRecord[] {
    return (this.chain(logId) as Loglet[]).flatMap(({ base, logletId }, index, all) => {
      const { records, committed } = this.#loglet(logletId);
      const count = (all[index + 1]?.base ?? base + committed - 1n) - base;
      return records
        .slice(0, Number(count))
        .map(({ createdAt, body }, at) => ({ lsn: base + BigInt(at), createdAt, keys: Buffer.of(), body }));
    });
  }

  #lastSegment(logId: number): Loglet {
    return this.chain(logId).findLast(({ kind }) => kind === 'replicated') as Loglet;
  }

  #loglet(logletId: bigint): SimulatedLoglet {
    const loglet = this.#loglets.get(logletId) ?? { records: [], committed: 1n, trimmed: 0n, sealed: false };
    this.#loglets.set(logletId, loglet);
    return loglet;
  }

  async #reach(address: string): Promise<number> {
    const id = Number(/n(\d)/.exec(address)?.[1]);
    if (this.frozen.has(id)) await new Promise(() => {});
    if (this.down.has(id)) throw new PortError('unavailable', { subject: address, message: 'refused' });
    return id;
  }

  #ident(id: number): NodeIdent {
    const version = this.#version + this.disabled.size;
    const versions = new Map([NODES, CHAINS].map((key) => [key, version]));
    return {
      status: 'ALIVE',
      clusterName: 'lab',
      node: { id, generation: 1 },
      roles: ['log-server'],
      metadataServer: '',
      versions,
    };
  }

  async #observe(address: string): Promise<NodeEvidence> {
    const id = await this.#reach(address).catch(() => undefined);
    if (id === undefined) return { address, answer: { kind: 'silent', reason: 'refused' } };
    const version = this.#version + this.disabled.size;
    const nodes = [1, 2, 3].map(
      (one): ClusterNode => ({
        ...node(one),
        storageState: this.disabled.has(one) ? 'disabled' : 'read-write',
      }),
    );
    const caches = new Map([
      [
        NODES,
        {
          version,
          bytes: encodeNodes(
            { version, clusterName: 'lab', fingerprint: FINGERPRINT, features: [], nodes },
            0n,
          ),
        },
      ],
      [
        CHAINS,
        { version, bytes: encodeChains({ version, logs: this.#chains, defaultReplication: { node: 2 } }) },
      ],
    ]);
    return { address, answer: { kind: 'answered', ident: this.#ident(id), caches } };
  }

  readonly #askSequencer: RecordAccess['askSequencer'] = async (address, logletId) => {
    const { committed, sealed } = this.#loglet(logletId);
    return (await this.#reach(address)) === 1 ? { tail: committed, sealed } : undefined;
  };

  /**
   * Like a log-server, this exceeds the limit only for the first record, and not even then in a strict read.
   */
  readonly #read: RecordAccess['read'] = async (address, range) => {
    const { logletId, from, to, maxBytes = Infinity, maxReplyBytes = Infinity, previousBytes } = range;
    const id = await this.#reach(address);
    const { records: held, trimmed } = this.#loglet(logletId);
    const isStrict =
      previousBytes !== undefined && from - 1n > trimmed && held[Number(from) - 2]?.holders.includes(id);
    const records = [];
    let [next, budget, isFull] = [from > trimmed ? from : trimmed + 1n, maxBytes, false];
    for (; next <= to && next <= held.length; next += 1n) {
      const { createdAt, body, holders } = held[Number(next) - 1] as Held;
      if (!holders.includes(id)) continue;
      isFull = body.length > budget && (isStrict === true || records.length > 0);
      if (isFull) break;
      records.push({
        offset: next,
        createdAt: Number(createdAt / 1_000_000n),
        createdAtNs: createdAt,
        keys: Buffer.of(),
        body,
      });
      budget -= body.length;
    }
    const repeated = isStrict ? (held[Number(from) - 2]?.body.length ?? 0) : 0;
    const bytes = records.reduce((sum, { body }) => sum + body.length, repeated);
    this.sentBytes += bytes;
    if (bytes > maxReplyBytes) return { records: [], next: from, isFull: true, isOversized: true };
    this.receivedBytes += bytes;
    return { records, next, isFull, ...(from <= trimmed && { trimmedTo: trimmed }) };
  };
}
