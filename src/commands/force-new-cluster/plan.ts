import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { listOf } from '../../core/text.ts';
import { adviseKeepingData } from '../../engines/metastore/newCluster/advice.ts';
import { leavesWork } from '../../engines/metastore/newCluster/plan.ts';
import { listUrgentTasks } from '../../engines/metastore/newCluster/problems.ts';
import { listTasks } from '../../engines/metastore/newCluster/tasks.ts';
import { type ApplyResult, nextByDecision, refuseByDecision } from '../../plans/flow.ts';
import { planner, runProcedure } from '../../plans/steps.ts';
import {
  adviseBringingBack,
  exitOfRebuild,
  judgeService,
  planRebuild,
  refuseUnlessApplicable,
  requirementsWithRebuild,
} from '../rebuild-metastore/index.ts';
import type { NativePlanKind } from '../shared/planTarget.ts';
import { forceNewClusterSteps } from './apply.ts';
import { draftForceNewCluster, type ForceNewClusterInput } from './draft.ts';
import type { ForceNewClusterPlan } from './schema.ts';
import { summarizeNewCluster } from './summary.ts';
import { forcedText, forceNewClusterText } from './text.ts';

export const planForceNewCluster = planner(
  (input: ForceNewClusterInput) => draftForceNewCluster(input, planRebuild),
  forceNewClusterSteps,
);

export const forceNewClusterKind: NativePlanKind<ForceNewClusterPlan> = {
  summarize: summarizeNewCluster,
  steps: forceNewClusterSteps,
  text: (plan, { isVerbose }) => forceNewClusterText(plan, isVerbose),
  hidesEvidence: true,
  requirements: requirementsWithRebuild,
  // `needs` also has the consents of the logs that are left out, which must wait for their servers.
  next: (plan, typed) => nextByDecision({ ...plan, needs: requirementsWithRebuild(plan).consents }, typed),
  wayWithoutLoss: (plan, typed) =>
    adviseKeepingData(plan, plan.given, typed.command) ?? adviseBringingBack(plan.rebuild, typed),
  exitCode: chooseExit,
  refuseUnlessApplicable: (plan) => {
    refuseUnlessApplicable(plan.rebuild);
    refuseByDecision(plan);
  },
  apply: async (plan, { cluster, journal, extra, metaStoreAdmin }): Promise<ApplyResult> => {
    const admin = await metaStoreAdmin();
    const input = { cluster, journal, extra, admin, plan, made: plan, reporter: cluster.reporter };
    const forced = await runProcedure(forceNewClusterSteps(plan), input);
    const { logs: results, members: health, moved, durationMs } = forced;
    const isWhole = results.every((log) => log.verdict === 'proven' && log.writable);
    const copies = await admin.describeCopies();
    return {
      results: { results, health, moved, durationMs },
      ...judgeService(plan.rebuild, results),
      text: listOf(forcedText(plan, forced), copies).join('\n'),
      briefText: isWhole ? listOf(forcedText(plan, forced, true), copies).join('\n') : undefined,
      tasks: listTasks(plan),
      restartFaults: listUrgentTasks(plan),
      next: '`vlog-dr verify`, and `vlog-dr fence` when unreachable LogServers return.',
      exit: isWhole && !leavesWork(plan) ? EXIT.done : EXIT.attention,
    };
  },
};

/**
 * A returned old member or an unproven log gives `attention` rather than a refusal, because only a plan was
 * requested.
 */
function chooseExit(plan: ForceNewClusterPlan): ExitCode {
  const isClear = plan.problems.length === 0 && exitOfRebuild(plan.rebuild) === EXIT.done;
  return isClear ? EXIT.done : EXIT.attention;
}
