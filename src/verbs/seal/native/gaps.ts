import { z } from 'zod';
import type { Span } from '../../../core/archive.ts';
import type { Segment } from '../../../core/chain.ts';
import { type Frozen, spanSchema, stripeSchema } from '../../../core/codec/common.ts';
import { largest } from '../../../core/compare.ts';
import type { Position } from '../../../core/ids.ts';
import { membersOf, ownPart, storedStripes } from '../../../core/stripes.ts';
import type { TailAnswer } from '../../../core/tail.ts';

/**
 * Positions below the end of a loglet that no reachable member holds. With `stripe`, only those of that
 * stripe.
 */
export const gapSchema = z.strictObject({ ...spanSchema.shape, stripe: stripeSchema.exactOptional() });
export type Gap = Frozen<z.infer<typeof gapSchema>>;

/** Returns the largest tail among the responders that hold the same positions as this one. */
export function peerTail({ nodeset }: Segment, answers: readonly TailAnswer[], own: TailAnswer): Position {
  const stripeOf = ({ serverId }: TailAnswer) =>
    nodeset.find((member) => member.serverId === serverId)?.stripe;
  return answers
    .filter((answer) => stripeOf(answer) === stripeOf(own))
    .reduce((most, { localTail }) => largest(most, localTail), own.localTail);
}

/** After an accepted loss, a loglet may end above the copies of a lagging stripe, or above all its copies. */
export function findGaps(
  segment: Segment,
  answers: readonly Pick<TailAnswer, 'serverId' | 'localTail'>[],
  { from, to }: Span,
): Gap[] {
  return storedStripes(segment.nodeset).flatMap((stripe) => {
    const members = new Set(membersOf(segment.nodeset, stripe).map(({ serverId }) => serverId));
    const reached = answers
      .filter(({ serverId }) => members.has(serverId))
      .reduce((most, { localTail }) => largest(most, localTail), largest(from, segment.start));
    if (reached >= to) return [];
    const spans = ownPart({ from: reached, to }, segment.start, stripe);
    return spans.map((span) => ({ ...span, ...(stripe && { stripe: stripe.index }) }));
  });
}

export function gapsText(gaps: readonly Gap[]): string {
  const texts = gaps.map(({ from, to, stripe }) =>
    stripe === undefined
      ? `positions ${from} to ${to}`
      : `the positions of stripe ${stripe} from ${from} to ${to}`,
  );
  return texts.join(', and ');
}
