import type { FoundSet } from '../sets.ts';
import type { Segment } from '../values.ts';

/**
 * A node can hold a partition's state without reporting it: the partition has moved away, the node was
 * restarted and cannot find the log's tail, or the state is a snapshot that the node would download. If a log
 * is shortened below that state, Restate marks the state as ahead of the log and never uses it again.
 *
 * A recovery therefore inspects the state first. It *holds* the log by sealing it at a position that no log
 * reaches, and starts the partition on every surviving worker without a leader. Each worker then reports the
 * position of its state. No record is given up at this stage, and removing the seal undoes the inspection.
 *
 * No leader may be left when the seal is written: a leader that finds a permanent seal rewrites the chains in
 * a tight loop.
 *
 * This constant is the distance from the start of the last loglet to the seal. A node panics if the distance
 * does not fit into 32 bits.
 */
const HOLD_DISTANCE = 4_000_000_000n;

/**
 * The reason with which an inspection freezes a partition's leader election. It is stored in the register, so
 * it must not change.
 */
export const HOLD_REASON = 'vlog-dr: inspection';

/** A chain that ends with a seal already has a tail that every node can find. */
export function hold(segments: readonly Segment[]): readonly Segment[] {
  const last = segments.at(-1);
  if (last === undefined || last.kind === 'sealed') return segments;
  return [
    ...segments,
    { kind: 'sealed', index: last.index, base: last.base + HOLD_DISTANCE, permanent: true },
  ];
}

export function withoutHold(segments: readonly Segment[]): readonly Segment[] {
  return isHeld(segments) ? segments.slice(0, -1) : segments;
}

function isHeld(segments: readonly Segment[]): boolean {
  const [loglet, seal] = [segments.at(-2), segments.at(-1)];
  return loglet !== undefined && seal?.kind === 'sealed' && seal.base === loglet.base + HOLD_DISTANCE;
}

/** The logs that an inspection holds in this set of registers. */
export function findHeldLogs(set: FoundSet | undefined): number[] {
  return [...(set?.chains?.logs ?? [])].flatMap(([logId, segments]) => (isHeld(segments) ? [logId] : []));
}
