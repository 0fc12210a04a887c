import { applyAdmit, observeAdmit } from '../../../src/commands/admit/apply.ts';
import { planAdmit } from '../../../src/commands/admit/plan.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { applyRebuild } from '../../../src/commands/rebuild-metastore/native/apply.ts';
import { planRebuild } from '../../../src/commands/rebuild-metastore/native/plan.ts';
import { applyRepair } from '../../../src/commands/repair/native/apply.ts';
import { planRepair } from '../../../src/commands/repair/native/plan.ts';
import { applyRestore } from '../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../../src/commands/restore/native/log/plan.ts';
import { observeAndPlanPoint } from '../../../src/commands/restore/native/point/observe.ts';
import { restorePointKind } from '../../../src/commands/restore/native/point/plan.ts';
import { applyRetire, observeRetire } from '../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { applySeal } from '../../../src/commands/seal/native/apply.ts';
import { planSeal } from '../../../src/commands/seal/native/plan.ts';
import { refusal } from '../../../src/core/errors.ts';
import { type ClusterId, type LogId, recoveryId, type ServerId } from '../../../src/core/ids.ts';
import { backupNow } from '../../../src/engines/native/backup/backupChains.ts';
import { backupData } from '../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../src/engines/native/backup/createPoint.ts';
import { applyPrune, planPruneBackups } from '../../../src/engines/native/backup/prune.ts';
import { prepareDataBackup, preparePointBackup } from '../../../src/engines/native/backup/repairData.ts';
import { type BackedUpCluster, type Cluster, requireRegister } from '../../../src/engines/native/cluster.ts';
import { observeCluster } from '../../../src/engines/native/observe/clusterState.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { assertCurrent } from '../../../src/engines/native/registers/currentRegister.ts';
import { observeSeal } from '../../../src/engines/native/registers/seal.ts';
import { resolveRelativeTime } from '../../../src/engines/native/restore/cuts.ts';
import { hasWork } from '../../../src/plans/plan.ts';
import { withCatalogue } from '../../../src/repository/native/catalogue/store.ts';
import { applyPeriodPrune } from '../../../src/repository/native/moments/prune.ts';
import { planAllMomentsPrune } from '../../../src/repository/native/moments/retention.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { applied, planned } from '../../support/recovery.ts';
import type { SimProcess } from '../sim/simProcess.ts';
import type { Site } from './site.ts';

/** The operator's commands, composed as in `src/verbs`. A boolean result says whether the command succeeded. */

function toRun(cluster: Cluster) {
  return { cluster, journal: memoryJournal({ runId: cluster.random.ulid(), clock: cluster.clock }).journal };
}

const identify = ({ clusterId, name }: Cluster) => ({ id: clusterId, name });

export async function backUp(cluster: BackedUpCluster): Promise<boolean> {
  await assertCurrent(cluster);
  const chains = await backupNow(cluster);
  const logIds = chains.logs.map(({ logId }) => logId as LogId);
  const data = await backupData(await prepareDataBackup(cluster), logIds);
  for (const { problem } of [...chains.logs, ...data]) if (problem) cluster.reporter.warn(problem.message);
  return chains.ok && data.every(({ outcome }) => outcome === 'done');
}

export async function createPoint(cluster: BackedUpCluster): Promise<{ id: string; at: number }> {
  const points = new RestorePoints(cluster.archive.repository);
  const data = await preparePointBackup(cluster, 'scheduled');
  return (await createNativePoint({ ...data, points, writtenBy: 'a simulation' })).point;
}

export async function prune(
  cluster: BackedUpCluster,
  { keep, keepMs, graceMs }: { readonly keep: number; readonly graceMs: number; readonly keepMs: number },
  review: () => Promise<void>,
) {
  const now = cluster.clock.now();
  const archive = cluster.archive.withRepository(withCatalogue(cluster.archive.repository, cluster.clock));
  const moments = await toArray(planAllMomentsPrune(archive, { now, keepMs }));
  const plan = await planPruneBackups(cluster, { keep, moments, storedBefore: now - graceMs }, archive);
  await review();
  for (const period of moments) await applyPeriodPrune(cluster.archive.repository, period);
  await applyPrune(cluster, plan, archive);
}

export async function restorePoint(cluster: BackedUpCluster, wanted: string): Promise<boolean> {
  const { repository } = cluster.archive;
  const plan = await observeAndPlanPoint(cluster, new RestorePoints(repository), {
    wanted,
    acceptLoss: new Set(),
  });
  if (plan.decision === 'apply') await restorePointKind.apply(plan, toRun(cluster) as never);
  for (const problem of plan.problems) cluster.reporter.warn(problem);
  return plan.decision !== 'refuse';
}

