import type { Span } from '../archive.ts';
import { crc32c } from '../codec/common.ts';
import type { NodesetMember } from '../durability.ts';
import type { Position } from '../ids.ts';
import type { Entry } from './chain.ts';
import type { LogletState } from './logletState.ts';

/**
 * The arithmetic of striped loglets (protocol §12). In a loglet with N stripes, position p belongs to stripe
 * (p − start) mod N.
 *
 * Within one stripe, the positions of the other stripes are *placeholders*: empty entries that are never
 * stored, and never returned to a reader. They make each stripe a gapless sequence, so a tail means the same
 * as in a native loglet.
 */
export type Stripe = NonNullable<LogletState['stripe']>;

type Member = Pick<NodesetMember, 'stripe'>;

export function stripeAt(position: Position, start: Position, count: number): number {
  return Number((position - start) % BigInt(count));
}

/** Whether a position belongs to the stripe. Every position belongs to a copy that has no stripe. */
export function isOwn(position: Position, start: Position, stripe: Stripe | undefined): boolean {
  return stripe === undefined || stripeAt(position, start, stripe.count) === stripe.index;
}

/** Returns the stripe's first position at or above `from`. */
export function nextOwn(from: Position, start: Position, { index, count }: Stripe): Position {
  return from + BigInt((index - stripeAt(from, start, count) + count) % count);
}

/**
 * Narrows a span so that it starts and ends with a position of the stripe. The result is empty if it contains
 * none.
 */
export function ownPart(span: Span, start: Position, stripe: Stripe | undefined): Span[] {
  if (stripe === undefined) return [span];
  const from = nextOwn(span.from, start, stripe);
  const to = nextOwn(span.to, start, stripe) - BigInt(stripe.count - 1);
  return from < to ? [{ from, to }] : [];
}

/**
 * Narrows spans to the positions that a copy is meant to hold. Nothing is missing where it lacks only
 * placeholders.
 */
export function ownSpans(spans: readonly Span[], { descriptor, stripe }: LogletState): Span[] {
  return spans.flatMap((span) => ownPart(span, descriptor.start, stripe));
}

export const NO_PAYLOAD = new Uint8Array(0);
const NO_PAYLOAD_CRC = crc32c(NO_PAYLOAD);

export function placeholder(position: Position): Entry {
  return { position, payload: NO_PAYLOAD, crc: NO_PAYLOAD_CRC };
}

/**
 * Returns the number of stripes that have separate nodesets, or `undefined` if every member holds every
 * position.
 */
export function separateStripes(nodeset: readonly Member[]): number | undefined {
  if (nodeset[0]?.stripe === undefined) return undefined;
  return 1 + Math.max(...nodeset.map(({ stripe = 0 }) => stripe));
}

/** Lists the stripes that stores hold separately. For any other loglet, the list is `[undefined]`. */
export function storedStripes(nodeset: readonly Member[]): (Stripe | undefined)[] {
  const count = separateStripes(nodeset);
  return count === undefined ? [undefined] : Array.from({ length: count }, (_, index) => ({ index, count }));
}

export function membersOf<M extends Member>(members: readonly M[], stripe: Stripe | undefined): M[] {
  return members.filter((member) => member.stripe === stripe?.index);
}

export function copiesOf<C extends { readonly state: Pick<LogletState, 'stripe'> }>(
  copies: readonly C[],
  stripe: Stripe | undefined,
): C[] {
  return copies.filter(({ state }) => state.stripe?.index === stripe?.index);
}

/** Splits a nodeset into the groups of stores that hold the same positions. */
export function replicaGroups<M extends Member>(nodeset: readonly M[]): (readonly M[])[] {
  if (nodeset[0]?.stripe === undefined) return [nodeset];
  return storedStripes(nodeset).map((stripe) => membersOf(nodeset, stripe));
}
