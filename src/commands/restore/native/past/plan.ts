import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { refusal } from '../../../../core/errors.ts';
import { describeLogGaps } from '../../../../core/native/restorePoint.ts';
import { listOf, plural } from '../../../../core/text.ts';
import { ReturningMetaStore } from '../../../../engines/native/restore/returningMetaStore.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import { planner, runProcedure } from '../../../../plans/steps.ts';
import { endingText, titleOf } from '../../../../plans/text.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import type { NativePlanKind } from '../../../shared/planTarget.ts';
import { openPlannedCut } from '../point/apply.ts';
import { cutTitle, doubtText, lossText } from '../point/text.ts';
import { timingText } from '../timing.ts';
import { restoreAsSteps } from './apply.ts';
import type { RestoreAsPlan } from './draft.ts';
import { draftRestoreAs } from './draft.ts';

export const planRestoreAs = planner(draftRestoreAs, restoreAsSteps);

function restoreAsText(plan: RestoreAsPlan): string {
  const { source, logId, point } = plan;
  return listOf(
    titleOf(plan, `restore log ${source.logId} from ${cutTitle(point)}, as log ${logId}`),
    timingText(plan),
    `Log ${logId} gets ${plural(source.end - source.from, 'entry')}, at their old positions ${source.from} to ${source.end}. No existing log is changed.`,
    ...describeLogGaps([source]),
    ...endingText(plan),
  ).join('\n');
}

export const restoreAsKind: NativePlanKind<RestoreAsPlan> = {
  summarize: (plan) => ({
    effects: { logs: listOf(timingText(plan), doubtText(plan), ...lossText({ logs: [plan.source] })) },
  }),
  steps: restoreAsSteps,
  text: restoreAsText,
  exitCode: ({ decision, needs }) => (decision === 'refuse' || needs.length > 0 ? EXIT.attention : EXIT.done),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_RESTORABLE'),
  apply: async (plan, { cluster, journal }) => {
    const { source, logId, point } = plan;
    const { snapshots, archive } = cluster;
    if (snapshots === undefined || archive === undefined)
      throw refusal('E_CONFIG', { message: 'No repository is configured.' });
    const cut = await openPlannedCut(withSharedBatches(archive.repository), point);
    await runProcedure(restoreAsSteps(plan), {
      ...cut,
      cluster: { ...new ReturningMetaStore(cluster).wrap(cluster), snapshots, archive },
      plan,
      journal,
    });
    const losses = listOf(doubtText(plan), ...lossText({ logs: [source] }));
    const { from, end } = source;
    return {
      results: { restored: { logId, from, end } },
      text: listOf(
        `${losses.length === 0 ? 'OK' : 'WARN'}: log ${logId} holds positions ${from} to ${end} of log ${source.logId}, from ${cutTitle(point)}.`,
        timingText(plan),
        ...losses,
      ).join('\n'),
      next: nextCommand('log read', logId),
      exit: losses.length === 0 ? EXIT.done : EXIT.attention,
    };
  },
};
