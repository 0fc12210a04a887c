import type { LogId, LogletId, Position } from '../../../src/core/ids.ts';
import type { LogPlan, RebuildPlan } from '../../../src/verbs/rebuild-metastore/native/schema.ts';
import { isSame } from '../oracle/generations.ts';
import type { Recovery } from '../recovery.ts';
import type { RunRecord } from '../run.ts';

/** A plan for one log that was carried out, at least as far as its register. */
export interface AppliedLog {
  readonly recovery: Recovery;
  readonly plan: RebuildPlan;
  readonly log: LogPlan;
  /** When the look behind the fence began. */
  readonly at: number;
  /** It was proven, and no recovery before it took a risk that its operator accepted. */
  readonly clean: boolean;
}

/** Every plan whose chain is, or was, in a register, in the order in which they came there. A killed run counts too. */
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

/** A run that was resumed has the plan of the one before it, as things were then. */
function lookedAt(run: RunRecord, recovery: Recovery, plan: RebuildPlan): number {
  const fenced = run.recoveries.find(
    (one) => one.fencedAt !== undefined && one.plan && isSame(one.plan.generation, plan.generation),
  );
  return recovery.fencedAt ?? (recovery.fencedPlan && fenced?.fencedAt) ?? recovery.plannedAt;
}

/** Problems that say: nobody knows what came after the last loglet found. */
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

/** Whether the plan left the side of a fork out that holds the entry. */
export function saidAside(log: LogPlan, entry: { position: Position; logletId?: LogletId }): boolean {
  return log.sides.some((side) => isOf(side, entry.position, entry.logletId));
}

/** It may have grown until it was sealed. */
function isOf({ kept, loglets }: LogPlan['sides'][number], position: Position, logletId?: LogletId): boolean {
  return (
    kept === false &&
    loglets.some((one) => position >= one.from && (logletId === undefined || one.logletId === logletId))
  );
}

/** A loss that an operator accepted with another command than a rebuild: the chain says so itself. */
interface RecordedLoss {
  readonly from: Position;
  readonly at: number;
}

/** Each loss in a register, with the moment in which it came there. */
export function recordedLosses({ world }: RunRecord, logId: LogId): RecordedLoss[] {
  const first = new Map<string, RecordedLoss>();
  for (const { chain, at } of world.oracle.installed) {
    if (chain.logId !== logId) continue;
    for (const { logletId, loss } of chain.segments)
      if (loss !== undefined && !first.has(logletId)) first.set(logletId, { from: loss.from, at });
  }
  return [...first.values()];
}

/** Whether the entry was there before the loss of its position was recorded. */
export function isGivenUp(
  losses: readonly RecordedLoss[],
  entry: { readonly position: Position; readonly at: number },
): boolean {
  return losses.some(({ from, at }) => entry.position >= from && entry.at <= at);
}
