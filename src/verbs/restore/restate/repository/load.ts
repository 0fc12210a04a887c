import { z } from 'zod';
import type { Frozen } from '../../../../core/codec/common.ts';
import { sumBy } from '../../../../core/compare.ts';
import { placeOnNewNodes } from '../../../../core/restate/newCluster.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import type { ClusterNode } from '../../../../core/restate/values.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import { encodeNoLeader, listFillersAndProbes } from '../../../../engines/restate/format/commands.ts';
import { decodeSet } from '../../../../engines/restate/format/decode.ts';
import { refillLoglet } from '../../../../engines/restate/load/records.ts';
import type { Layout } from '../../../../engines/restate/load/registers.ts';
import {
  type Progress,
  readBase,
  readRecords,
  readRegistersAt,
  readRegistersFromBackup,
  type Source,
} from '../../../../engines/restate/moments/source.ts';
import { Bases } from '../../../../repository/restate/bases/bases.ts';
import { RecordArchive } from '../../../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import { TaskPool } from '../../../../system/concurrency.ts';
import { withProgress } from '../../../../system/progress.ts';
import type { RestoreClusterPlan } from './plan.ts';

/** The data of a plan, opened for loading into new nodes. A real restore and a test restore both use it. */
export interface Loading extends RestateContext, Progress {
  readonly plan: Pick<RestoreClusterPlan, 'logs' | 'plannedAt'>;
  readonly source: Source;
  /** The registers of the restored moment. */
  readonly old: FoundSet;
}

export async function openSource(
  backups: SetBackups,
  named: RestoreClusterPlan['source'],
): Promise<Pick<Loading, 'source' | 'old'>> {
  const fingerprint = BigInt(named.fingerprint);
  const bases = new Bases(backups.repository, fingerprint);
  const base = await readBase(bases, bases.refOf(named.base));
  const records = new RecordArchive(backups.repository, fingerprint);
  const archive = named.history === undefined ? undefined : await records.open(named.history);
  const source = { bases, base, archive };
  const registers =
    named.registers === undefined
      ? await readRegistersAt(source, named.registerRecords ?? [])
      : await readRegistersFromBackup(backups, base, named.registers);
  return { source, old: decodeSet('backup', `base ${base.id}`, registers).set };
}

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

export function layOut({ plan, old }: Loading, members: Members): Layout {
  const nodes = members.map(
    ({ dialled, ...member }): ClusterNode => ({
      ...member,
      address: dialled,
      generation: 1,
      storageState: 'read-write',
      metadataState: 'member',
    }),
  );
  const logs = plan.logs.map(({ logId, from }) => ({ logId: Number(logId), from }));
  const placement = placeOnNewNodes({ old, nodes, logs, plannedAt: plan.plannedAt });
  return { old, placement, addresses: members.map(({ dialled }) => dialled) };
}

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

/**
 * Stores each log's records, followed by its fillers, in a loglet that no chain names yet. Set `isLeaderless`
 * only for a temporary node: it adds a record after which the partition can never have a leader.
 */
export async function storeRecords(
  loading: Loading,
  members: Members,
  { isLeaderless = false } = {},
): Promise<void> {
  const { plan, source, old, cluster, clock } = loading;
  const { loglets } = layOut(loading, members).placement;
  const partitions = old.table?.partitions ?? [];
  const total = sumBy(plan.logs, ({ from, end }) => Number(end - from));
  const logsAtATime = countLogsAtATime(plan.logs.length);
  const createdAt = plan.plannedAt * 1_000;
  await withProgress(loading, { title: 'storing the records', total, unit: 'records' }, (advance) =>
    TaskPool.each(plan.logs, logsAtATime, async ({ logId, end, fillers }) => {
      const loglet = loglets.get(Number(logId));
      const log = source.base.logs.find((one) => one.logId === Number(logId));
      const sender = partitions.find((one) => one.logId === Number(logId));
      if (loglet === undefined || log === undefined || sender === undefined)
        throw new Error(`base ${source.base.id} has no log ${logId}`);
      const batches = fillers
        ? listFillersAndProbes(BigInt(createdAt), sender, partitions, fillers.count)
        : [];
      if (isLeaderless) batches.push([encodeNoLeader(sender)]);
      await refillLoglet(
        { access: cluster.records, clock },
        {
          loglet,
          holders: members.flatMap(({ id, dialled }) => (loglet.nodeset.includes(id) ? [dialled] : [])),
          records: readRecords(source, log, end),
          extra: { batches, createdAt },
          batchesAtATime: Math.ceil(BATCHES_AT_A_TIME / logsAtATime),
          advance,
        },
      );
    }),
  );
}
