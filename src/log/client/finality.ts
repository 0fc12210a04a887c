import { largest } from '../../core/compare.ts';
import type { Position } from '../../core/ids.ts';
import { type Chain, endOfSegment, type Segment } from '../../core/native/chain.ts';
import type { CloseRecord } from '../../core/native/logletState.ts';
import { committedLowerBound, tailAnswers } from '../../core/native/tail.ts';
import { containsCommitQuorum, quorumSystem } from '../../core/quorum.ts';
import { storesOf } from '../loglets/kinds.ts';
import type { Copy, Responses } from '../loglets/stores.ts';
import type { LogContext } from './context.ts';

/**
 * Whether these copies show that the loglet is active on a commit quorum, which makes every earlier end
 * final.
 */
export function showsActive(segment: Segment, copies: readonly Copy[]): boolean {
  const active = copies.filter((copy) => copy.state.activatedAt !== undefined).map((copy) => copy.serverId);
  return containsCommitQuorum(quorumSystem(segment.durability, segment.nodeset), new Set(active));
}

/**
 * Whether these copies show that the loglet is unsealed on a commit quorum, in which case it cannot have a
 * successor.
 */
export function showsUnsealed(segment: Segment, copies: readonly Copy[]): boolean {
  const open = copies.filter((copy) => !copy.state.sealed).map((copy) => copy.serverId);
  return containsCommitQuorum(quorumSystem(segment.durability, segment.nodeset), new Set(open));
}

/**
 * Returns the successor that a close record names, unless that successor predates this generation. If the
 * chain lacks an older successor, a recovery left it out after fencing, with the operator's consent. The
 * chain then overrules the close record and is not outdated, so the log must be able to continue.
 */
export function findRecordedSuccessor(
  { generationStart }: Chain,
  copies: readonly Copy[],
): CloseRecord['successor'] | undefined {
  const successors = copies.flatMap(({ state }) => state.close?.successor ?? []);
  return successors.find(({ chainVersion }) => chainVersion >= generationStart);
}

/** Returns P for one loglet (protocol §4): a commit quorum of the responders stored every entry below it. */
export function commitBound(segment: Segment, copies: readonly Copy[]): Position {
  return committedLowerBound(segment, tailAnswers(copies));
}

/**
 * Whether the loglet is active on a commit quorum. Only then are the earlier ends final, because a loglet
 * that is merely installed may still be dropped.
 */
export async function isKnownActive(ctx: LogContext, segment: Segment, seen?: Responses): Promise<boolean> {
  if (ctx.knownActive.has(segment.logletId)) return true;
  const { copies } = seen ?? (await storesOf(segment, ctx.logServers).states());
  if (!showsActive(segment, copies)) return false;
  ctx.knownActive.add(segment.logletId);
  return true;
}

/** Whether the end of a segment is final: a later one was activated on a commit quorum. */
export async function endIsFinal(ctx: LogContext, chain: Chain, segment: Segment): Promise<boolean> {
  if (segment.end === undefined) return false;
  const later = chain.segments.filter((one) => one.index > segment.index).reverse();
  if (later.some((one) => ctx.knownActive.has(one.logletId))) return true;
  for (const one of later) {
    if (await isKnownActive(ctx, one)) return true;
  }
  return false;
}

/**
 * Returns the largest known position below which every position is determined. The result is never below a
 * position that is served to a reader. Without the sequencer, it is a lower bound of the tail.
 *
 * A loglet that was never activated determines nothing, not even the end of its predecessor. A loglet that
 * acknowledged an entry must have been activated, even if too few stores respond to show the activation.
 */
export async function determinedTail(ctx: LogContext, chain: Chain): Promise<Position> {
  for (const segment of [...chain.segments].reverse()) {
    const answers = await storesOf(segment, ctx.logServers).states();
    const acknowledged = answers.copies
      .map(({ state }) => state.knownCommitted)
      .reduce(largest, segment.start);
    if (acknowledged === segment.start && !(await isKnownActive(ctx, segment, answers))) continue;
    const bound = largest(commitBound(segment, answers.copies), acknowledged);
    const end = endOfSegment(segment);
    return end !== undefined && bound > end ? end : bound;
  }
  return chain.trimPoint;
}
