import { omitUndefined } from '../../../core/compare.ts';
import { asFailure, type DrError, ignorePortError, isPortError, refusal } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { formatTime } from '../../../core/moment.ts';
import { findSegment } from '../../../core/native/chain.ts';
import type { ClusterProgress } from '../../../core/native/lineage/lineage.ts';
import { isReplacing } from '../../../core/native/lineage/lineage.ts';
import { selectSourceLoglets } from '../../../core/native/restoredLoglets.ts';
import { isRestoredFrom } from '../../../core/native/restorePoint.ts';
import type { RestoreState } from '../../../core/native/restoreState.ts';
import { restoreStateSchema } from '../../../core/native/restoreState.ts';
import { judgeRestore, refuseIfRestoring } from '../../../core/native/restoreStatus.ts';
import { readRestoreState, updateRestoreState } from '../../../log/restoreState.ts';
import { withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { recordDeclaration } from '../../../repository/native/lineage/declarations.ts';
import {
  listRecords,
  type Origin,
  readOrigin,
  toOriginLog,
  writeOrigin,
} from '../../../repository/native/lineage/origins.ts';
import { type MeasuredBackups, measureBackups } from '../../../repository/native/lineage/restores.ts';
import type { NativeCut } from '../../../repository/native/resolve/needs.ts';
import { withSavedListings } from '../../../repository/native/savedListings.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import type { Cluster } from '../cluster.ts';
import { requireArchive } from '../cluster.ts';
import { readAllRegisters } from '../observe/observePoint.ts';
import { findExactCut } from './cuts.ts';
import { dropLeftovers } from './leftovers.ts';
import type { ClassifiedOrigin } from './lineage/clusterHistories.ts';
import { ClusterHistories } from './lineage/clusterHistories.ts';
import { openCut } from './openCut.ts';

/**
 * Records the progress of a restore (protocol §10). The cluster's clients and followers read the record in the
 * MetaStore. Other clusters and later restores read the one in the repository, which outlasts the cluster.
 */

export type PlannedRestore = Omit<RestoreState, 'startedAt' | 'stage'>;

/** The cluster under its new id, and the restore that fills it. */
export interface Restoring {
  readonly cluster: Cluster;
  readonly planned: PlannedRestore;
  readonly logs: NativeCut['logs'];
}

/** `abandons` is the point of an unfinished restore that the operator has given up. */
export async function beginRestore(restoring: Restoring, abandons: string | undefined): Promise<void> {
  const { cluster, planned } = restoring;
  const startedAt = cluster.clock.now();
  const begin = (current: RestoreState | undefined): RestoreState => {
    const servers = [...new Set([...(current?.servers ?? []), ...planned.servers])];
    if (current?.point.id === planned.point.id)
      return current.stage !== 'finished'
        ? {
            ...current,
            servers,
            replaces: planned.replaces,
            ...omitUndefined({ appendFirst: planned.appendFirst }),
          }
        : current;
    const isAbandoned = current?.stage === 'copying' && current.point.id === abandons;
    if (current !== undefined && current.stage !== 'finished' && !isAbandoned) throw superseded(current);
    return {
      ...omitUndefined({ formerId: current?.formerId }),
      ...planned,
      servers,
      sourceLoglets: selectSourceLoglets(restoring.logs.map(toOriginLog)),
      startedAt,
      stage: 'copying',
    };
  };
  await recordOrigin(cluster, begin(await readRestoreState(cluster)), restoring.logs);
  await updateRestoreState(cluster, begin);
}

/** Throws if the restore was abandoned. From `opening` on, it no longer can be. */
export async function enterStage(
  { cluster, planned }: Restoring,
  stage: RestoreState['stage'],
): Promise<void> {
  const stages = restoreStateSchema.shape.stage.options;
  await updateRestoreState(cluster, (current) => {
    if (current?.point.id !== planned.point.id) throw superseded(current);
    return stages.indexOf(stage) > stages.indexOf(current.stage) ? { ...current, stage } : current;
  });
}

/** The repository comes first, because followers begin to record moments once the MetaStore says `finished`. */
export async function finishRestore(restoring: Restoring): Promise<void> {
  const { cluster, planned, logs } = restoring;
  const state = (await readRestoreState(cluster)) ?? { ...planned, startedAt: cluster.clock.now() };
  await recordOrigin(cluster, { ...state, stage: 'finished' }, logs);
  await enterStage(restoring, 'finished');
}

/** Lets the next plan find an object that the copy could not read, even with read-only access to the repository. */
export async function recordDamage({ cluster, planned }: Restoring, key: string): Promise<void> {
  await updateRestoreState(cluster, (current) => {
    if (current?.point.id !== planned.point.id) throw superseded(current);
    return { ...current, damaged: [...new Set([...(current.damaged ?? []), key])] };
  });
}

/** Whether the repository has accepted the record of this restore, so that it will accept the inheritance too. */
export async function mayInherit({ cluster, planned }: Restoring): Promise<boolean> {
  const { repository } = requireArchive(cluster);
  if (repository.inheritances === undefined) return false;
  const origin = await readOrigin(repository, cluster.clusterId);
  return origin?.intent !== undefined && origin.point.id === planned.point.id;
}

/** If another restore has taken over, deletes the loglets that this one has created since, and throws. */
export async function withdrawIfAbandoned({ cluster, planned }: Restoring): Promise<void> {
  const current = await ignorePortError(() => readRestoreState(cluster));
  if (current === undefined || current.point.id === planned.point.id) return;
  const registers = await readAllRegisters(cluster);
  await dropLeftovers(cluster, ({ restored, logId, logletId }) => {
    const chain = registers.get(logId);
    const isInstalled = chain !== undefined && findSegment(chain, logletId) !== undefined;
    return (
      restored?.point === planned.point.id && isRestoredFrom(restored.point, logId, logletId) && !isInstalled
    );
  });
  throw superseded(current);
}

function superseded(current: RestoreState | undefined): DrError {
  return refusal('E_PLAN_OUT_OF_DATE', {
    message:
      current === undefined
        ? 'The MetaStore no longer knows of this restore, so it was emptied or replaced.'
        : `Another restore of this cluster, to ${formatTime(current.point.at)}, has begun since the plan was made.`,
    hint: 'Run `vlog-dr assess` to see the state of the cluster.',
  });
}

/** A restore also works with read-only access, unless its logs require their chain snapshots. */
async function recordOrigin(cluster: Cluster, state: RestoreState, logs: NativeCut['logs']): Promise<void> {
  const failure = await writeState(cluster, state, logs).catch(asFailure);
  if (failure === undefined) return;
  const isRefused = !isPortError(failure) || !failure.isTransient;
  if (!isRefused || cluster.policy.snapshots.mode === 'required') throw failure;
  cluster.reporter.warn(
    `The repository will not know of this cluster until its first backup: ${failure.message}`,
  );
}

async function writeState(
  cluster: Cluster,
  state: RestoreState,
  logs: NativeCut['logs'],
): Promise<undefined> {
  const repository = withSavedListings(withCatalogue(requireArchive(cluster).repository, cluster.clock));
  const { clusterId, source, formerId, point, replaces, startedAt } = state;
  const measure = () => measureBackups(repository, source);
  // Only a first record needs the measure, so at the end of a restore it is rarely taken.
  const [before, measured] = await Promise.all([
    readOrigin(repository, clusterId),
    state.stage === 'copying' ? measure() : undefined,
  ]);
  // A correction by the operator must stay, and so must the origin of a cluster that receives further logs.
  if (before?.intent?.isFinished) return;
  const describe = ({ lastAt: pointAt, logs: ends }: MeasuredBackups): Origin => ({
    clusterId,
    source,
    ...omitUndefined({ formerId: formerId ?? before?.formerId }),
    point,
    restoredAt: startedAt,
    logs: logs.map(toOriginLog),
    sourceHad: { pointAt, logs: ends },
  });
  const isRecorded = before?.point.id === point.id && before.logs.length > 0;
  const origin = isRecorded ? before : describe(measured ?? (await measure()));
  await writeOrigin(repository, {
    ...origin,
    intent: { name: cluster.name, replaces, isFinished: state.stage === 'finished' },
  });
}

/**
 * Call this before a backup. It throws `E_RESTORING` while a backup would lack logs. It also adds the record
 * of the restore, if that had only read access or if the record was lost.
 */
export async function prepareRestoredBackup(cluster: Cluster): Promise<void> {
  const record = await readRestoreState(cluster);
  if (record === undefined) return;
  refuseIfRestoring(judgeRestore({ record, origin: 'unknown', logs: 'unknown' }));
  const { repository } = requireArchive(cluster);
  const publish = async (): Promise<void> => {
    // The newest record's key shows the role, so a damaged record is written again only if the role is unchanged.
    const [newest] = await listRecords(repository, cluster.clusterId);
    if (newest?.kind === (record.replaces.length === 0 ? 'replacement' : 'copy')) return;
    const origin = (newest && (await readOrigin(repository, cluster.clusterId))) ?? 'none';
    if (origin === 'none' && repository.signed?.lacksIdentity()) return;
    if (judgeRestore({ record, origin, logs: 'unknown' }).kind !== 'unpublished') return;
    const cut = await findExactCut(new RestorePoints(repository), record.source, record.point);
    await writeState(cluster, record, cut ? (await openCut(repository, cut)).point.logs : []);
  };
  // The backup itself matters more, and reports an account that cannot write at all.
  await ignorePortError(publish, 'denied');
}

/** The result of `declareProduction`. */
export interface Declaration {
  /** The clusters that had replaced this one, and are copies now. */
  readonly copies: readonly ClusterId[];
  /** The other candidates, which this cluster has now replaced. */
  readonly replaced: readonly ClusterId[];
}

/** Records that this cluster is the one in use, so that it is the only candidate. Idempotent. */
export async function declareProduction(cluster: Cluster): Promise<Declaration> {
  const { clusterId } = cluster;
  const { repository } = requireArchive(cluster);
  if ((await cluster.metaStore.list()).length === 0)
    throw refusal('E_METASTORE_LOST', {
      message: 'This cluster has no logs, so it cannot be the one in use.',
      hint: `If it was lost, restore its own history with \`vlog-dr restore --to latest --from ${clusterId}\`.`,
    });
  const rewrite = async (
    histories: ClusterHistories,
    restore: ClassifiedOrigin,
    replaces: readonly ClusterProgress[],
  ) => {
    const name = (await histories.findName(restore.clusterId)) ?? cluster.name;
    await writeOrigin(repository, { ...restore, intent: { name, replaces, isFinished: true } });
  };

  const before = await ClusterHistories.read(repository, cluster);
  const mistaken = before.lineage
    .listAllReplacements(clusterId)
    .flatMap((id) => before.lineage.findRestore(id) ?? []);
  const copies = mistaken.filter((restore) => isReplacing(restore, clusterId));
  for (const restore of [...copies, ...before.lineage.listUndeclared(clusterId)])
    await rewrite(before, restore, []);

  const after = await ClusterHistories.read(repository, cluster);
  const { lineage } = after;
  const own = lineage.findRestore(clusterId);
  const connected = lineage.listConnected(lineage.findOriginal(clusterId) ?? clusterId);
  const replaced = await after.filterCandidates(connected.filter((id) => id !== clusterId));
  if (own !== undefined && (replaced.length > 0 || !own.isFinished || own.intent !== undefined)) {
    // The decision also covers what the replaced clusters have backed up since the restore.
    const all = new Set([...own.replaces.map((one) => one.clusterId), ...replaced]);
    await rewrite(after, own, await after.listProgress([...all]));
  }
  await recordDeclaration({ repository, clusterId });
  return { copies: copies.map((restore) => restore.clusterId), replaced };
}
