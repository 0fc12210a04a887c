import { z } from 'zod';
import type { Frozen } from '../../../core/codec/common.ts';
import { DrError, NOTHING_CHANGED } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type { NewRecord } from '../../../core/restate/logs/records.ts';
import { type Candidate, findIncompatibilities } from '../../../core/restate/nodes/compatibility.ts';
import { countRecords, type Selection } from '../../../core/restate/objects/selection.ts';
import { placeOnNewNodes } from '../../../core/restate/restore/newCluster.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { FREEZE_REASON, toFedLoglet } from '../../../core/restate/standby/standby.ts';
import { type ClusterNode, RULES, SCHEMA } from '../../../core/restate/values.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withProgress } from '../../../system/progress.ts';
import { SendWindow } from '../../../system/sendWindow.ts';
import type { RestateContext } from '../context.ts';
import { encodeNoLeader, listFillersAndProbes } from '../format/commands.ts';
import { type Progress, readRecords, type Source } from '../moments/source.ts';
import { refillLoglet } from './records.ts';
import { awaitMembers, type Layout, provisionEmpty, writeChains, writePartitions } from './registers.ts';
import { readRequirements } from './requirements.ts';
import { assertReadyForDowngrade } from './settings.ts';
import { publishSnapshots, stageSnapshots } from './snapshots.ts';

interface Load {
  readonly purpose: keyof typeof PURPOSES;
  readonly source: Source;
  /** The registers of the restored moment. */
  readonly old: FoundSet;
  readonly logs: readonly (Pick<Selection['logs'][number], 'from' | 'end' | 'fillers'> & {
    readonly logId: LogId | number;
  })[];
  /** The time of planning, in seconds. */
  readonly plannedAt: number;
  /** Names the copies of the snapshots, so it must stay the same when a load is resumed. */
  readonly runId: string;
}

/**
 * Only a restored cluster may call the application. The other nodes do not receive the `withheld` registers,
 * and their elections are frozen with the reason `freeze`.
 */
const PURPOSES = {
  restore: { withheld: [], freeze: undefined },
  'temporary node': { withheld: [SCHEMA], freeze: 'test restore' },
  standby: { withheld: [SCHEMA, RULES], freeze: FREEZE_REASON },
};

/**
 * The nodes that joined the new cluster, as stored in the journal. `dialled` is the address at which we reach
 * a node.
 */
export const membersStepSchema = z.array(
  z.object({
    id: z.number(),
    name: z.string(),
    dialled: z.string(),
    location: z.string(),
    roles: z.array(z.string()),
  }),
);
export type Members = Frozen<z.infer<typeof membersStepSchema>>;

/** A log-server acknowledges several batches at once, and would be idle until the next ones arrive. */
const BATCHES_AT_A_TIME = 16;
const MOST_LOGS_AT_A_TIME = 4;

/**
 * Logs that are stored together share the log-server's RocksDB files, and each small read of the replay must
 * search every file that holds its log. Storing at most a quarter of the logs together keeps those files few.
 */
function countLogsAtATime(logs: number): number {
  return Math.max(1, Math.min(MOST_LOGS_AT_A_TIME, Math.floor(logs / 4)));
}

/** The `restate-server` of this machine cannot load the backup into a temporary node. */
export class IncompatibleProgram extends DrError {
  constructor(message: string) {
    super('E_NOT_RESTORABLE', {
      message,
      effect: NOTHING_CHANGED,
      hint: 'Set VLOG_DR_RESTATE_SERVER to a `restate-server` of that version, and repeat the command.',
    });
  }
}

/**
 * Fills empty nodes with a moment of the repository. A temporary node and a standby call `prepare`,
 * `awaitMembers` and `fill`. A restore calls their stages one by one, so that it can journal each. Every
 * stage is idempotent, and their order matters:
 *
 *   - The snapshots are verified as they are copied. That comes first, so that damage is found while the
 *     nodes are empty.
 *   - The cluster is provisioned without partitions, and so gets a new fingerprint. Its snapshots and backups
 *     can then never be taken for those of the old cluster, and an old node that returns cannot join it.
 *   - Snapshots, records, epochs and chains are in place before the partition table, which starts the
 *     partitions.
 */
export class Loader {
  readonly #context: RestateContext & Progress;
  readonly #load: Load;

  constructor(context: RestateContext & Progress, load: Load) {
    this.#context = context;
    this.#load = load;
  }

  /**
   * Provisions through the first node, and returns the new fingerprint. The nodes stay empty if it throws
   * `SnapshotDamage`.
   */
  async prepare(nodes: readonly (Candidate & { readonly address: string })[]): Promise<bigint> {
    this.assertCompatible(nodes);
    await this.copySnapshots();
    return await this.provision(nodes[0]?.address ?? '');
  }

