import { ascending, largest, least, smallest } from '../../compare.ts';
import type { Interval, Position } from '../../ids.ts';
import type { AcceptedLoss } from '../chain.ts';
import { endAfterLoss } from '../tail.ts';
import type { BeyondEnd } from './beyondEnd.ts';
import type { Branching } from './branch.ts';
import { respondersSeal } from './candidates.ts';
import type { EndOfChain } from './end.ts';
import type { HiddenSibling } from './hiddenSiblings.ts';
import { highestCommitted, highestTail, type LogletInfo } from './logletInfo.ts';
import { isPermanent, joined, type MissingInterval, type SegmentVerdict } from './segments.ts';
import type { TrimFinding } from './trim.ts';

export interface Loss {
  /** Positions that no server holds, and that no returning server could supply. */
  readonly lost: readonly Interval[];
  /**
   * Positions that no responder holds, or that lie beyond a contradicted end. An interval is open-ended if no
   * responder knows its end.
   */
  readonly possiblyLost: readonly Interval[];
  /**
   * Positions that are stored and may have been acknowledged. They are kept, and repair completes their
   * copies.
   */
  readonly unknownOutcomeResolved: readonly Interval[];
  readonly safe: readonly Interval[];
}

interface LossInput {
  readonly segments: readonly SegmentVerdict[];
  readonly end: EndOfChain | undefined;
  readonly trim: TrimFinding;
  readonly forks: Branching['forks'];
  readonly hiddenSibling?: HiddenSibling | undefined;
  readonly beyondEnd: BeyondEnd;
}

/** Classifies the positions from the trim point on. Every acknowledged position is in one of the lists. */
export function computeLoss(input: LossInput): Loss {
  const { segments, end } = input;
  const missing = segments.flatMap((segment) => segment.missing);
  const lost: Interval[] = missing.filter(isLost).map(({ from, to }) => ({ from, to }));
  const possiblyLost: Interval[] = missing
    .filter((gap) => !isLost(gap))
    .map(({ from, to }) => ({ from, to }));
  const last = end?.last;
  const doubt = firstDoubt(input);
  if (doubt !== undefined) possiblyLost.push({ from: doubt });
  const [first] = segments;
  const { claimed } = input.trim;
  if (first !== undefined && first.start > claimed) possiblyLost.push({ from: claimed, to: first.start });
  if (last?.state === 'sealed' && last.contradiction) {
    const { from, to, lackedBy } = last.contradiction;
    // If other servers hold these entries, they are lost only if the log ends here.
    (lackedBy.length > 0 ? possiblyLost : lost).push({ from, to });
  }
  return {
    lost: joined(lost),
    possiblyLost: joined(possiblyLost),
    unknownOutcomeResolved: end === undefined ? [] : unknownOutcome(end),
    safe: safeParts(input, doubt),
  };
}

/**
 * Entries are stored up to the tail T. They are known to be acknowledged up to the committed bound P, or up
 * to a store's `knownCommitted` if that is higher. The outcome of the entries in between is unknown.
 */
function unknownOutcome({ tip, last }: EndOfChain): Interval[] {
  if (last.state !== 'sealed') return [];
  const from = highestCommitted(tip.copies, last.committed);
  return from < last.tail ? [{ from, to: last.tail }] : [];
}

function isLost(gap: MissingInterval): boolean {
  return gap.whole || isPermanent(gap);
}

/**
 * Returns the first position from which a loglet outside this chain may hold acknowledged entries. Such a
 * loglet is either unseen or on the other side of a fork.
 */
function firstDoubt({ end, trim, forks, hiddenSibling, beyondEnd }: LossInput): Position | undefined {
  if (end === undefined) return trim.trimPoint;
  const { tip, last, proof } = end;
  const doubts = forks.flat().map((info) => info.start);
  if (hiddenSibling !== undefined) doubts.push(largest(hiddenSibling.of.start, trim.trimPoint));
  if (beyondEnd.firstMissing !== undefined) doubts.push(beyondEnd.firstMissing);
  if (last.state === 'unsealable') doubts.push(last.tailAcceptingLoss);
  // The responders can commit but may not know every entry, because the commit quorums of this policy need
  // not intersect.
  if (last.state === 'active' && !respondersSeal(tip)) doubts.push(highestTail(tip.copies, tip.start));
  if (proof.kind === 'none') {
    doubts.push(...proof.undecided.map((candidate) => candidate.start));
    doubts.push(...proof.beyond.map(({ candidate }) => candidate.start));
    // An unseen successor may start below the tail that the survivors show, but not below the position
    // known to be committed.
    if (proof.nonWitnesses.length > 0) doubts.push(highestCommitted(tip.copies, tip.start));
  }
  return doubts.length === 0 ? undefined : doubts.reduce(smallest);
}

/**
 * Returns the positions that can still be read, from the trim point to the end of the chain or to the first
 * doubt.
 */
function safeParts({ segments, trim: { trimPoint } }: LossInput, doubt: Position | undefined): Interval[] {
  const safe: Interval[] = [];
  for (const segment of segments) {
    let from = largest(segment.start, trimPoint);
    const end = least(segment.end, doubt);
    const gaps = [...segment.missing, ...segment.trimmed].sort((a, b) => ascending(a.from, b.from));
    for (const gap of gaps) {
      const to = least(gap.from, doubt) ?? gap.from;
      if (to > from) safe.push({ from, to });
      from = largest(from, gap.to);
    }
    if (end === undefined) safe.push({ from });
    else if (end > from) safe.push({ from, to: end });
  }
  return joined(safe);
}

/**
 * Returns the position at which the log continues after an accepted loss. It is never below a reported trim
 * point: trimmed positions were once acknowledged, and new entries appended there would count as trimmed at
 * once. Nor is it below the entries in the repository.
 */
export function lossFrom(
  { last }: EndOfChain,
  claimed: Position,
  { continueAt }: BeyondEnd,
): Position | undefined {
  if (continueAt !== undefined) return endAfterLoss(continueAt, claimed);
  if (last.state === 'unsealable') return endAfterLoss(last.tailAcceptingLoss, claimed);
  return last.state === 'sealed' && last.tail < claimed ? claimed : undefined;
}

/**
 * Finds the loss that an operator accepted when the loglet was ended. If no chain has survived, a close
 * record still shows it, although not which servers were cut off. The rebuilt chain needs the record, because
 * such a server may return with entries beyond the end.
 */
export function findAcceptedLoss(
  { segment, copies }: LogletInfo,
  end: Position | undefined,
): AcceptedLoss | undefined {
  if (segment?.loss !== undefined || end === undefined) return segment?.loss;
  const isRecorded = copies.some(({ state: { close } }) => close?.lossAccepted && close.end === end);
  return isRecorded ? { from: end, fencedOutside: [], reason: 'loss accepted by the operator' } : undefined;
}
