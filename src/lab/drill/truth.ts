import type { AnyPlan } from '../../commands/shared/savedPlans.ts';
import { type Span, spanAt, union } from '../../core/archive.ts';
import { hasConsent } from '../../core/consent.ts';
import { assertNever } from '../../core/errors.ts';
import { isWithin, type Verdict } from '../../core/evidence.ts';
import type { Interval, LogId, Position } from '../../core/ids.ts';
import { inflect, listOf, plural } from '../../core/text.ts';
import type { DrillResult } from './result.ts';

/** Ordered from worst to best. The verdict of a drill is that of its worst plan. */
const WORST_FIRST = ['contradiction', 'unproven', 'proven'] as const;

export function worst(verdicts: readonly Verdict[]): Verdict {
  return WORST_FIRST.find((verdict) => verdicts.includes(verdict)) ?? 'proven';
}

/** Returns the verdict that an applied plan claimed. It is `proven` if no risk had to be accepted. */
export function toVerdict(plan: AnyPlan): Verdict {
  switch (plan.kind) {
    case 'rebuild-metastore':
      return worst(plan.logs.map((log) => log.verdict));
    case 'force-new-cluster':
      return toVerdict(plan.rebuild);
    case 'several-logs':
      return worst(plan.logs.map(toVerdict));
    case 'rebuild-registers':
    case 'restore-cluster':
      return plan.verdict;
    case 'seal':
    case 'restore':
    case 'retire':
    case 'end-log':
      return hasConsent(plan.given, 'accept-loss') ? 'unproven' : 'proven';
    case 'restore-registers':
    case 'reconfigure':
    case 'fence':
    case 'admit':
    case 'dismiss':
    case 'repair':
    case 'empty-nodes':
    case 'restate-repair':
    case 'restore-state':
    case 'restore-as':
    case 'restore-point':
    case 'promote-standby':
    case 'abandon-promotion':
      return 'proven';
    default:
      return assertNever(plan);
  }
}

/**
 * Returns the ranges of this log in which, according to the plan, acknowledged entries are or may be lost.
 */
export function statedLoss(plan: AnyPlan, logId: LogId): Interval[] {
  switch (plan.kind) {
    case 'rebuild-metastore':
      return plan.logs
        .filter((log) => log.logId === logId)
        .flatMap(({ loss }) => [...loss.lost, ...loss.possiblyLost]);
    case 'force-new-cluster':
      return statedLoss(plan.rebuild, logId);
    case 'several-logs':
      return plan.logs.flatMap((part) => statedLoss(part, logId));
    case 'seal':
      return plan.logId === logId && toVerdict(plan) === 'unproven' ? [{ from: plan.committed }] : [];
    case 'retire':
      return plan.logs.filter((log) => log.logId === logId).flatMap((log) => log.onlyHere);
    case 'restore':
      return plan.logId === logId
        ? plan.segments.flatMap(({ left, place, end }) => [
            ...left,
            ...(place === 'last' ? [{ from: end }] : []),
          ])
        : [];
    case 'rebuild-registers':
      return plan.logs.filter((log) => log.logId === logId).flatMap(({ loss }) => [...loss.lost]);
    case 'restore-registers':
    case 'restore-cluster':
    case 'restore-point':
    case 'promote-standby':
      return plan.logs.filter((log) => log.logId === logId).map(({ end }) => ({ from: end }));
    case 'restore-as':
    case 'end-log':
    case 'reconfigure':
    case 'fence':
    case 'admit':
    case 'dismiss':
    case 'repair':
    case 'empty-nodes':
    case 'restate-repair':
    case 'restore-state':
    case 'abandon-promotion':
      return [];
    default:
      return assertNever(plan);
  }
}

/** Merges adjacent positions into ranges. */
export function toRanges(positions: readonly Position[]): Span[] {
  return union(positions.map(spanAt));
}

/** Returns the longest interval without an acknowledgement that overlaps [from, to]. */
export function longestSilence(
  ackedAt: readonly number[],
  { from, to }: { readonly from: number; readonly to: number },
): number {
  const times = [...[...ackedAt].sort((a, b) => a - b), to];
  let longest = 0;
  times.forEach((time, index) => {
    const before = times[index - 1] ?? time;
    if (time > from) longest = Math.max(longest, Math.min(time, to) - before);
  });
  return longest;
}

/**
 * A partial result. A drill adds each part as soon as it is known, so a drill that ends early still reports
 * what it learned.
 */
export type Told = Partial<Omit<DrillResult, 'steps'>>;

/** The correct outcome, which the scenario knows because it caused the disaster. */
export interface Expected {
  readonly verdict: Verdict;
  /** `as stated` allows entries to be lost, but only those that the plans listed before they were applied. */
  readonly loss: 'none' | 'as stated';
}

export const PROVEN: Expected = { verdict: 'proven', loss: 'none' };

/** What the recovery claimed, and what it should have claimed. */
export interface Claims {
  readonly expect: Expected;
  readonly verdict: Verdict;
  readonly ended: string;
  /** The ranges in which, according to the plans, acknowledged entries are or may be lost. */
  readonly stated: readonly Interval[];
  readonly disasterAt: number;
}

/** What was acknowledged to the clients, and how much of it survived. */
export interface Oracle {
  readonly logs: readonly LogId[];
  readonly ackedAt: readonly number[];
  /** The number of appends whose outcome the client never learned. */
  readonly unknown: number;
  judge(words: Claims): Told;
}

/** Describes each incorrect claim in a full sentence. These checks apply to every kind of client. */
export function findWrongClaims(
  { expect, verdict, ended }: Claims,
  { lost, what }: { readonly lost: number; readonly what: string },
): string[] {
  return listOf(
    ended !== 'done' && `The playbook ended as "${ended}", not as "done".`,
    verdict !== expect.verdict && `The verdict was ${verdict}, but should have been ${expect.verdict}.`,
    expect.loss === 'none' &&
      lost > 0 &&
      `${lost} acknowledged ${what} are gone, although this scenario allows no loss.`,
  );
}

/** The result of reading the acknowledged entries back, in the order of their acknowledgement. */
export interface ReadBack {
  readonly lost: readonly Position[];
  readonly acked: readonly { readonly position: Position; readonly at: number }[];
}

/** Compares the recovery's claims with the entries that were read back. This function is pure. */
export function judge(words: Claims, { lost, acked }: ReadBack): Told {
  const { stated, disasterAt } = words;
  const unstated = lost.filter((position) => !isWithin(stated, position));
  const gone = new Set(lost);
  const oldest = acked.find(({ position }) => gone.has(position))?.at ?? disasterAt;
  const problems = listOf(
    ...findWrongClaims(words, { lost: lost.length, what: 'entries' }),
    unstated.length > 0 &&
      `${plural(unstated.length, 'acknowledged entry')} ${inflect(unstated.length, 'is', 'are')} gone although no plan reported the loss, ` +
        `the first at ${unstated[0]}.`,
  );
  return {
    problems,
    ok: problems.length === 0,
    ackedEntries: acked.length,
    rpoEntries: lost.length,
    lostEntries: lost.length,
    lost: toRanges(lost),
    rpoSeconds: Math.max(0, Math.round((disasterAt - oldest) / 100) / 10),
  };
}
