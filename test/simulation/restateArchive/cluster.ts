import { PortError } from '../../../src/core/errors.ts';
import type { RegisterSet } from '../../../src/core/registerSet.ts';
import type { NodeEvidence, NodeIdent } from '../../../src/core/restate/evidence.ts';
import { makeLogletId } from '../../../src/core/restate/logs/loglets.ts';
import { CHAINS, NODES, PARTITIONS, RULES, SCHEMA } from '../../../src/core/restate/values.ts';
import type { RecordAccess, RestateCluster } from '../../../src/engines/restate/cluster.ts';
import {
  encodeChains,
  encodeNodes,
  encodePartitionTable,
} from '../../../src/engines/restate/format/encode.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { node, segment } from '../../support/restate/evidence.ts';
import { encodeRulesRegister, encodeSchemaRegister } from './formats.ts';
import type { TrueTime } from './time.ts';
import { last, type TrueLog, type Truth } from './truth.ts';

const IDS = [1, 2, 3];

/** The API of the nodes and their snapshot destination, as views of the true history. */
export class ModelCluster {
  /** A restore gives the new cluster a destination of its own. A rollback of the volumes does not. */
  destination = new MemoryRepository('snapshots');
  /** The log whose sequencer is between two segments, so that its tail is unknown. */
  stalled: number | undefined;
  /** Present while only one node runs. It lacks the records with the ids in `holes`, and may have sealed its loglets. */
  survivor:
    | { readonly id: number; readonly holes: ReadonlySet<number>; readonly isSealed: boolean }
    | undefined;
  readonly #truth: Truth;
  readonly #time: TrueTime;
  #cached: { readonly signature: string; readonly registers: RegisterSet } | undefined;

  constructor(truth: Truth, time: TrueTime) {
    this.#truth = truth;
    this.#time = time;
  }

