import type { Output } from '../../../../cli/app.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { encodeLogStep } from '../../../../core/logSteps.ts';
import { describeLogGaps } from '../../../../core/restorePoint.ts';
import { listOf, momentText, plural, ranges, truncateLines } from '../../../../core/text.ts';
import { requireNative } from '../../../../engines/native/backup/points.ts';
import { type Cluster, requireArchive } from '../../../../engines/native/cluster.ts';
import { findPointToRestore, recordOrigin } from '../../../../engines/native/load/choosePoint.ts';
import { findUnreadablePositions, withoutPositions } from '../../../../engines/native/load/pointDamage.ts';
import { type RefillLog, refillLogs } from '../../../../engines/native/load/refillLog.ts';
import { observePoint } from '../../../../engines/native/observe/observePoint.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { recapRollback } from '../../../../plans/recap.ts';
import { applier, type Procedure, planner, runSteps } from '../../../../plans/steps.ts';
import { endingText, pointTitle, titleOf } from '../../../../plans/text.ts';
import type { Repository } from '../../../../repository/repository.ts';
import type { NativePoint } from '../../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import type { Step } from '../../../../runs/step.ts';
import type { Applying, NativePlanKind } from '../../../planTarget.ts';
import { draftRestorePoint, type RestorePointPlan } from './plan.ts';

interface PointApply extends Applying<RestorePointPlan> {
  readonly repository: Repository;
  readonly point: NativePoint;
}

/** Restores several logs at once, each in a step of its own. */
function restoreSteps({ logs }: Draft<RestorePointPlan>): Procedure<PointApply, void> {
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
  const run = (input: PointApply): Promise<void> => {
    const readable = input.point.logs.map((log) => withoutPositions(log, lost.get(log.logId) ?? []));
    const point = { ...input.point, logs: readable };
    return refillLogs({ ...input, point }, steps, (step, refill) => runSteps([step], { ...input, refill }));
  };
  return { steps: [{ inner: steps, run }], result: () => undefined };
}

export const applyRestorePoint = applier(restoreSteps);

export const restorePointKind: NativePlanKind<RestorePointPlan> = {
  recap: (plan) => [recapRollback(plan.point.at), ...lossText(plan), ...leftBehindText(plan)],
  steps: restoreSteps,
  text: restorePointText,
  exitCode: ({ decision, needs }) => (decision === 'refuse' || needs.length > 0 ? EXIT.attention : EXIT.done),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_RESTORABLE'),
  apply: async (plan, { cluster, journal }) => {
    const { repository } = requireArchive(cluster);
    const point = requireNative(await new RestorePoints(repository).find(plan.point.id));
    await recordOrigin(cluster, repository, point);
    await applyRestorePoint({ cluster, repository, point, plan, journal });
    const restored = plan.logs.map(({ logId, from, end }) => ({ logId, from, end }));
    const losses = lossText(plan);
    return {
      results: { restored },
      text: [
        `${losses.length === 0 ? 'OK' : 'WARN'}: ${plan.cluster.name} has the ${plural(restored.length, 'log')} of ${pointTitle(plan.point)}, ` +
          'restored up to that point. Appends are accepted again.',
        ...losses,
      ].join('\n'),
      next: nextCommand('verify'),
      exit: losses.length === 0 ? EXIT.done : EXIT.attention,
    };
  },
};

/** Formats the plan of a whole-cluster restore for the operator to review. */
function restorePointText(plan: RestorePointPlan, { table }: Output): string {
  const { point, logs, createdLater } = plan;
  const rows = logs.map(({ logId, from, end, bytes, state, laterTo }) => {
    const later = laterTo === undefined ? '' : `GONE: ${end} to ${laterTo}`;
    return [
      logId,
      String(from),
      String(end),
      String(bytes),
      state === 'to restore' ? later : 'already restored',
    ];
  });
  return listOf(
    titleOf(plan, `restore ${point.cluster.name} to ${pointTitle(point)}`),
    `The restore point was created on ${momentText(point.at)}. Entries appended after that are not restored.`,
    table(['log', 'from', 'end', 'bytes', 'later than the point'], rows),
    ...truncateLines(describeLogGaps(logs)),
    createdLater.length > 0 && `GONE: logs created after the point: ${createdLater.join(', ')}`,
    ...leftBehindText(plan),
    ...endingText({ ...plan, actions: [], problems: truncateLines(plan.problems) }),
  ).join('\n');
}

function lossText({ logs }: RestorePointPlan): readonly string[] {
  return truncateLines(
    logs.flatMap(({ logId, unreadable }) =>
      unreadable === undefined
        ? []
        : `Loss: positions ${ranges(unreadable)} of log ${logId} are not restored.`,
    ),
  );
}

function leftBehindText({ leftBehind = [] }: RestorePointPlan): readonly string[] {
  return truncateLines(
    leftBehind.map(
      ({ clusterId, logId, from, to }) =>
        `NOT RESTORED: positions ${from} to ${to} of log ${logId}, which the later cluster ${clusterId} has backed up.`,
    ),
  );
}

export const planRestorePoint = planner(draftRestorePoint, restoreSteps);

/** Selects the point, reads it, and plans its restore. Changes nothing. */
export async function observeAndPlanPoint(
  cluster: Cluster,
  points: RestorePoints,
  { wanted, acceptLoss }: { readonly wanted: string; readonly acceptLoss: ReadonlySet<string> },
): Promise<RestorePointPlan> {
  const { point, leftBehind } = await findPointToRestore(points, wanted, cluster.clusterId);
  const listed = await observePoint(cluster, points.repository, requireNative(point));
  // The read finds the missing objects again, as positions that the operator can give up.
  const observed = { ...listed, leftBehind, logs: listed.logs.map((log) => ({ ...log, problems: [] })) };
  const unread = planRestorePoint(observed);
  if (unread.decision !== 'apply') return unread;
  const unreadable = await findUnreadablePositions(points.repository, observed, cluster.reporter);
  return planRestorePoint({ ...observed, unreadable, acceptLoss });
}