/** Runs `restore --to`, and returns its plan and exit code. A plan that lacks a consent is not applied. */
export async function restoreTo(site: Site, wanted: string, options = {}, process?: SimProcess) {
  const cluster = site.open(process);
  const points = new RestorePoints(cluster.archive.repository);
  const request = { wanted: await resolveRelativeTime(cluster, wanted), typed: wanted, ...options };
  const plan = await observeAndPlanPoint(cluster, points, { acceptLoss: new Set(), ...request });
  if (plan.needs.length > plan.given.length) return plan;
  restorePointKind.refuseUnlessApplicable?.(plan);
  const connectAs = async (id: ClusterId) => site.open(process, id);
  const adoptClusterId = async (id: ClusterId) => {
    site.clusterId = id;
  };
  if (plan.decision !== 'apply') return { ...plan, exit: 0 };
  const context = { ...toRun(cluster), connectAs, adoptClusterId };
  const { exit } = await restorePointKind.apply(plan, context as never).catch((error: unknown) => {
    if (options.isUndisturbed) site.world.requireNotRefused(error);
    throw error;
  });
  return { ...plan, exit };
}

/** Returns the positions that the command reports as readable. A complete restore makes that claim for the whole log. */
export async function restoreLog(cluster: BackedUpCluster, logId: LogId, acceptsLoss: boolean) {
  const { archive } = cluster;
  const plan = await observeAndPlan({ cluster, archive }, logId, new Set(acceptsLoss ? [logId] : []));
  if (plan.decision === 'apply') await applyRestore({ ...toRun(cluster), archive, plan });
  for (const problem of plan.problems) cluster.reporter.warn(problem);
  if (plan.decision === 'refuse') return [];
  const restored = plan.segments.flatMap(({ held }) => held);
  if (plan.decision === 'apply' && plan.verdict !== 'whole') return restored;
  const { trimPoint, segments } = await requireRegister(cluster, logId);
  return [
    ...restored,
    ...segments.flatMap(({ end }) => (end > trimPoint ? { from: end - 1n, to: end } : [])),
  ];
}

/** Runs `rebuild-metastore --apply` without any consent, and returns whether it had a log to install. */
export async function rebuild(cluster: Cluster): Promise<boolean> {
  const plan = await planned(cluster, { into: cluster.metaStore });
  if (hasWork(plan)) await applied(cluster, plan, { into: cluster.metaStore });
  return hasWork(plan);
}

export async function rebuildWithLoss(cluster: Cluster, logIds: readonly LogId[]): Promise<void> {
  const all = new Set(logIds);
  const plan = planRebuild({
    observation: await observe(cluster),
    clusterName: cluster.name,
    consent: { acceptLoss: all, acceptUnproven: all, oldMetaStoreDestroyed: true },
    recoveryId: recoveryId(cluster.random.ulid()),
    reconfigure: false,
  });
  await applyRebuild({ ...toRun(cluster), plan, into: cluster.metaStore, extra: {} });
}

export async function sealWithLoss(cluster: Cluster, logId: LogId): Promise<void> {
  const consent = { acceptLoss: new Set([logId]), metaStoreDown: false };
  const plan = planSeal({
    cluster: identify(cluster),
    state: await observeSeal(cluster, { logId }),
    consent,
  });
  if (plan.decision === 'apply') await applySeal({ ...toRun(cluster), plan });
}

export async function admit(cluster: Cluster, server: ServerId): Promise<void> {
  const plan = planAdmit(await observeAdmit(cluster, server));
  if (plan.decision === 'refuse') throw refusal('E_UNREACHABLE', { message: plan.problems.join(' ') });
  if (plan.decision === 'apply') await applyAdmit({ ...toRun(cluster), plan });
}

export async function repair(cluster: Cluster, replace: readonly ServerId[] = []): Promise<void> {
  const plan = planRepair({
    cluster: identify(cluster),
    observed: await observeCluster(cluster),
    replace,
  });
  if (plan.decision === 'apply') await applyRepair({ ...toRun(cluster), plan });
}

/** Repairs only if `assess` reports a critical finding for which it advises a repair. */
export async function repairIfCritical(cluster: Cluster): Promise<boolean> {
  const { findings } = await assess(cluster);
  const isAdvised = findings.some((one) => one.severity === 'critical' && one.next?.verb === 'repair');
  if (isAdvised) await repair(cluster);
  return isAdvised;
}

export async function retire(
  cluster: Cluster,
  server: ServerId,
  consent = { acceptLoss: new Set<LogId>(), destroyed: false },
): Promise<boolean> {
  const plan = planRetire(await observeRetire(cluster, server, consent));
  for (const problem of plan.problems) cluster.reporter.warn(problem);
  if (plan.decision === 'apply') await applyRetire({ ...toRun(cluster), plan });
  return plan.decision === 'apply';
}
