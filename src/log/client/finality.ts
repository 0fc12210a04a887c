import { type Chain, endOfSegment, type Segment } from '../../core/chain.ts';
import { largest } from '../../core/compare.ts';
import type { Position } from '../../core/ids.ts';
import { containsCommitQuorum, quorumSystem } from '../../core/quorum.ts';
import { committedLowerBound, tailAnswer } from '../../core/tail.ts';
import type { LogContext } from './context.ts';
import type { Copy, Responses } from './loglets/loglet.ts';
import { openLoglet } from './loglets/loglets.ts';

/** Whether these copies show the loglet active on a commit quorum: then every earlier end is final. */
export function showsActive(segment: Segment, copies: readonly Copy[]): boolean {
  const active = copies.filter((copy) => copy.state.activatedAt !== undefined).map((copy) => copy.serverId);
  return containsCommitQuorum(quorumSystem(segment.durability, segment.nodeset), new Set(active));
}

/** Whether these copies show that the loglet still takes appends: no successor exists, or can. */
export function showsUnsealed(segment: Segment, copies: readonly Copy[]): boolean {
  const open = copies.filter((copy) => !copy.state.sealed).map((copy) => copy.serverId);
  return containsCommitQuorum(quorumSystem(segment.durability, segment.nodeset), new Set(open));
}

/** P of one loglet (protocol §4): everything below it is on a commit quorum of those who answered. */
export function commitBound(segment: Segment, copies: readonly Copy[]): Position {
  return committedLowerBound(
    segment,
    copies.map(({ serverId, state }) => tailAnswer(serverId, state)),
  );
}

/** Only a loglet active on a commit quorum makes the ends before it final; an installed one may yet be dropped. */
export async function isKnownActive(ctx: LogContext, segment: Segment, seen?: Responses): Promise<boolean> {
  if (ctx.knownActive.has(segment.logletId)) return true;
  const { copies } = seen ?? (await openLoglet(segment, ctx.logServers).states());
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
 * The largest position known such that everything below it is determined: never less than a reader is given. Without the
 * sequencer it is a lower bound of the tail. A loglet that was never activated determines nothing, its predecessor's end included;
 * one that acknowledged an entry was, also where too few answer to show it.
 */
export async function determinedTail(ctx: LogContext, chain: Chain): Promise<Position> {
  for (const segment of [...chain.segments].reverse()) {
    const answers = await openLoglet(segment, ctx.logServers).states();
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
