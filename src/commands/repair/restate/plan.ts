import { nextCommand } from '../../../core/commandLine.ts';
import { missingFlags } from '../../../core/consent.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import { formatReplication } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { nextByDecision, refuseByDecision } from '../../../plans/flow.ts';
import { planner, runProcedure } from '../../../plans/steps.ts';
import { endingText, titleOf } from '../../../plans/text.ts';
import type { RestatePlanKind } from '../../shared/planTarget.ts';
import { type Repaired, repairSteps } from './apply.ts';
import { draftCopies, type RestateRepairPlan } from './draft.ts';

export const planCopies = planner(draftCopies, repairSteps);

function describeResult(plan: RestateRepairPlan, { copies, unresolved }: Repaired): string {
  const { remove = [], rejoin = [], readmit = [], restart = [], resetPartitions = [] } = plan;
  const started = [...readmit, ...restart, ...resetPartitions, ...rejoin].map(({ name }) => name);
  const removed = remove.map(({ name }) => name).filter((name) => !started.includes(name));
  const short = copies.filter(({ isWhole }) => !isWhole);
  return listOf(
    started.length > 0 && `Started and joined: ${started.join(', ')}.`,
    removed.length > 0 &&
      `Removed from the cluster: ${removed.join(', ')}. A node can join under such a name only ` +
        'with an empty directory. If none will, delete it from the configuration.',
    plan.skipsCopies &&
      plan.replace.length > 0 &&
      'Too few nodes are left for the copies. Start more nodes, and run `vlog-dr repair` again.',
    !plan.skipsCopies &&
      `${copies.length - short.length} of ${copies.length} partitions and their logs ` +
        `have ${formatReplication(plan.replication)}.`,
    ...short.map(({ partition, problems }) => `  WARN partition ${partition}: ${problems.join(' ')}`),
    plan.shortLoglets && unresolved.length === 0 && 'Every record has its copies.',
    ...unresolved.map((problem) => `WARN: ${problem}`),
  ).join('\n');
}

export const restateRepairKind: RestatePlanKind<RestateRepairPlan> = {
  steps: repairSteps,
  text: (plan) => {
    const goal = plan.skipsCopies
      ? `changes to nodes${plan.shortLoglets ? ' or their records' : ''}`
      : `${formatReplication(plan.replication)} for every log and partition`;
    return [titleOf(plan, goal), ...endingText(plan, { hasUnresolved: plan.problems.length > 0 })].join('\n');
  },
  next: (plan, typed) =>
    plan.decision === 'refuse' && missingFlags(plan).length === 0
      ? `resolve this problem, and plan again. ${plan.problems[0]}`
      : nextByDecision(plan, typed),
  exitCode: ({ decision, problems }) =>
    decision !== 'apply' && problems.length > 0 ? EXIT.attention : EXIT.done,
  refuseUnlessApplicable: (plan) => {
    if (plan.decision !== 'refuse') return;
    if (missingFlags(plan).length > 0) refuseByDecision(plan);
    const message = plan.problems.join(' ');
    throw refusal('E_STILL_NEEDED', { message, hint: 'Resolve the problems above, and plan again.' });
  },
  apply: async (plan, parts) => {
    const { reporter } = parts.connection;
    const { copies, unresolved } = await runProcedure(repairSteps(plan), { ...parts, plan, reporter });
    const isShort =
      unresolved.length > 0 ||
      copies.some(({ isWhole }) => !isWhole) ||
      (plan.skipsCopies === true && plan.replace.length > 0);
    const usual = isShort || plan.skipsCopies ? 'assess' : 'backup';
    const wasShort = (plan.shortLoglets?.copy.length ?? 0) + (plan.shortLoglets?.trim.length ?? 0) > 0;
    return {
      results: { copies, unresolved },
      text: describeResult(plan, { copies, unresolved }),
      next: nextCommand(wasShort && !isShort ? 'verify' : usual),
      exit: isShort ? EXIT.attention : EXIT.done,
    };
  },
};
