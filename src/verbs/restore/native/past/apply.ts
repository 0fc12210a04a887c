import { findSegment } from '../../../../core/chain.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { refusal } from '../../../../core/errors.ts';
import { describeLogGaps } from '../../../../core/restorePoint.ts';
import { listOf, plural } from '../../../../core/text.ts';
import type { BackedUpCluster } from '../../../../engines/native/cluster.ts';
import { requireRegister } from '../../../../engines/native/cluster.ts';
import type { OpenCut } from '../../../../engines/native/load/cuts.ts';
import { dropLeftovers } from '../../../../engines/native/load/earlierRestore.ts';
import { proveMayRestore } from '../../../../engines/native/load/placeRestored.ts';
import { withoutPositions } from '../../../../engines/native/load/pointDamage.ts';
import { refillLogs } from '../../../../engines/native/load/refillLog.ts';
import { probeServers } from '../../../../log/client/reconfigure/provision.ts';
import { recordLog } from '../../../../log/client/recordLog.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import type { Draft } from '../../../../plans/plan.ts';
import type { Procedure } from '../../../../plans/steps.ts';
import { checkStep, planner, runProcedure } from '../../../../plans/steps.ts';
import { endingText, titleOf } from '../../../../plans/text.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import type { Steps } from '../../../../runs/step.ts';
import type { Applying, NativePlanKind } from '../../../planTarget.ts';
import { openPlannedCut } from '../point/apply.ts';
import { cutTitle, lossText } from '../point/text.ts';
import { timingText } from '../timing.ts';
import { findNameProblems } from './observe.ts';
import type { RestoreAsPlan } from './plan.ts';
import { draftRestoreAs } from './plan.ts';

interface PastApply extends Applying<RestoreAsPlan>, OpenCut {
  readonly cluster: BackedUpCluster;
}

function restoreAsSteps({ source, logId }: Draft<RestoreAsPlan>): Procedure<PastApply, void> {
  const refill = ({ cluster, repository, point }: PastApply, goal: 'copy' | 'open'): Promise<void> => {
    const logs = point.logs
      .filter((log) => log.logId === source.logId)
      .map((log) => withoutPositions(log, source.unreadable ?? []));
    const request = { cluster, repository, point: { ...point, logs }, goal, as: logId };
    return refillLogs(request, [source.logId], (id, run) => run(id));
  };
  const steps: Steps<PastApply> = [
    checkStep(async ({ cluster }: PastApply) => {
      await proveMayRestore(cluster, logId);
      const [problem] = source.state === 'to restore' ? await findNameProblems(cluster, logId) : [];
      if (problem !== undefined) throw refusal('E_PLAN_OUT_OF_DATE', { message: problem });
    }),
    {
      name: 'copy the entries',
      describe: `Write the entries ${source.from} to ${source.end} of log ${source.logId} (${source.bytes} bytes) to the servers, as log ${logId}.`,
      run: (input) => refill(input, 'copy'),
    },
    {
      name: 'open the log',
      describe: `Make log ${logId} readable, and let it accept appends from ${source.end} on.`,
      run: async (input) => {
        await refill(input, 'open');
        const { cluster } = input;
        const chain = await requireRegister(cluster, logId);
        await recordLog(
          cluster.logServers,
          logId,
          (await probeServers(cluster, cluster.clusterId)).candidates,
        );
        // The register is taken now, so an earlier attempt with another moment can never be installed.
        await dropLeftovers(cluster, ({ logletId }) => findSegment(chain, logletId) === undefined, logId);
      },
    },
  ];
  return { steps, result: () => undefined };
}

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

export const planRestoreAs = planner(draftRestoreAs, restoreAsSteps);

export const restoreAsKind: NativePlanKind<RestoreAsPlan> = {
  recap: (plan) => listOf(timingText(plan), ...lossText({ logs: [plan.source] })),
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
      cluster: { ...cluster, snapshots, archive },
      plan,
      journal,
    });
    const losses = lossText({ logs: [source] });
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
