import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { refusal } from '../../../../core/errors.ts';
import { clusterId } from '../../../../core/ids.ts';
import { encodeLogStep } from '../../../../core/logSteps.ts';
import { formatTime } from '../../../../core/moment.ts';
import { listed, listOf, plural } from '../../../../core/text.ts';
import { type Cluster, requireArchive } from '../../../../engines/native/cluster.ts';
import { findPointToRestore, recordOrigin } from '../../../../engines/native/load/choosePoint.ts';
import { findExactCut, type OpenCut, openCut } from '../../../../engines/native/load/cuts.ts';
import { admitStores, observeEmptyServers } from '../../../../engines/native/load/emptyServers.ts';
import { countLaterEntries } from '../../../../engines/native/load/laterEntries.ts';
import { findUnreadablePositions, withoutPositions } from '../../../../engines/native/load/pointDamage.ts';
import { type RefillLog, refillLogs } from '../../../../engines/native/load/refillLog.ts';
import { observePoint } from '../../../../engines/native/observe/observePoint.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { applier, type Procedure, planner, runSteps } from '../../../../plans/steps.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import type { Repository } from '../../../../repository/repository.ts';
import type { NativePoint } from '../../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import type { Step, Steps } from '../../../../runs/step.ts';
import type { Applying, NativePlanKind } from '../../../planTarget.ts';
import { draftRestorePoint, type RestorePointPlan } from './plan.ts';
import { cutTitle, laterText, leftBehindText, lossText, restorePointText } from './text.ts';

interface PointApply extends Applying<RestorePointPlan> {
  readonly repository: Repository;
  readonly point: NativePoint;
  /** Connects to the cluster under the id that the plan gives it. The default is `cluster`. */
  readonly openTarget?: () => Promise<Cluster>;
}

async function connectTarget({ cluster, openTarget }: PointApply): Promise<Cluster> {
  return (await openTarget?.()) ?? cluster;
}

/**
 * The origin is recorded first, then the configuration is changed, and the stores last. After a crash at any
 * point, the configured cluster therefore recognizes every store, by its current id or by a former one.
 */
function preparationSteps({ newClusterId, admit }: Draft<RestorePointPlan>): Steps<PointApply> {
  return [
    newClusterId && {
      name: 'give the cluster a new id',
      describe:
        `Write the new cluster id ${newClusterId} into the configuration file, ` +
        'so that servers and clients of the lost cluster cannot mix with the restored one.',
      run: async (input: PointApply) => {
        const { cluster, plan, point } = input;
        const { repository } = requireArchive(cluster);
        if (cluster.clusterId !== newClusterId) await assertStillEmpty(cluster, plan);
        await recordOrigin({ ...cluster, clusterId: newClusterId }, repository, point, plan.cluster.id);
        await connectTarget(input);
      },
    },
    admit && {
      name: 'admit the servers',
      describe: `Admit the empty stores of ${listed(admit.map(({ server }) => server))}.`,
      run: async (input: PointApply) => admitStores(await connectTarget(input), admit),
    },
  ];
}

async function assertStillEmpty(cluster: Cluster, { admit = [] }: RestorePointPlan): Promise<void> {
  const { joining } = await observeEmptyServers(cluster, requireArchive(cluster).repository);
  if (admit.every((planned) => joining.some(({ storeId }) => storeId === planned.storeId))) return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: 'Since the plan was made, the cluster has gained data, or one of its empty stores has gone.',
  });
}

/** Restores several logs at once, each in a step of its own. */
function restoreSteps(plan: Draft<RestorePointPlan>): Procedure<PointApply, void> {
  const { logs } = plan;
  const open = logs.filter(({ state }) => state !== 'there');
  const steps = open.map(
    ({ logId, from, end, bytes, state }): Step<PointApply & { readonly refill: RefillLog }> => ({
      name: encodeLogStep({ logId, action: 'restore' }),
      describe:
        state === 'to restore'
          ? `Write the entries ${from} to ${end} of log ${logId} (${bytes} bytes) to new servers, ` +
            `then accept appends starting at ${end}.`
          : `Let log ${logId} accept appends. Its entries are already restored.`,
      run: ({ refill }) => refill(logId),
    }),
  );
  const lost = new Map(logs.map(({ logId, unreadable }) => [logId, unreadable]));
  const run = async (input: PointApply): Promise<void> => {
    const readable = input.point.logs.map((log) => withoutPositions(log, lost.get(log.logId) ?? []));
    const point = { ...input.point, logs: readable };
    const cluster = await connectTarget(input);
    await refillLogs({ ...input, cluster, point }, steps, (step, refill) =>
      runSteps([step], { ...input, refill }),
    );
  };
  return { steps: [...preparationSteps(plan), { inner: steps, run }], result: () => undefined };
}

