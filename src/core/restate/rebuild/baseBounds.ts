import { largest, smallest } from '../../compare.ts';
import type { RecordEvidence } from '../logs/records.ts';

/**
 * Bounds the bases of consecutive loglets. The log-servers give only an upper bound of a loglet's length, because
 * they may hold records beyond the end that its seal chose. Two kinds of record say more:
 *
 *   - A leader appends one batch at a time, and repeats a batch until it is acknowledged. If it continues in a later
 *     loglet without repeating a record, that record was acknowledged, and lies before the end.
 *   - A decision of the scheduler states the LSN of the record that submitted a call. That record's offset then
 *     gives the base of its loglet.
 *
 * `docs/internals/restate-protocol.md` gives the proof.
 */

/** The values from `low` to `high`, both included. */
export interface Bounds {
  readonly low: bigint;
  readonly high: bigint;
}

/** Stands for a missing upper bound. It is above every LSN. */
export const UNBOUNDED = 1n << 64n;

export interface LogletBounds {
  readonly base: Bounds;
  readonly length: Bounds;
}

export interface ReadLoglet extends LogletBounds {
  /** The records that were read, in the order of their offsets. There may be gaps between them. */
  readonly records: readonly RecordEvidence[];
}

export function exactly(value: bigint): Bounds {
  return { low: value, high: value };
}

export function isExact({ low, high }: Bounds): boolean {
  return low === high;
}

export function intersect(one: Bounds, other: Bounds): Bounds {
  return { low: largest(one.low, other.low), high: smallest(one.high, other.high) };
}

/** Returns the narrowest bounds that the records prove, or `undefined` if they contradict the given bounds. */
export function narrowBounds(given: readonly ReadLoglet[]): LogletBounds[] | undefined {
  const loglets = given.map((loglet) => ({ ...loglet }));
  for (const [index, loglet] of loglets.entries())
    lengthen(loglet, findLastAcknowledged(loglet.records, readOnward(loglets, index + 1)));
  const references = listReferences(loglets);
  // An exact base lowers the upper bounds of the later ones, which can make further references usable.
  for (let hasChanged = true; hasChanged; ) {
    if (!propagate(loglets)) return undefined;
    hasChanged = false;
    for (const reference of references) {
      const outcome = applyReference(reference);
      if (outcome === 'contradiction') return undefined;
      hasChanged ||= outcome === 'narrowed';
    }
  }
  return loglets.map(({ base, length }) => ({ base, length }));
}

/** A loglet whose bounds are being narrowed. */
type Loglet = { -readonly [Key in keyof ReadLoglet]: ReadLoglet[Key] };

function lengthen(loglet: Loglet, atLeast: bigint): void {
  loglet.length = intersect(loglet.length, { low: atLeast, high: UNBOUNDED });
}

/** Applies the rule that each base is the sum of the previous base and length. Returns false if it cannot hold. */
function propagate(loglets: readonly Loglet[]): boolean {
  const pairs = loglets.flatMap((previous, index) => {
    const next = loglets[index + 1];
    return next === undefined ? [] : { previous, next };
  });
  for (const { previous, next } of pairs)
    next.base = intersect(next.base, {
      low: previous.base.low + previous.length.low,
      high: previous.base.high + previous.length.high,
    });
  for (const { previous, next } of pairs.toReversed())
    previous.base = intersect(previous.base, {
      low: next.base.low - previous.length.high,
      high: next.base.high - previous.length.low,
    });
  return loglets.every(({ base, length }) => base.low <= base.high && length.low <= length.high);
}

/** Yields the records from the beginning of a loglet onwards, up to the first one that was not read. */
function* readOnward(loglets: readonly ReadLoglet[], first: number): Generator<RecordEvidence> {
  for (const { records, length } of loglets.slice(first)) {
    for (const [index, record] of records.entries()) {
      if (record.offset !== BigInt(index + 1)) return;
      yield record;
    }
    if (BigInt(records.length) < length.high) return;
  }
}

/** Returns the offset of the last record that its leader has followed with a later batch, or 0. */
function findLastAcknowledged(records: readonly RecordEvidence[], later: Iterable<RecordEvidence>): bigint {
  const epoch = records.findLast(({ proposal }) => proposal !== undefined)?.proposal?.epoch;
  if (epoch === undefined) return 0n;
  for (const { proposal: next } of later) {
    if (next?.epoch !== epoch) continue;
    // A retry can store a batch twice in one loglet. The first copy gives the safer bound.
    const previous = records.find(
      ({ proposal }) => proposal?.epoch === epoch && proposal.sequenceNumber === next.sequenceNumber - 1n,
    );
    return previous?.offset ?? 0n;
  }
  return 0n;
}

interface Location {
  readonly loglet: Loglet;
  readonly offset: bigint;
}

/** A decision of the scheduler, with the records before it that submit its call. */
interface Reference {
  readonly lsn: bigint;
  readonly copies: readonly Location[];
  readonly lastCopy: Location;
  /** Every record from here up to the decision was read. */
  readonly readFrom: Location;
}

function listReferences(loglets: readonly Loglet[]): Reference[] {
  const references: Reference[] = [];
  const submitted = new Map<string, Location[]>();
  let readFrom: Location | undefined;
  for (const loglet of loglets) {
    let next = 1n;
    for (const { offset, submits, schedules, changesFeatures } of loglet.records) {
      // A call that was submitted before vqueues were enabled is scheduled with a number that is not its LSN.
      if (readFrom === undefined || offset !== next || changesFeatures) {
        readFrom = { loglet, offset };
        submitted.clear();
      }
      next = offset + 1n;
      if (submits !== undefined)
        submitted.set(submits, [...(submitted.get(submits) ?? []), { loglet, offset }]);
      for (const { call, lsn } of schedules) {
        const copies = submitted.get(call) ?? [];
        const lastCopy = copies.at(-1);
        if (lastCopy !== undefined) references.push({ lsn, copies, lastCopy, readFrom });
      }
    }
    if (next <= loglet.length.high) readFrom = undefined;
  }
  return references;
}

/** A call can be stored several times, and the scheduler states the LSN of the copy that the partition admitted. */
function applyReference({
  lsn,
  copies,
  lastCopy,
  readFrom,
}: Reference): 'narrowed' | 'unchanged' | 'contradiction' {
  const [admitted, ...others] = copies.filter((copy) => {
    const { low, high } = boundLsn(copy);
    return low <= lsn && lsn <= high;
  });
  const wasAdmittedCopyRead = lsn >= boundLsn(readFrom).high;
  if (wasAdmittedCopyRead && admitted === undefined) return 'contradiction';
  const isIdentified = wasAdmittedCopyRead && admitted !== undefined && others.length === 0;
  // If the admitted copy cannot be identified, it is at least no later than the last one.
  const { loglet, offset } = isIdentified ? admitted : lastCopy;
  const { base, length } = loglet;
  const low = lsn - offset + 1n;
  loglet.base = intersect(base, { low, high: isIdentified ? low : UNBOUNDED });
  if (isIdentified) lengthen(loglet, offset);
  const isSame = loglet.base.low === base.low && loglet.base.high === base.high;
  return isSame && loglet.length.low === length.low ? 'unchanged' : 'narrowed';
}

function boundLsn({ loglet: { base }, offset }: Location): Bounds {
  return { low: base.low + offset - 1n, high: base.high + offset - 1n };
}
