import type { Output } from '../../../../cli/app.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { encodeLogStep } from '../../../../core/logSteps.ts';
import { describeLogGaps } from '../../../../core/restorePoint.ts';
import { listOf, momentText, plural, truncateLines } from '../../../../core/text.ts';
import { requireNative } from '../../../../engines/native/backup/points.ts';
import { requireArchive } from '../../../../engines/native/cluster.ts';
import { recordOrigin } from '../../../../engines/native/load/choosePoint.ts';
import { type RefillLog, refillLogs } from '../../../../engines/native/load/refillLog.ts';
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
  const run = (input: PointApply): Promise<void> =>
    refillLogs(input, steps, (step, refill) => runSteps([step], { ...input, refill }));
  return { steps: [{ inner: steps, run }], result: () => undefined };
}

export const applyRestorePoint = applier(restoreSteps);

export const restorePointKind: NativePlanKind<RestorePointPlan> = {
  recap: (plan) => [recapRollback(plan.point.at), ...leftBehindText(plan)],
  steps: restoreSteps,
  text: restorePointText,
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_RESTORABLE'),
  apply: async (plan, { cluster, journal }) => {
    const { repository } = requireArchive(cluster);
    const point = requireNative(await new RestorePoints(repository).find(plan.point.id));
    await recordOrigin(cluster, repository, point);
    await applyRestorePoint({ cluster, repository, point, plan, journal });
    const restored = plan.logs.map(({ logId, from, end }) => ({ logId, from, end }));
    return {
      results: { restored },
      text:
        `OK: ${plan.cluster.name} has the ${plural(restored.length, 'log')} of ${pointTitle(plan.point)}, ` +
        'restored up to that point. Appends are accepted again.',
      next: nextCommand('verify'),
      exit: EXIT.done,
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

function leftBehindText({ leftBehind = [] }: RestorePointPlan): readonly string[] {
  return truncateLines(
    leftBehind.map(
      ({ clusterId, logId, from, to }) =>
        `NOT RESTORED: positions ${from} to ${to} of log ${logId}, which the later cluster ${clusterId} has backed up.`,
    ),
  );
}

export const planRestorePoint = planner(draftRestorePoint, restoreSteps);
