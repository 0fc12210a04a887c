import type { Span } from '../../../core/archive.ts';
import { largest, least } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { Interval, Position } from '../../../core/ids.ts';
import { type Chain, endOfSegment, type Segment } from '../../../core/native/chain.ts';
import { inferTailWithoutSeal, tailAnswers } from '../../../core/native/tail.ts';
import { describeReplies } from '../../../log/askAll.ts';
import { commitBound, showsActive } from '../../../log/client/finality.ts';
import { openLoglet, storesOf } from '../../../log/loglets/kinds.ts';
import type { Responses, Servers } from '../../../log/loglets/stores.ts';

/** How far a segment is known to reach. */
export interface Extent {
  readonly segment: Segment;
  /** The untrimmed positions whose entries can no longer change. They include all that a reader can get. */
  readonly determined: Span;
  /** True if the segment's end can no longer move. */
  readonly final: boolean;
  /** The positions after `determined` that may hold acknowledged entries, and why that is unknown. */
  readonly doubt?: Interval & { readonly because: string };
}

/**
 * Observes the segments from the last one backwards, until one shows that all earlier ends are final. Every
 * untrimmed entry that was acknowledged before the chain was read is either determined or in doubt.
 */
export async function observeExtents(logServers: Servers, chain: Chain): Promise<Extent[]> {
  const extents: Extent[] = [];
  let final = false;
  for (const segment of chain.segments.toReversed()) {
    const from = largest(segment.start, chain.trimPoint);
    const whole = { segment, determined: { from, to: largest(from, segment.end ?? from) }, final: true };
    // Only a segment with a final end can become an archive, or get later copies.
    final ||= segment.archive !== undefined || (segment.copies ?? []).length > 0;
    if (final) {
      extents.push(whole);
      continue;
    }
    const [answers, acknowledged] = await Promise.all([
      storesOf(segment, logServers).states(),
      endOfSegment(segment) === undefined ? askSequencer(segment, logServers) : undefined,
    ]);
    const successor = extents.at(-1)?.segment.logletId;
    const isClosed = answers.copies.some(
      ({ state: { close } }) => close && close.successor.logletId === successor,
    );
    const committed = findCommitted(segment, answers, acknowledged);
    const determined = { from, to: largest(from, committed) };
    const doubt = acknowledged === undefined ? findDoubt(segment, answers, determined.to) : undefined;
    extents.push(isClosed ? whole : { segment, determined, final, ...(doubt && { doubt }) });
    // A loglet that has committed an entry was active, even if too few stores answer to show that.
    final = isClosed || committed > segment.start || showsActive(segment, answers.copies);
  }
  return extents.reverse();
}

async function askSequencer(segment: Segment, logServers: Servers): Promise<Position | undefined> {
  const answer = await ignorePortError(() => openLoglet(segment, logServers).tail());
  return answer?.ok ? answer.value.tail : undefined;
}

function findCommitted(segment: Segment, { copies }: Responses, acknowledged: Position = 0n): Position {
  const told = copies.map(({ state }) => state.knownCommitted);
  const bound = [...told, commitBound(segment, copies)].reduce(largest, acknowledged);
  return least(bound, endOfSegment(segment)) ?? bound;
}

/** Without the sequencer, only a seal quorum or the segment's end limits what may have been acknowledged. */
function findDoubt(segment: Segment, { copies, replies }: Responses, from: Position): Extent['doubt'] {
  const inferred = inferTailWithoutSeal(segment, tailAnswers(copies));
  const hasLostEntries = inferred.kind === 'tail' && inferred.contradiction !== undefined;
  const to =
    endOfSegment(segment) ?? (inferred.kind === 'tail' && !hasLostEntries ? inferred.tail : undefined);
  if (to !== undefined && to <= from) return undefined;
  const because = hasLostEntries
    ? 'a store has lost committed entries'
    : describeReplies(replies) || 'a reconfiguration is unfinished';
  return { from, ...(to !== undefined && { to }), because };
}
