import { largest } from '../../compare.ts';
import type { Copy } from '../../evidence.ts';
import type { Position, ServerId } from '../../ids.ts';
import { uncovered } from '../../native/reconstruct/segments.ts';
import { copiesOf } from '../../native/stripes.ts';
import type { LastLoglet } from './lastLoglet.ts';

/** An open copy of a last loglet that ends below a position that was acknowledged. */
export interface ShortCopy {
  readonly copy: Copy;
  /** Every position below this one was acknowledged. */
  readonly committed: Position;
}

/** The position below which a member or the sequencer knows every entry to be acknowledged. */
export function knownCommitted({ info, live }: LastLoglet, acknowledged: Position = 0n): Position {
  return live.map(({ state }) => state.knownCommitted).reduce(largest, largest(info.start, acknowledged));
}

/**
 * Lists the open copies that were behind when they answered. Members answer at different moments, so under
 * traffic most of these have caught up since. Only a copy that is asked again can be called short.
 */
export function findLaggingCopies(last: LastLoglet, acknowledged?: Position): ShortCopy[] {
  if (hasEnded(last)) return [];
  const committed = knownCommitted(last, acknowledged);
  return last.live
    .filter(({ state }) => !state.sealed && state.localTail < committed)
    .map((copy) => ({ copy, committed }));
}

/** Whether the end of the loglet is already decided. Its copies are then completed by `repair`. */
export function hasEnded({ info }: LastLoglet): boolean {
  return info.segment?.loss !== undefined || info.close !== undefined;
}

/** The entries to add to a short copy, and the members that hold them. */
export interface Refill {
  readonly from: Position;
  readonly to: Position;
  readonly sources: readonly ServerId[];
}

/**
 * Plans how to complete a short copy. Returns `undefined` if its disk is full, or if the other members lack
 * an entry, for example because they have trimmed it. A copy cannot have holes.
 *
 * The copy is filled to the end of the longest other copy, and not just to `committed`. Members learn of an
 * acknowledgement after the writer does, so the copy may also have lost acknowledged entries above
 * `committed`. A later seal would leave those out, and nothing would contradict it.
 */
export function planRefill({ live, full }: LastLoglet, { copy }: ShortCopy): Refill | undefined {
  const others = copiesOf(live, copy.state.stripe).filter(({ serverId }) => serverId !== copy.serverId);
  const from = copy.state.localTail;
  const to = others.map(({ state }) => state.localTail).reduce(largest, from);
  if (to === from || full.includes(copy.serverId) || uncovered({ from, to }, others).length > 0)
    return undefined;
  return { from, to, sources: others.map(({ serverId }) => serverId) };
}
