import type { Copy } from '../../evidence.ts';
import type { Position } from '../../ids.ts';
import { compareGenerations } from '../generation.ts';
import type { LogletState } from '../logletState.ts';
import { type Holding, heldBeyond } from './holdings.ts';
import type { LogletInfo } from './logletInfo.ts';
import type { TrimFinding } from './trim.ts';

/**
 * A later recovery or an accepted loss fixed this boundary, and reported the cost. That decision is final.
 */
export function isDecidedLater(info: LogletInfo, next: LogletInfo | undefined): boolean {
  if (info.segment?.loss !== undefined) return true;
  const [own, later] = [info.descriptor?.generation, next?.descriptor?.generation];
  return own !== undefined && later !== undefined && compareGenerations(later, own) > 0;
}

/** Lists the copies that know of acknowledged entries beyond the end of their segment. */
export function findOverruns(info: LogletInfo, end: Position, next: LogletInfo | undefined): Copy[] {
  // An operator has already accepted this loss, knowing that such a store may return.
  if (info.copies.some(({ state: { close } }) => close?.lossAccepted && close.end === end)) return [];
  return info.copies.filter(({ state }) => state.knownCommitted > end && !isOfOtherSide(state, next));
}

/** A trim deletes both records of an accepted loss: the segment in the chain, and the closed copies. */
export function isTrimmedUpTo(next: LogletInfo | undefined, trim: TrimFinding): next is LogletInfo {
  return next !== undefined && trim.confirmed > 0n && next.start <= trim.confirmed;
}

/**
 * Lists the entries that stores hold beyond the ends of trimmed segments. The log has reused their positions.
 */
export function findTrimmedOverruns(path: readonly LogletInfo[], trim: TrimFinding): Holding[] {
  return path.flatMap((info, index) => {
    const next = path[index + 1];
    if (!isTrimmedUpTo(next, trim) || isDecidedLater(info, next)) return [];
    return findOverruns(info, next.start, next).length > 0 ? (heldBeyond(info, next.start) ?? []) : [];
  });
}

/**
 * Reports whether the other side of a fork closed this copy at its own boundary, and raised `knownCommitted`
 * to it. The boundaries of both sides lie above everything that was acknowledged before the fork.
 */
function isOfOtherSide({ close, knownCommitted }: LogletState, next: LogletInfo | undefined): boolean {
  return next !== undefined && close?.successor.logletId !== next.logletId && close?.end === knownCommitted;
}
