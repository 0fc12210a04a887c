import { consentFlags, flagsText } from '../core/commandLine.ts';
import { grouped } from '../core/compare.ts';
import { missingFlags } from '../core/consent.ts';
import { decodeLogStep, describeBriefly } from '../core/logSteps.ts';
import { capital, inflect, listed, listOf, logsText, plural, truncateLines } from '../core/text.ts';
import type { Decision, Plan, PlanAction } from './plan.ts';

/** The label of each severity, shared by all output. */
export const SEVERITY_WORD = { critical: 'CRITICAL', warning: 'WARN', info: 'INFO' } as const;

/**
 * The assumption that a plan makes when it uses an unsigned repository. Empty if only objects signed by
 * trusted keys are read.
 */
export function unsignedAssumption({ isSigned }: { readonly isSigned: boolean }): string[] {
  return listOf(
    !isSigned &&
      `${UNSIGNED} It is unsigned, so this cannot be checked; \`vlog-dr keys create\` enables signing.`,
  );
}

const UNSIGNED = 'Only authorized writers have written to the repository.';

/** Selects the assumptions that not every plan of this kind makes. `standing` has the first words of the others. */
export function listDoubts(assumptions: readonly string[], standing: readonly string[]): string[] {
  return assumptions
    .filter((one) => ![UNSIGNED, ...standing].some((start) => one.startsWith(start)))
    .map(toAssumed);
}

/** Outside the plan's list of assumptions, the sentence would be read as a fact. */
export function toAssumed(assumption: string): string {
  return `Assumed: ${assumption}`;
}

/** Shows only the first of the problems that differ in nothing but the numbers of a log and its positions. */
export function mergeAlike(problems: readonly string[]): string[] {
  const toPattern = (one: string): string =>
    /\blog \d+\b/i.test(one) ? one.replace(/(?<![\w.:-])\d+(_\d+)?\b/g, '#') : one;
  return [...grouped(problems, toPattern).values()].map(([first = '', ...others]) => {
    const logs = [...new Set(others.flatMap((one) => /\blog (\d+)\b/i.exec(one)?.[1] ?? []))];
    return logs.length === 0 ? first : `${first} The same applies to ${logsText(logs)}.`;
  });
}

/** A verdict holds only under its assumptions, so they are cut only if there is one for each of many logs. */
const MOST_ASSUMPTIONS = 30;

interface PlanEnding extends Pick<Plan, 'planId' | 'actions'> {
  readonly assumptions: readonly string[];
}

export const STEPS_HEADING = 'What will be done:';

/** Lists the plan's actions in order, followed by its assumptions. */
export function actionsText({ actions, assumptions }: PlanEnding): string[] {
  return [
    ...(actions.length === 0 ? [] : ['', STEPS_HEADING]),
    ...actionLines(actions).map((says, index) => `  ${index + 1}. ${says}`),
    ...(assumptions.length === 0 ? [] : ['', 'This plan assumes:']),
    ...truncateLines(
      assumptions.map((one) => `  - ${one}`),
      MOST_ASSUMPTIONS,
    ),
  ];
}

interface DecidedPlan extends PlanEnding, Decision {
  readonly kind?: string;
  readonly cluster: { readonly name: string };
}

export function titleOf(plan: DecidedPlan, what: string): string {
  return `Plan ${plan.planId.slice(0, 12)} for ${plan.cluster.name}: ${what}`;
}

/** The end of a plan's text: why it cannot be applied as it is, and what will be done. */
export function endingText(
  plan: DecidedPlan,
  { hasUnresolved = false, remedy = 'Resolve the problems above' } = {},
): string[] {
  const missing = consentFlags(missingFlags(plan), plan.kind);
  const isRefused = plan.decision === 'refuse' && missing.length > 0;
  const idle = hasUnresolved ? 'This command cannot resolve the problems above.' : 'No action is needed.';
  return listOf(
    ...plan.problems.map((problem) => `ATTENTION: ${problem}`),
    missing.length > 0 && `Requires: ${flagsText(missing)}`,
    ...actionsText(plan),
    ...(plan.decision === 'nothing to do' ? ['', idle] : []),
    ...(isRefused ? ['', `${remedy}, or accept the risk.`] : []),
  );
}

/** Without `--verbose`, a plan shows this many lines of one kind. */
const MOST_ALIKE = 3;

