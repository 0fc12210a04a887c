import { HOUR_MS } from '../../../../src/core/quantities.ts';
import type { RegisterSet } from '../../../../src/core/registerSet.ts';
import { splitLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import type { ArchivedRecord } from '../../../../src/core/restate/restore/history.ts';
import { CHAINS, PARTITIONS } from '../../../../src/core/restate/values.ts';
import type { RecordAccess } from '../../../../src/engines/restate/cluster.ts';
import type { RestateConnection } from '../../../../src/engines/restate/connection.ts';
import { encodeChains, encodePartitionTable } from '../../../../src/engines/restate/format/encode.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { MachineClock, TrueTime } from '../../../simulation/restateArchive/time.ts';
import { Rng, ulidAt } from '../../../simulation/sim/rng.ts';
import { MeteredRepository, type Transport } from '../../meteredBucket.ts';
import { copy, FINGERPRINT, REPLICATION, segment } from '../evidence.ts';
import { exists, registersOfThree, standingCluster } from '../standingCluster.ts';

export const BEGAN_AT = 1_700_000_000_000;
const RECORD_EVERY_MS = 60_000;
const FILES_PER_SNAPSHOT = 8;
const FILE_BYTES = 64;

export interface SiteState {
  readonly logs: number;
  readonly now: number;
}

/**
 * A Restate cluster whose state depends only on the virtual time, so that it needs no memory for its past.
 * Each log gains a record every minute, and each partition replaces one file of its snapshot every hour.
 */
export class SteadySite {
  readonly time = new TrueTime();
  readonly logIds: readonly number[];
  readonly repository: MeteredRepository;
  readonly connection: RestateConnection;

  constructor(transport: Transport, { logs, now }: SiteState) {
    this.time.now = now;
    this.logIds = Array.from({ length: logs }, (_, logId) => logId);
    const clock = new MachineClock(this.time, 0);
    const rng = new Rng(now, 'aged');
    const identity = { name: 'lab', fingerprint: FINGERPRINT };
    this.repository = new MeteredRepository(transport, clock);
    this.connection = {
      ...identity,
      engine: 'restate',
      config: { cluster: identity },
      cluster: this.#createCluster(),
      processControl: { controlledBy: 'operator', locations: [] },
      backups: new SetBackups({ repository: this.repository, clock, writtenBy: 'test' }),
      partitionSnapshots: { get: async (key: string) => this.#readSnapshot(key), async *list() {} },
      clock,
      random: { ulid: () => ulidAt(clock.now(), rng), below: (bound: number) => rng.below(bound) },
      reporter: silentReporter,
    } as unknown as RestateConnection;
  }

  /** The LSN after the last record of every log. */
  get tail(): bigint {
    return BigInt(Math.floor((this.time.now - BEGAN_AT) / RECORD_EVERY_MS) + 1);
  }

  /** Lets time pass, and waits until the woken tasks make no more requests. */
  async pass(ms: number): Promise<void> {
    await this.time.pass(ms);
    await this.repository.awaitIdle();
  }

  #encodeRegisters(): RegisterSet {
    const logs = new Map(this.logIds.map((logId) => [logId, [segment(logId, 0, 1n)]]));
    const partitions = this.logIds.map((id) => ({ id, logId: id, from: BigInt(id), to: BigInt(id) }));
    return new Map([
      ...registersOfThree(),
      [CHAINS, { version: 7, bytes: encodeChains({ version: 7, logs, defaultReplication: REPLICATION }) }],
      [PARTITIONS, { version: 1, bytes: encodePartitionTable({ version: 1, partitions }) }],
    ]);
  }

  #createCluster(): object {
    const registers = this.#encodeRegisters();
    const standing = standingCluster({ held: { 1: [], 2: [], 3: [] }, tail: this.tail, registers });
    const read: RecordAccess['read'] = async (_, { from, to }) => ({
      records: listRecords(from, to + 1n).map(({ lsn, createdAt, ...content }) => ({
        ...content,
        offset: lsn,
        createdAt: Number(createdAt / 1_000_000n),
        createdAtNs: createdAt,
      })),
      next: to + 1n,
    });
    return {
      ...standing,
      observeNode: async (address: string) =>
        (await standing.observe()).find((one) => one.address === address),
      readTime: async () => this.time.now,
      findTail: async () => ({ state: 'open', lsn: this.tail }),
      copies: async (_: string, ids: readonly bigint[]) =>
        ids.map(splitLogletId).map(({ logId, index }) => {
          const tail = index === 0 && logId < this.logIds.length ? this.tail : 1n;
          return copy(logId, index, `open ${tail}/${tail}`);
        }),
      digest: async () => [exists(1n, this.tail - 1n)],
      snapshotPartition: async () => undefined,
      records: { read, askSequencer: async () => ({ tail: this.tail, sealed: false }) },
    };
  }

  #readSnapshot(key: string): Uint8Array | undefined {
    const [partition, path, name] = key.split('/');
    const toBytes = (value: object): Uint8Array => Buffer.from(JSON.stringify(value));
    const lsn = Number(this.tail) - 1;
    if (path === 'latest.json')
      return toBytes({ snapshot_id: `lsn_${lsn}`, min_applied_lsn: lsn, path: `lsn_${lsn}` });
    if (name?.endsWith('.sst')) return Buffer.from(name.padEnd(FILE_BYTES));
    if (name !== 'metadata.json') return undefined;
    const hour = Math.floor(this.time.now / HOUR_MS);
    const files = Array.from({ length: FILES_PER_SNAPSHOT }, (_, age) => ({
      name: `/${partition}-${hour - age}.sst`,
      size: FILE_BYTES,
    }));
    return toBytes({ node_name: 'n1', created_at: new Date(this.time.now).toISOString(), files });
  }
}

/** The records [from, to) of any log. */
export function listRecords(from: bigint, to: bigint): ArchivedRecord[] {
  const records: ArchivedRecord[] = [];
  for (let lsn = from; lsn < to; lsn += 1n) {
    const createdAt = BigInt(BEGAN_AT + Number(lsn) * RECORD_EVERY_MS) * 1_000_000n;
    records.push({ lsn, createdAt, keys: Buffer.of(), body: Buffer.from(`record ${lsn}`) });
  }
  return records;
}
