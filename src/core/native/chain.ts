import type { z } from 'zod';
import { canonicalJson } from '../canonical.ts';
import type { Frozen } from '../codec/common.ts';
import type { chainIdentitySchema, chainSchema } from '../codec/shapes.ts';
import type { LogletId, Position, StoreId } from '../ids.ts';
import { digestChain } from './chainDigest.ts';
import { compareMoments, sameGeneration } from './generation.ts';

/** The value of one log's register in the MetaStore. */
export type Chain = Frozen<z.infer<typeof chainSchema>>;
export type Segment = Chain['segments'][number];
/** Loss that an operator accepted for a segment. */
export type AcceptedLoss = NonNullable<Segment['loss']>;
/** Whether a chain version must be in the repository before its last loglet may be activated. */
export type SnapshotPolicy = Chain['snapshots'];
/** The value that a compare-and-set compares. An engine's own revision is never used alone. */
export type ChainIdentity = Frozen<z.infer<typeof chainIdentitySchema>>;

export const chainDigest: (chain: Chain) => string = digestChain;

export function identityOf(chain: Chain): ChainIdentity {
  return { generation: chain.generation, version: chain.version, digest: chainDigest(chain) };
}

/** The segment that takes appends. Every chain has one. */
export function lastSegment(chain: Chain): Segment {
  const last = chain.segments.at(-1);
  if (last === undefined) throw new Error(`chain of log ${chain.logId} has no segment`);
  return last;
}

/**
 * Returns the exclusive end of a segment, or `undefined` while it accepts appends. If a loss was accepted,
 * the segment ends where the loss starts, even before it has a successor and regardless of what returning
 * servers hold.
 */
export function endOfSegment({ end, loss }: Segment): Position | undefined {
  return end ?? loss?.from;
}

/**
 * Returns the segment that holds a position, or `undefined` if the position is below the first segment or in
 * an accepted loss.
 */
export function segmentAt(chain: Chain, position: Position): Segment | undefined {
  let low = 0;
  let high = chain.segments.length - 1;
  while (low <= high) {
    const middle = (low + high) >>> 1;
    const segment = chain.segments[middle];
    if (segment === undefined) return undefined;
    const end = endOfSegment(segment);
    if (position < segment.start) high = middle - 1;
    else if (end !== undefined && position >= end) low = middle + 1;
    else return segment;
  }
  return undefined;
}

const segmentIndexes = new WeakMap<readonly Segment[], ReadonlyMap<LogletId, Segment>>();

/**
 * Finds the segment of a loglet. The chain is indexed on first use, so calling this for every segment is
 * linear.
 */
export function findSegment({ segments }: Pick<Chain, 'segments'>, logletId: LogletId): Segment | undefined {
  const index = segmentIndexes.get(segments) ?? new Map(segments.map((one) => [one.logletId, one]));
  segmentIndexes.set(segments, index);
  return index.get(logletId);
}

/** Ends the last segment where its successor starts, and adds the successor. The version rises by one. */
export function extendChain(
  chain: Chain,
  successor: Segment,
  next: { nextRules: Chain['nextRules']; snapshots: SnapshotPolicy; retired?: readonly StoreId[] },
): Chain {
  const last = lastSegment(chain);
  return {
    ...chain,
    version: chain.version + 1,
    segments: [
      ...chain.segments.slice(0, -1),
      { ...last, end: successor.start },
      chain.snapshots.mode === 'required' ? { ...successor, snapshotRequired: true } : successor,
    ],
    nextRules: next.nextRules,
    snapshots: next.snapshots,
    retired: next.retired ?? chain.retired,
  };
}

/** Raises the trim point and drops the segments that are no longer needed. */
export function trimChain(chain: Chain, trimPoint: Position): Chain {
  const segments = segmentsAfterTrim(chain.segments, trimPoint);
  return { ...chain, version: chain.version + 1, trimPoint, segments };
}

/**
 * Drops the segments that lie entirely below the trim point. The last segment is never dropped. An empty
 * segment at the trim point is kept, because its stores are witnesses of its successor.
 */
export function segmentsAfterTrim(segments: readonly Segment[], trimPoint: Position): Segment[] {
  const first = segments.findIndex(
    ({ start, end }) => end === undefined || end > trimPoint || start >= trimPoint,
  );
  return first < 0 ? [] : segments.slice(first);
}

const wellFormed = new WeakSet<Chain>();

/** Lists the reasons why a chain is malformed. The list is empty for a well-formed chain. */
export function chainProblems(chain: Chain): string[] {
  if (wellFormed.has(chain)) return [];
  const problems: string[] = [];
  if (chain.segments.length === 0) return ['It has no segment.'];
  if (chain.version < chain.generationStart)
    problems.push(
      `Version ${chain.version} is below the first version of its generation, ${chain.generationStart}.`,
    );
  const archives = chain.segments.filter(({ kind, archive }) => kind === 'archive' || archive !== undefined);
  // Thousands of segments share a few nodesets, so a nodeset that has passed is not checked again.
  const sound = new Set<Segment['nodeset']>();
  const checkCopies = (segment: Segment): string[] => {
    const found = copiesProblems(segment);
    if (found.length === 0) sound.add(segment.nodeset);
    return found;
  };
  problems.push(...archives.flatMap(archiveProblems));
  for (const segment of chain.segments)
    if (segment.copies !== undefined || !sound.has(segment.nodeset)) problems.push(...checkCopies(segment));
  chain.segments.forEach((segment, index) => {
    const next = chain.segments[index + 1];
    if (next === undefined) {
      if (segment.end !== undefined) problems.push(`The last segment, ${segment.index}, has an end.`);
      return;
    }
    if (next.index !== segment.index + 1)
      problems.push(`Segment ${segment.index} is followed by ${next.index}.`);
    if (segment.end !== next.start)
      problems.push(`Segment ${segment.index} ends at ${segment.end}, the next starts at ${next.start}.`);
    if (next.start < segment.start) problems.push(`Segment ${next.index} starts before its predecessor.`);
  });
  const ids = new Set(chain.segments.map((segment) => segment.logletId));
  if (ids.size !== chain.segments.length) problems.push('It names a loglet twice.');
  if (problems.length === 0) wellFormed.add(chain);
  return problems;
}