/** Cuts a list of similar lines short. It never replaces a single line by a count. */
export function abridge(lines: readonly string[], isVerbose: boolean): readonly string[] {
  if (isVerbose || lines.length <= MOST_ALIKE) return lines;
  const shown = lines.slice(0, MOST_ALIKE - 1);
  return [...shown, `  … and ${lines.length - shown.length} more (--verbose lists all)`];
}

/** With more logs than this, the output groups them instead of describing each in full. */
export const MOST_IN_FULL = 2;
/** Logs beyond this many groups are only counted, so that the output fits on a screen. */
const MOST_GROUPS = 12;

interface LogStatement {
  readonly logId: string;
  readonly text: string;
}

/** Prints one line for all logs that share the same text: `Logs 1–60: …`. */
export function byLogs(all: readonly LogStatement[], indent = ''): string[] {
  const groups = [...grouped(all, ({ text }) => text)];
  const shown = groups
    .slice(0, MOST_GROUPS)
    .map(([text, own]) => [text, own.map((one) => one.logId)] as const);
  const left = groups.slice(MOST_GROUPS).flatMap(([, logs]) => logs);
  return listOf(
    ...shown.map(([text, logs]) => `${indent}${capital(logsText(logs))}: ${text}`),
    left.length > 0 && `${indent}And ${plural(left.length, 'more log')}: \`--verbose\` shows every one.`,
  );
}

/** The steps as they are displayed. Steps that are the same for many logs are shown once. */
function actionLines(actions: readonly PlanAction[]): string[] {
  const steps = actions
    .map(({ step, says, when }) => ({
      says: when ? `(${when}) ${says}` : says,
      when,
      log: decodeLogStep(step),
    }))
    .filter(
      ({ says, log }, index, all) =>
        says !== all[index - 1]?.says || log?.logId !== all[index - 1]?.log?.logId,
    );
  const briefs = grouped(steps, ({ log }) => log?.logId);
  if (briefs.size <= MOST_IN_FULL)
    return steps.map(({ log, says }) => (briefs.size > 1 && log ? `Log ${log.logId}: ${says}` : says));
  const index = steps.findIndex(({ log }) => log !== undefined);
  const common = (all: typeof steps) => all.flatMap(({ log, says }) => (log === undefined ? says : []));
  const ofLogs = [...briefs].map(([logId, own]) => {
    const texts = own.map(({ log, when }) => listOf(log && describeBriefly(log), when).join(' '));
    return { logId, text: [...new Set(texts)].join('; ') };
  });
  return [...common(steps.slice(0, index)), ...byLogs(ofLogs), ...common(steps.slice(index))];
}

/** `before-upgrade (01KB…)`, or the id alone. */
export function pointTitle({ id, name }: { readonly id: string; readonly name?: string }): string {
  return name === undefined ? id : `${name} (${id})`;
}

/**
 * Describes a long chain. Each run of segments for which `isHidden` holds becomes one line, but both ends are
 * shown.
 */
export function elideSegments<T>(
  segments: readonly T[],
  isHidden: (segment: T) => boolean,
  describe: (segment: T) => string | string[],
  describeRun: (count: number) => string,
): string[] {
  let hidden = 0;
  return segments.flatMap((segment, index) => {
    if (index > 0 && index < segments.length - 1 && isHidden(segment)) {
      hidden += 1;
      return [];
    }
    const run = hidden > 0 ? [describeRun(hidden)] : [];
    hidden = 0;
    return run.concat(describe(segment));
  });
}

/** Adds the target below the title of a plan. */
export function withTarget(text: string, target: string): string {
  const [title, ...rest] = text.split('\n');
  return [title, `Target MetaStore: ${target}`, ...rest].join('\n');
}

/** The way without loss if servers answer, but with a new disk or an older copy of their data. */
export const RETURN_TO_DISKS =
  'if the disks with the missing entries still exist, start their servers with them, and plan again.';

/** Nothing in the repository distinguishes a rehearsal from a real restore, so the operator confirms this statement. */
export function describeReplacement(clusters: readonly string[]): string {
  return (
    `REPLACES: ${inflect(clusters.length, 'cluster')} ${listed(clusters)}. Later restores will use the backups of the restored cluster. ` +
    'For a rehearsal, pass --as-copy.'
  );
}