  /** `beforeStart` runs when the chains exist, and the partitions do not yet. */
  async fill(fingerprint: bigint, members: Members, beforeStart?: () => Promise<unknown>): Promise<void> {
    // A standby's logs stay open, and its replicator stores their records.
    if (this.#load.purpose !== 'standby') await this.storeRecords(members);
    await this.publishSnapshots(fingerprint);
    await this.writeChains(members);
    await beforeStart?.();
    await this.writePartitions(members);
  }

  assertCompatible(nodes: readonly Candidate[]): void {
    const problems = findIncompatibilities(readRequirements(this.#load.old), nodes).join(' ');
    if (problems === '') return;
    if (this.#load.purpose === 'temporary node') throw new IncompatibleProgram(problems);
    throw new DrError('E_NOT_RESTORABLE', {
      message: `${problems} The nodes hold no data yet.`,
      hint: 'Start the nodes with that version and with empty data directories, and plan again.',
    });
  }

  async copySnapshots(): Promise<void> {
    const { partitionSnapshots: destination, snapshotCache } = this.#context;
    const cache = this.#load.purpose === 'restore' ? snapshotCache : undefined;
    if (destination !== undefined) await stageSnapshots({ ...this.#load, destination, cache }, this.#context);
  }

  /** For `claim`, see `claimCluster`. */
  provision(address: string, claim?: string): Promise<bigint> {
    const { purpose, old, plannedAt } = this.#load;
    const registers = new Map(old.registers);
    for (const key of PURPOSES[purpose].withheld) registers.delete(key);
    return provisionEmpty(this.#context, { address, old: { ...old, registers }, plannedAt, claim });
  }

  /** Only a member reports its exact version, so the versions are checked again. */
  async awaitMembers(addresses: readonly string[]): Promise<Members> {
    const members = await awaitMembers(this.#context, addresses);
    this.assertCompatible(members);
    // A temporary node runs no invocation, and a standby is never older than production.
    if (this.#load.purpose === 'restore')
      await assertReadyForDowngrade(this.#context, readRequirements(this.#load.old), members);
    return membersStepSchema.parse(members);
  }

  /** Stores each log's records in a loglet that no chain names yet. */
  async storeRecords(members: Members): Promise<void> {
    const { cluster, clock } = this.#context;
    const { source, logs, plannedAt } = this.#load;
    const { loglets } = this.layOut(members).placement;
    const logsAtATime = countLogsAtATime(logs.length);
    const window = new SendWindow(clock);
    const work = { title: 'storing the records', total: countRecords(logs), unit: 'records' } as const;
    await withProgress(this.#context, work, (advance) =>
      TaskPool.each(logs, logsAtATime, async (cut) => {
        const loglet = loglets.get(Number(cut.logId));
        const log = source.base.logs.find(({ logId }) => logId === Number(cut.logId));
        if (loglet === undefined || log === undefined)
          throw new Error(`base ${source.base.id} has no log ${cut.logId}`);
        await refillLoglet(
          { access: cluster.records, clock },
          {
            loglet,
            holders: members.flatMap(({ id, dialled }) => (loglet.nodeset.includes(id) ? [dialled] : [])),
            records: readRecords(source, log, cut.end),
            extra: { batches: this.#listExtraRecords(cut), createdAt: plannedAt * 1_000 },
            batchesAtATime: Math.ceil(BATCHES_AT_A_TIME / logsAtATime),
            window,
            advance,
          },
        );
      }),
    );
  }

  async publishSnapshots(fingerprint: bigint): Promise<void> {
    const { name, partitionSnapshots: destination } = this.#context;
    if (destination !== undefined)
      await publishSnapshots({ ...this.#load, destination }, { name, fingerprint });
  }

  writeChains(members: Members): Promise<void> {
    return writeChains(this.#context, this.layOut(members), PURPOSES[this.#load.purpose].freeze);
  }

  writePartitions(members: Members): Promise<void> {
    return writePartitions(this.#context, this.layOut(members));
  }

  layOut(members: Members): Layout {
    const { purpose, old, plannedAt } = this.#load;
    const nodes = members.map(
      ({ dialled, ...member }): ClusterNode => ({
        ...member,
        address: dialled,
        generation: 1,
        storageState: 'read-write',
        metadataState: 'member',
      }),
    );
    const logs = this.#load.logs.map(({ logId, from }) => ({ logId: Number(logId), from }));
    const placement = placeOnNewNodes({ old, nodes, logs, plannedAt });
    const addresses = members.map(({ dialled }) => dialled);
    if (purpose !== 'standby') return { old, addresses, placement };
    const loglets = new Map([...placement.loglets].map(([logId, loglet]) => [logId, toFedLoglet(loglet)]));
    return { old, addresses, placement: { ...placement, loglets } };
  }

  /**
   * The records that follow the cut. On a temporary node, it is one after which the partition can never have
   * a leader. Such a partition sends no messages, so it needs no fillers.
   */
  #listExtraRecords({ logId, fillers }: Load['logs'][number]): NewRecord[][] {
    const { purpose, source, old, plannedAt } = this.#load;
    const partitions = old.table?.partitions ?? [];
    const sender = partitions.find((one) => one.logId === Number(logId));
    if (sender === undefined) throw new Error(`base ${source.base.id} has no log ${logId}`);
    if (purpose === 'temporary node') return [[encodeNoLeader(sender)]];
    return fillers ? listFillersAndProbes(BigInt(plannedAt * 1_000), sender, partitions, fillers.count) : [];
  }
}
