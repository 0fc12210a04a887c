import { consentFlags, flagsText } from '../../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { DrError, type Effect, refusal } from '../../../core/errors.ts';
import type { LogPlan } from '../../../core/native/reconstruct/rebuild.ts';
import { settleText } from '../../../core/native/reconstruct/text.ts';
import { capital, listed, listOf, logsText } from '../../../core/text.ts';
import { adviseWholeRestore } from './advice.ts';
import type { RebuildPlan } from './schema.ts';

/**
 * Throws, without changing anything, if the plan refuses any log. A log that is left out does not block the
 * others.
 */
export function refuseUnlessApplicable(plan: RebuildPlan): void {
  const refused = plan.logs.filter((log) => log.decision === 'refuse');
  const [first] = refused;
  if (first === undefined) return;
  const contradicted = refused.find((log) => log.verdict === 'contradiction');
  if (contradicted !== undefined) throw contradiction(contradicted);
  const large = refused.find(({ tooLarge }) => tooLarge !== undefined);
  if (large?.tooLarge !== undefined)
    throw refusal('E_CHAIN_TOO_LARGE', { message: large.tooLarge, context: { logId: large.logId } });
  const reasons = first.problems.map(({ message }) => message).join(' ');
  const needs = consentFlags(refused.flatMap((log) => log.needs));
  const others = refused.slice(1).map((log) => log.logId);
  const unsealable = refused.find((log) => log.lastSegment === 'unsealable');
  const holdsUp = plan.logs.some(({ decision }) => decision === 'install');
  const message = listOf(
    `Log ${first.logId} is ${first.verdict}: ${reasons}${settleText(first.wouldSettle)}`,
    others.length > 0 && `${capital(logsText(others))} cannot be rebuilt in the current state either.`,
    holdsUp && 'Fencing the servers for the other logs would lock out its register.',
  ).join(' ');
  const restore = adviseWholeRestore(plan);
  const otherwise = restore
    ? `or run \`${restore}\`, which also restores the entries that this chain lacks`
    : needs.length > 0
      ? `or accept the risk with ${flagsText(needs)}`
      : 'and plan again';
  const settling = new Set(refused.flatMap(({ wouldSettle }) => wouldSettle.flat()));
  const lacking = plan.servers.flatMap(({ id, isUnconfigured }) =>
    isUnconfigured && settling.has(id) ? id : [],
  );
  const remedy =
    lacking.length > 0
      ? `Add ${listed(lacking)} to the configuration, and bring back any other server that can resolve this`
      : 'Bring back the servers that can resolve this';
  throw refusal(unsealable === undefined ? 'E_CONSENT_MISSING' : 'E_UNSEALABLE', {
    message,
    hint: `${remedy}, ${otherwise}.`,
    context: { logs: refused.map((log) => log.logId), needs, wouldSettle: first.wouldSettle },
  });
}

function contradiction(log: LogPlan): DrError {
  const problems = log.problems.filter((problem) => problem.weighs === 'contradiction');
  const isFork = problems.some((problem) => problem.kind === 'fork');
  return refusal(isFork ? 'E_FORK' : 'E_CONTRADICTION', {
    message: `Log ${log.logId}: ${problems.map((problem) => problem.message).join(' ')}`,
    context: { logId: log.logId },
  });
}

export function outOfDate(plan: RebuildPlan, again: RebuildPlan, effect: Effect): DrError {
  return new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `The cluster has changed since plan ${plan.planId.slice(0, 12)} was made: ` +
      `${whatChanged(plan, again)}.`,
    effect,
    context: { planId: plan.planId },
  });
}

function whatChanged(before: RebuildPlan, after: RebuildPlan): string {
  const { number } = before.generation;
  if (after.generation.number !== number) return `another recovery has taken generation ${number}`;
  const changed = before.logs.flatMap((log) => {
    const now = after.logs.find((one) => one.logId === log.logId);
    if (now === undefined) return [`log ${log.logId} is gone`];
    const differences = [
      now.verdict !== log.verdict && `verdict ${log.verdict} → ${now.verdict}`,
      now.decision !== log.decision && `decision ${log.decision} → ${now.decision}`,
      !log.renewed && now.version !== log.version && `version ${log.version} → ${now.version}`,
      now.lastSegment !== log.lastSegment && `last segment ${log.lastSegment} → ${now.lastSegment}`,
      !log.renewed &&
        now.segments.length !== log.segments.length &&
        `segments ${log.segments.length} → ${now.segments.length}`,
    ].filter((one) => one !== false);
    return differences.length > 0 ? [`log ${log.logId}: ${differences.join(', ')}`] : [];
  });
  return changed.length > 0 ? changed.join('; ') : 'details of the evidence differ';
}

/**
 * A plan that needs a decision gives `attention` rather than `refused`, because only a plan was requested. A
 * contradiction gives `refused`, because no flag can override it.
 */
export function exitOfRebuild(plan: RebuildPlan): ExitCode {
  if (plan.logs.some(({ verdict, decision }) => verdict === 'contradiction' && decision !== 'left out'))
    return EXIT.refused;
  if (plan.missingLogs !== undefined) return EXIT.attention;
  if (plan.logs.length === 0 && plan.unlistedLogsMayBeOn !== undefined) return EXIT.attention;
  const open = plan.logs.filter((log) => log.decision !== 'nothing to do');
  const isClear = open.every(
    ({ decision, verdict, loss }) =>
      decision === 'install' && verdict === 'proven' && loss.lost.length + loss.possiblyLost.length === 0,
  );
  return isClear ? EXIT.done : EXIT.attention;
}
