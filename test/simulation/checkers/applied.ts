import type { RebuildPlan } from '../../../src/commands/rebuild-metastore/native/schema.ts';
import type { LogId, LogletId, Position } from '../../../src/core/ids.ts';
import type { LogPlan } from '../../../src/core/native/reconstruct/rebuild.ts';
import { isSame } from '../oracle/generations.ts';
import type { Recovery } from '../recovery.ts';
import type { RunRecord } from '../run.ts';

/** A plan for one log that was applied at least as far as writing its register. */
export interface AppliedLog {
  readonly recovery: Recovery;
  readonly plan: RebuildPlan;
  readonly log: LogPlan;
  /** When the observation after the fence began. */
  readonly at: number;
  /** The plan was proven, and no earlier recovery relied on an accepted risk. */
  readonly clean: boolean;
}

/**
 * Every plan whose chain is or was in a register, in the order of installation. This includes the plans of
 * killed runs.
 */
export function appliedTo(run: RunRecord, logId: LogId): AppliedLog[] {
  const installed = run.recoveries.flatMap((recovery) => {
    const plan = recovery.fencedPlan ?? recovery.plan;
    const log = plan?.logs.find((one) => one.logId === logId);
    if (plan === undefined || log === undefined || log.decision !== 'install') return [];
    const there = run.world.oracle.installed.find(
      ({ chain }) => chain.logId === logId && isSame(chain.generation, plan.generation),
    );
    return there === undefined ? [] : [{ recovery, plan, log, there: there.at }];
  });
  let clean = true;
  return installed
    .sort((a, b) => a.there - b.there)
    .map(({ recovery, plan, log }) => {
      clean &&= log.verdict === 'proven';
      return { recovery, plan, log, at: lookedAt(run, recovery, plan), clean };
    });
}

/** A resumed run reuses the plan of the earlier run, and therefore the time of that run's observation. */
function lookedAt(run: RunRecord, recovery: Recovery, plan: RebuildPlan): number {
  const fenced = run.recoveries.find(
    (one) => one.fencedAt !== undefined && one.plan && isSame(one.plan.generation, plan.generation),
  );
  return recovery.fencedAt ?? (recovery.fencedPlan && fenced?.fencedAt) ?? recovery.plannedAt;
}

/** With any of these problems, the plan cannot tell what followed the last loglet that it found. */
const OPEN_ENDED = new Set([
  'successor may exist',
  'successor undecided',
  'successor named, not found',
  'not sealable',
]);

/** Whether the plan said that the position may be lost. */
export function saidLost(log: LogPlan, position: Position): boolean {
  const within = [...log.loss.lost, ...log.loss.possiblyLost].some(
    ({ from, to }) => position >= from && (to === undefined || position < to),
  );
  if (within || log.sides.some((side) => isOf(side, position))) return true;
  // The other side may branch off at any position.
  if (log.problems.some(({ kind }) => kind === 'fork may be hidden')) return true;
  const last = log.segments.at(-1);
  const isOpen = log.problems.some((problem) => OPEN_ENDED.has(problem.kind));
  return isOpen && last !== undefined && position >= (last.end ?? last.start);
}

/** Whether the entry is on a side of a fork that the plan did not keep. */
export function saidAside(log: LogPlan, entry: { position: Position; logletId?: LogletId }): boolean {
  return log.sides.some((side) => isOf(side, entry.position, entry.logletId));
}

/**
 * Whether the position is on a discarded side. There is no upper bound, because the side may have grown until
 * it was sealed.
 */
function isOf({ kept, loglets }: LogPlan['sides'][number], position: Position, logletId?: LogletId): boolean {
  return (
    kept === false &&
    loglets.some((one) => position >= one.from && (logletId === undefined || one.logletId === logletId))
  );
}

/** A loss that an operator accepted with a command other than a rebuild. The chain itself records it. */
interface RecordedLoss {
  readonly from: Position;
  readonly at: number;
}

/** Each loss recorded in a register, with the time at which it first appeared. */
export function recordedLosses({ world }: RunRecord, logId: LogId): RecordedLoss[] {
  const first = new Map<string, RecordedLoss>();
  for (const { chain, at } of world.oracle.installed) {
    if (chain.logId !== logId) continue;
    for (const { logletId, loss } of chain.segments)
      if (loss !== undefined && !first.has(logletId)) first.set(logletId, { from: loss.from, at });
  }
  return [...first.values()];
}

/** Whether the entry existed before the loss of its position was recorded. */
export function isGivenUp(
  losses: readonly RecordedLoss[],
  entry: { readonly position: Position; readonly at: number },
): boolean {
  return losses.some(({ from, at }) => entry.position >= from && entry.at <= at);
}
