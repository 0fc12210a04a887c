import { nextCommand, shellText } from '../../../core/commandLine.ts';
import { grouped, sumBy } from '../../../core/compare.ts';
import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { inflect, logsText, names, plural, truncateLines } from '../../../core/text.ts';
import { refuseByDecision } from '../../../plans/flow.ts';
import { planner } from '../../../plans/steps.ts';
import { endingText, titleOf } from '../../../plans/text.ts';
import type { NativePlanKind } from '../../shared/planTarget.ts';
import { applyRepair, repairSteps } from './apply.ts';
import { draftRepair, type RepairPlan, type RepairResult } from './draft.ts';

export const planRepair = planner(draftRepair, repairSteps);

/** Formats a repair plan for the operator to review. */
export function repairText(plan: RepairPlan): string {
  const segments = sumBy(plan.logs, (log) => log.segments.length) + (plan.toEnd?.length ?? 0);
  const otherwise = plan.discarded ? 'delete discarded copies' : 'no segment can be repaired';
  return [
    titleOf(plan, segments === 0 ? otherwise : `repair ${plural(segments, 'segment')}`),
    ...leftText(plan.left),
    ...silentText(plan),
    ...endingText(plan, { hasUnresolved: plan.problems.length + plan.left.length > 0 }),
  ].join('\n');
}

/** An unreachable server may return with its data, so it is replaced only if the operator asks for that. */
function silentText({ left, replace }: RepairPlan): string[] {
  const silent = [
    ...new Set(left.filter((one) => one.because === 'it does not answer').map((one) => one.server)),
  ];
  if (silent.every((id) => replace.includes(id))) return [];
  return [
    `  If ${names(silent)} ${inflect(silent.length, 'does', 'do')} not return soon, ` +
      `run \`vlog-dr repair --replace ${shellText([silent.join(',')])}\` to recreate the copies that ` +
      `${inflect(silent.length, 'it', 'they')} held on other servers.`,
  ];
}

function repairedText(result: RepairResult): string {
  const { added, healed, failed, left } = result;
  return [
    `${failed.length === 0 ? 'OK' : 'WARN'}: ${plural(added, 'entry')} added, ${plural(healed, 'damaged entry')} replaced.`,
    ...truncateLines(failed.map(({ step, message }) => `  WARN ${step}: ${message}`)),
    ...leftText(left),
  ].join('\n');
}

/** Prints one line per server and reason, because a server may lack hundreds of segments. */
function leftText(left: RepairPlan['left']): string[] {
  const groups = grouped(left, ({ server, because }) => `${server}\n${because}`);
  return [...groups.values()].map((group) => {
    const [first] = group;
    const logs = group.map(({ logId }) => logId);
    if (new Set(logs).size > 1)
      return (
        `  WARN ${first?.server} has no complete copies of segments of ${logsText(logs)}: ` +
        `${first?.because}.`
      );
    const indices = group.slice(0, 6).map((one) => String(one.index));
    const shown = group.length > indices.length ? `${names(indices)}, …` : names(indices);
    const copies = group.length === 1 ? 'copy of segment' : 'copies of segments';
    return (
      `  WARN ${first?.server} has no complete ${copies} ${shown} of log ${first?.logId}: ` +
      `${first?.because}.`
    );
  });
}

export const repairKind: NativePlanKind<RepairPlan> = {
  steps: repairSteps,
  text: repairText,
  exitCode: chooseExit,
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_CONTRADICTION'),
  apply: async (plan, { cluster, journal }) => {
    const result = await applyRepair({ cluster, plan, journal });
    const isWhole = result.failed.length === 0 && result.left.length === 0 && !result.again;
    return {
      results: { result },
      text: repairedText(result),
      next: result.again ? '`vlog-dr repair`: there is more to do.' : nextCommand('verify'),
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};

/** Anything that cannot be repaired now needs attention, even if the rest can be repaired. */
function chooseExit(plan: RepairPlan): ExitCode {
  return plan.problems.length + plan.left.length > 0 ? EXIT.attention : EXIT.done;
}