/** An archive accepts no appends, so only a segment that has ended can be an archive. */
function archiveProblems({ index, kind, archive, start, end }: Segment): string[] {
  if ((kind === 'archive') !== (archive !== undefined))
    return [`Segment ${index} is ${kind}, and ${archive ? 'names' : 'does not name'} an archive.`];
  if (archive === undefined) return [];
  if (end === undefined) return [`Segment ${index} is an archive without an end.`];
  const isInside = archive.spans.every(({ from, to }) => start <= from && from < to && to <= end);
  return isInside ? [] : [`The archive of segment ${index} holds positions outside the segment.`];
}

/**
 * Only an ended segment can have later copies. They must be outside the nodeset, or they would be mistaken
 * for a member's own copy.
 */
function copiesProblems({ index, copies = [], nodeset, end }: Segment): string[] {
  if (copies.length > 0 && end === undefined) return [`Segment ${index} has later copies, but no end.`];
  const stores = copies.length === 0 ? nodeset : [...nodeset, ...copies];
  const isRepeated = stores.some(
    (one, at) => stores.findIndex(({ storeId }) => storeId === one.storeId) < at,
  );
  return isRepeated ? [`Segment ${index} names a store twice.`] : [];
}

/**
 * One appended record and its position. `crc` is the CRC-32C of the payload, and is checked on every read.
 */
export interface Entry {
  readonly position: Position;
  readonly payload: Uint8Array;
  readonly crc: number;
}

/** How the value of a register compares with the newest value of it that is remembered elsewhere. */
export type RegisterState =
  /** The register is empty, but it once held a chain. */
  | 'lost'
  /** The register was rolled back to an earlier value. */
  | 'older'
  | 'same'
  /** The register holds a different history: it was rolled back and then changed. */
  | 'diverged'
  /** The register has advanced. */
  | 'newer';

/**
 * Within a generation, every version continues the previous one. A register that was rolled back and then
 * changed can reach a higher version than the remembered one while holding a different chain. Only a
 * comparison of the segments detects this.
 */
export function registerState(register: Chain | undefined, remembered: Chain | undefined): RegisterState {
  if (remembered === undefined) return register === undefined ? 'same' : 'newer';
  if (register === undefined) return 'lost';
  const order = compareMoments(register, remembered);
  if (order < 0) return 'older';
  if (order === 0) return chainDigest(register) === chainDigest(remembered) ? 'same' : 'diverged';
  return sameGeneration(register.generation, remembered.generation) && !continues(remembered, register)
    ? 'diverged'
    : 'newer';
}

/**
 * Counts the versions of the register that the remembered chain lacks. If the register is in a later
 * generation, all versions of that generation count.
 */
export function versionsBehind(register: Chain, remembered: Chain | undefined): number {
  if (remembered !== undefined && compareMoments(register, remembered) <= 0) return 0;
  const isSameGeneration =
    remembered !== undefined && sameGeneration(register.generation, remembered.generation);
  return register.version - (isSameGeneration ? remembered.version : register.generationStart - 1);
}

function continues(before: Chain, later: Chain): boolean {
  return later.trimPoint >= before.trimPoint && rewrittenSegments(before, later).length === 0;
}

/**
 * Returns the indexes of the segments that differ in a later chain. Within a generation, a segment keeps its
 * loglet, and once it has ended, it keeps its end. Its accepted loss, its archive and its later copies may
 * change at any time.
 */
export function rewrittenSegments(before: Chain, after: Chain): number[] {
  const later = new Map(after.segments.map((segment) => [segment.index, segment]));
  const first = after.segments[0]?.index ?? 0;
  return before.segments
    .filter((segment) => {
      const now = later.get(segment.index);
      // A segment that the later chain lacks must have been trimmed. If it was the last segment of the
      // earlier chain, it ended in some version between the two chains.
      if (now === undefined)
        return segment.index >= first || (segment.end ?? segment.start) > after.trimPoint;
      const isEndUnchanged = segment.end === undefined || segment.end === now.end;
      return !isEndUnchanged || (segment !== now && !isSameLoglet(segment, now));
    })
    .map(({ index }) => index);
}

const LOGLET_FIELDS = ['logletId', 'start', 'nodeset', 'durability', 'sequencer'] as const;

function isSameLoglet(a: Segment, b: Segment): boolean {
  return LOGLET_FIELDS.every((key) => a[key] === b[key] || canonicalJson(a[key]) === canonicalJson(b[key]));
}