export const applyRestorePoint = applier(restoreSteps);

export const restorePointKind: NativePlanKind<RestorePointPlan> = {
  recap: (plan) => [
    `Loss: every log returns to its state of ${formatTime(plan.point.at)}, and loses its later entries.`,
    ...lossText(plan),
    ...leftBehindText(plan),
  ],
  steps: restoreSteps,
  text: restorePointText,
  exitCode: ({ decision, needs }) => (decision === 'refuse' || needs.length > 0 ? EXIT.attention : EXIT.done),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_RESTORABLE'),
  apply: async (plan, { cluster, journal, adoptClusterId }) => {
    const { repository } = requireArchive(cluster);
    const { newClusterId } = plan;
    const cut = await openPlannedCut(withSharedBatches(repository), plan);
    if (newClusterId === undefined) await recordOrigin(cluster, repository, cut.point);
    let adopted: Promise<Cluster> | undefined;
    const openTarget = () => {
      adopted ??= newClusterId === undefined ? Promise.resolve(cluster) : adoptClusterId(newClusterId);
      return adopted;
    };
    await applyRestorePoint({ ...cut, cluster, plan, journal, openTarget });
    const restored = plan.logs.map(({ logId, from, end }) => ({ logId, from, end }));
    const losses = lossText(plan);
    return {
      results: { restored },
      text: listOf(
        `${losses.length === 0 ? 'OK' : 'WARN'}: ${plan.cluster.name} has the ${plural(restored.length, 'log')} of ${cutTitle(plan)}, ` +
          'restored up to that point. Appends are accepted again.',
        ...losses,
        laterText(plan),
        newClusterId &&
          `The cluster's id is now ${newClusterId}. Clients need the changed configuration, and a restart.`,
      ).join('\n'),
      next: nextCommand('verify'),
      exit: losses.length === 0 ? EXIT.done : EXIT.attention,
    };
  },
};

async function openPlannedCut(repository: Repository, plan: RestorePointPlan): Promise<OpenCut> {
  const { point } = plan;
  const cut = await findExactCut(new RestorePoints(repository), clusterId(point.cluster.id), point);
  if (cut !== undefined) return await openCut(repository, cut);
  throw refusal('E_UNKNOWN_POINT', {
    message: `${repository.url} no longer has an intact record of ${cutTitle(plan)}.`,
    hint: 'Run `vlog-dr restore-point list` to see what can be restored.',
  });
}

export const planRestorePoint = planner(draftRestorePoint, restoreSteps);

/** Selects the point or the moment, reads it, and plans its restore. Changes nothing. */
export async function observeAndPlanPoint(
  cluster: Cluster,
  points: RestorePoints,
  { wanted, acceptLoss }: { readonly wanted: string; readonly acceptLoss: ReadonlySet<string> },
): Promise<RestorePointPlan> {
  const empty = await observeEmptyServers(cluster, points.repository);
  const details = { name: cluster.name, isLost: empty.isLost };
  const shared = new RestorePoints(withSharedBatches(points.repository));
  const { repository, ...chosen } = await findPointToRestore(shared, wanted, cluster.clusterId, details);
  const state = await observePoint(cluster, repository, chosen.point);
  // The read finds the missing objects again, as positions that the operator can give up.
  const logs = state.logs.map((log) => ({ ...log, problems: [] }));
  const observed = { ...state, ...chosen, logs, empty, later: await countLaterEntries(repository, state) };
  const unread = planRestorePoint(observed);
  if (unread.decision !== 'apply') return unread;
  const unreadable = await findUnreadablePositions(repository, observed, cluster.reporter);
  return planRestorePoint({ ...observed, unreadable, acceptLoss });
}
