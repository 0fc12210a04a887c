import { type Span, union, without } from '../../archive.ts';
import { largest } from '../../compare.ts';
import type { Copy } from '../../evidence.ts';
import type { LogletId } from '../../ids.ts';
import { findSegment } from '../../native/chain.ts';
import { splitByStripe, uncovered } from '../../native/reconstruct/segments.ts';
import { ownPart } from '../../native/stripes.ts';
import { findLoglet, type LogState } from './clusterState.ts';

export interface UnrecordedEntries {
  readonly spans: readonly Span[];
  readonly copies: readonly Copy[];
}

/**
 * Finds the positions of a segment that only the copies of an interrupted repair hold. They are not lost, but
 * readers and backups ask only the stores that the chain lists.
 */
export function findUnrecorded(log: LogState, logletId: LogletId): UnrecordedEntries | undefined {
  const { register } = log;
  const info = findLoglet(log, logletId);
  if (register === undefined || !info?.copies.some(({ state }) => state.later)) return undefined;
  const segment = findSegment(register, logletId);
  if (segment?.end === undefined) return undefined;
  const listed = new Set([...segment.nodeset, ...(segment.copies ?? [])].map(({ storeId }) => storeId));
  const needed = { from: largest(segment.start, register.trimPoint), to: segment.end };
  const exempt = [...(info.archived?.spans ?? []), ...(segment.lost ?? [])];
  const spans: Span[] = [];
  const copies: Copy[] = [];
  for (const part of splitByStripe(info)) {
    const live = part.copies.filter(({ retired }) => retired !== true);
    const recorded = live.filter(({ storeId }) => listed.has(storeId));
    const unreadable = uncovered(needed, recorded).flatMap((gap) => without(gap, exempt));
    for (const copy of live.filter(({ storeId, state }) => state.later && !listed.has(storeId))) {
      const held = unreadable
        .flatMap((gap) => without(gap, uncovered(gap, [copy])))
        .flatMap((span) => ownPart(span, segment.start, part.stripe));
      spans.push(...held);
      if (held.length > 0) copies.push(copy);
    }
  }
  return spans.length === 0 ? undefined : { spans: union(spans), copies };
}