  /**
   * Connects one process. `travel` runs before and after each call, and lets the rest of the world move on.
   */
  connect(travel: () => Promise<void>, readTime = this.#readTime): RestateCluster {
    const call =
      <Args extends unknown[], Result>(answer: (...args: Args) => Result) =>
      async (...args: Args): Promise<Awaited<Result>> => {
        await travel();
        const result = await answer(...args);
        await travel();
        return result;
      };
    const versions = () => new Map([...this.registers()].map(([key, { version }]) => [key, version]));
    const cluster = {
      kind: 'restate',
      registers: { readAll: call(() => this.registers()), versions: call(versions) },
      records: { read: call(this.#read), askSequencer: call(this.#askSequencer) },
      observe: call(() => IDS.map((id) => this.#observe(node(id).address))),
      locateStore: async () => ({ is: 'configured' }),
      replicas: call(() => []),
      sequencers: call(() => []),
      observeNode: call((address: string) => this.#observe(address)),
      identify: call((address: string) => this.#identify(address)),
      copies: call(this.#copies),
      digest: call(this.#digest),
      readTime: call(readTime),
      findTail: call((logId: number) => ({ state: 'open', lsn: tailOf(this.#truth.log(logId)) })),
      applicationSettings: call(() => [{ nodeId: 1, values: { 'default-journal-retention': '1d' } }]),
      snapshotPartition: call((logId: number) => this.snapshot(logId)),
    };
    return cluster as unknown as RestateCluster;
  }

  /** With `isPaused`, every chain ends with a seal, as it does at a restore point. */
  registers(isPaused = false): RegisterSet {
    const { fingerprint, version, logs, schemas, rules } = this.#truth.line;
    const signature = [this.#truth.lines.length, version, schemas.length, rules.length, isPaused].join();
    if (!isPaused && this.#cached?.signature === signature) return this.#cached.registers;
    const chains = logs.map((log, logId) => {
      const segments = log.segments.map(({ index, base }) => segment(logId, index, BigInt(base)));
      const seal = {
        kind: 'sealed',
        index: last(segments).index + 1,
        base: tailOf(log),
        permanent: false,
      } as const;
      return [
        logId,
        isPaused ? [...segments.filter(({ base }) => base < seal.base), seal] : segments,
      ] as const;
    });
    const nodes = {
      version: 1,
      clusterName: 'lab',
      fingerprint,
      features: [],
      nodes: IDS.map((id) => node(id)),
    };
    const partitions = logs.map((_, id) => ({ id, logId: id, from: BigInt(id), to: BigInt(id) }));
    const registers = new Map([
      [NODES, { version: 1, bytes: encodeNodes(nodes, 0n) }],
      [
        CHAINS,
        { version, bytes: encodeChains({ version, logs: new Map(chains), defaultReplication: { node: 2 } }) },
      ],
      [PARTITIONS, { version: 1, bytes: encodePartitionTable({ version: 1, partitions }) }],
      [SCHEMA, encodeSchemaRegister(last(schemas))],
    ]);
    if (rules.length > 0) registers.set(RULES, encodeRulesRegister(last(rules).version));
    this.#cached = { signature, registers };
    return registers;
  }

  /**
   * Takes a snapshot, whose only file lists the ids of the records that it contains. Like Restate, this keeps
   * the previous snapshot as the newest unless the new one has a higher LSN. Returns the LSN of the new one.
   */
  async snapshot(logId: number): Promise<number> {
    const { records } = this.#truth.log(logId);
    const lsn = records.length;
    const json = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
    const content = json(records.map(({ id }) => id));
    const path = `lsn_${lsn}_${last(records).id}`;
    const files = [{ name: `/${last(records).id}.sst`, size: content.length }];
    const createdAt = new Date(this.#readTime(node(logId + 1).address)).toISOString();
    const stored = await this.destination.get(`${logId}/latest.json`);
    if (stored !== undefined && JSON.parse(Buffer.from(stored).toString()).min_applied_lsn >= lsn) return lsn;
    await this.destination.put(`${logId}/${path}${files[0]?.name}`, content);
    await this.destination.put(
      `${logId}/${path}/metadata.json`,
      json({ node_name: 'n1', created_at: createdAt, files }),
    );
    await this.destination.put(
      `${logId}/latest.json`,
      json({ snapshot_id: path, min_applied_lsn: lsn, path }),
    );
    return lsn;
  }

  readonly #readTime = (address: string): number =>
    this.#time.now + (this.#truth.nodeSkews[toId(address) - 1] ?? 0);

  #isDown(address: string): boolean {
    return toId(address) !== (this.survivor?.id ?? toId(address));
  }

  #identify(address: string): NodeIdent {
    if (this.#isDown(address)) throw new PortError('unavailable', { subject: address, message: 'refused' });
    return {
      status: 'ALIVE',
      clusterName: 'lab',
      node: { id: toId(address), generation: 1 },
      roles: ['admin', 'worker', 'log-server'],
      metadataServer: 'MEMBER',
      versions: new Map([...this.registers()].map(([key, { version }]) => [key, version])),
    };
  }

  #observe(address: string): NodeEvidence {
    if (this.#isDown(address)) return { address, answer: { kind: 'silent', reason: 'refused' } };
    return {
      address,
      answer: { kind: 'answered', ident: this.#identify(address), caches: this.registers() },
    };
  }

  /** Finds the LSNs [base, end) of a loglet. A loglet that was trimmed away or never existed is empty. */
  #locate(logletId: bigint): { log: TrueLog; logId: number; base: number; end: number; isLast: boolean } {
    const logId = Number(logletId >> 32n);
    const log = this.#truth.log(logId);
    const at = log.segments.findIndex(({ index }) => makeLogletId(logId, index) === logletId);
    const base = log.segments[at]?.base;
    if (base === undefined) throw new PortError('unavailable', { subject: 'loglet', message: 'it is gone' });
    const end = log.segments[at + 1]?.base;
    return { log, logId, base, end: end ?? log.records.length + 1, isLast: end === undefined };
  }

  readonly #askSequencer = (_address: string, logletId: bigint): { tail: bigint; sealed: boolean } => {
    const { logId, base, end, isLast } = this.#locate(logletId);
    return {
      tail: BigInt(end - base + 1),
      sealed: !isLast || logId === this.stalled || this.survivor?.isSealed === true,
    };
  };

  /** Only a survivor is asked, because a sequencer answers otherwise. */
  readonly #copies = (address: string, logletIds: readonly bigint[]) =>
    (this.survivor === undefined ? [] : logletIds).map((logletId) => {
      const { tail, sealed } = this.#exists(logletId)
        ? this.#askSequencer(address, logletId)
        : { tail: 1n, sealed: false };
      return { logletId, localTail: tail, knownGlobalTail: tail, sealed, trimPoint: 0n };
    });

  #exists(logletId: bigint): boolean {
    return this.#truth.line.logs.some(({ segments }, logId) =>
      segments.some(({ index }) => makeLogletId(logId, index) === logletId),
    );
  }

  readonly #digest = (address: string, range: Parameters<RecordAccess['read']>[1]) =>
    this.#read(address, range).records.map(({ offset }) => ({ from: offset, to: offset, state: 'exists' }));

  readonly #read = (
    _address: string,
    { logletId, from, to }: Parameters<RecordAccess['read']>[1],
  ): Awaited<ReturnType<RecordAccess['read']>> => {
    const { log, base, end } = this.#locate(logletId);
    const [first, limit] = [Math.max(log.first, base + Number(from) - 1), Math.min(end, base + Number(to))];
    const records = log.records.slice(first - 1, limit - 1).map(({ id, stamp, body }, index) => ({
      offset: BigInt(first + index - base + 1),
      createdAt: stamp,
      createdAtNs: BigInt(stamp) * 1_000_000n,
      keys: Buffer.from(String(id)),
      body,
    }));
    const trimmedTo = BigInt(log.first - base);
    const held = records.filter(({ keys }) => !this.survivor?.holes.has(Number(keys.toString())));
    return { records: held, next: to + 1n, ...(from <= trimmedTo && { trimmedTo }) };
  };
}

function tailOf({ records }: TrueLog): bigint {
  return BigInt(records.length + 1);
}

function toId(address: string): number {
  return Number(/n(\d)/.exec(address)?.[1]);
}
