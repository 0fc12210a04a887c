import { canonicalJson, digestsOnce } from '../../../core/canonical.ts';
import { type Decoded, decodeJson, decodeSegments } from '../../../core/codec/chain.ts';
import { packSegments } from '../../../core/codec/packedSegments.ts';
import { SameText } from '../../../core/codec/remembered.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { type Repository, readObject } from '../../repository.ts';
import {
  type CompactSnapshot,
  encodeDocument,
  type PartRef,
  partKeys,
  partSchema,
  type SnapshotDocument,
  type SnapshotRef,
  snapshotProblems,
} from './format.ts';

/**
 * The snapshots of a long chain share its older segments (docs/internals/formats.md, "Long chains"). Those
 * segments are stored in *parts*, and a snapshot holds only the newest segments and a list of parts.
 *
 * Parts cover aligned ranges of segment indexes, and four parts of one size are replaced by one of the next
 * size. Each segment is therefore written at most once for each size, and a snapshot lists only a few parts.
 *
 * Many snapshots depend on one part, so each part is stored twice. One damaged or missing object then never
 * makes more than one snapshot unusable.
 */
const PART_SIZES = [4_096, 1_024, 256, 64];

type Segments = readonly Segment[];
export type IndexRange = Pick<PartRef, 'from' | 'to'>;

export interface PartStore {
  readonly repository: Repository;
  readonly clusterId: ClusterId;
  /** Set while many snapshots are read in sequence, so that the parts that they share are fetched once. */
  readonly partCache?: Map<string, Promise<FoundPart>>;
  /**
   * Set together with `partCache`. It holds the segments that recent snapshots stored outside their parts.
   */
  readonly recentSegments?: Map<number, Segment>;
}

export interface FoundPart {
  /** Absent if neither copy is intact. */
  readonly segments?: Segments;
  /** The keys of the copies that are damaged or missing. */
  readonly damagedCopies: readonly string[];
}

export const digestSegments: (segments: Segments) => string = digestsOnce<Segments>(
  (segments) => segments,
).of;

/**
 * Divides the older segments of a chain into the ranges of its parts. The last segment is never in a part.
 */
export function partRanges(chain: Chain): IndexRange[] {
  const first = chain.segments[0]?.index ?? 0;
  const last = lastSegment(chain).index;
  const ranges: IndexRange[] = [];
  let from = 0;
  for (const size of PART_SIZES)
    for (; from + size <= last; from += size)
      if (from + size > first) ranges.push({ from: Math.max(from, first), to: from + size });
  return ranges;
}

/** The segments of a chain whose indexes are in the range. */
export function segmentsIn({ segments }: Chain, { from, to }: IndexRange): Segments {
  const first = segments[0]?.index ?? 0;
  return segments.slice(Math.max(0, from - first), Math.max(0, to - first));
}

export function sameSegments(a: Segments, b: Segments): boolean {
  return (
    a.length === b.length &&
    a.every((segment, at) => segment === b[at] || canonicalJson(segment) === canonicalJson(b[at]))
  );
}

export function encodePart(segments: Segments): Uint8Array {
  return encodeDocument({ schemaVersion: 1, kind: 'part', packed: packSegments(segments) });
}

/** Every reconfiguration reads the previous snapshot, whose parts rarely change. */
const decodedParts = new SameText<Decoded<Segments>>({ texts: 12, longest: 1024 * 1024 });

export function decodePart(bytes: Uint8Array): Decoded<Segments> {
  const text = new TextDecoder().decode(bytes);
  return decodedParts.take(text, () => {
    const part = decodeJson(partSchema, text);
    return part.ok ? decodeSegments(part.value.packed) : part;
  });
}

/** Reads both copies of a part, so that the loss of one copy is noticed while the other is still intact. */
export async function readPart(store: PartStore, of: SnapshotRef, part: PartRef): Promise<FoundPart> {
  const keys = partKeys(store.clusterId, of, part);
  const copies = await Promise.all(
    keys.map(async (key) => {
      const found = await readObject(store.repository, key, decodePart);
      return found?.ok && digestSegments(found.value) === part.digest ? found.value : undefined;
    }),
  );
  const segments = copies.find((copy) => copy !== undefined);
  return { ...(segments && { segments }), damagedCopies: keys.filter((_, at) => copies[at] === undefined) };
}

/** The cache is emptied when it holds this many parts besides those of the current snapshot. */
const SPARE_PARTS = 32;

function readParts(store: PartStore, stored: CompactSnapshot): Promise<FoundPart[]> {
  const { partCache } = store;
  if (partCache !== undefined && partCache.size > stored.parts.length + SPARE_PARTS) partCache.clear();
  return Promise.all(
    stored.parts.map((part) => {
      const [key] = partKeys(store.clusterId, stored, part);
      const found = partCache?.get(key) ?? readPart(store, stored, part);
      partCache?.set(key, found);
      return found;
    }),
  );
}

/** Twice the size of the smallest part, because snapshots are read slightly out of order. */
const RECENT_SEGMENTS = 128;

/**
 * Successive snapshots repeat their newest segments. Using one object for equal segments means that each is
 * serialized only once for all digests and comparisons.
 */
function shareSegments({ recentSegments }: PartStore, segments: Segments): Segments {
  if (recentSegments === undefined) return segments;
  return segments.map((segment) => {
    const slot = segment.index % RECENT_SEGMENTS;
    const recent = recentSegments.get(slot);
    if (recent !== undefined && isSameData(recent, segment)) return recent;
    recentSegments.set(slot, segment);
    return segment;
  });
}

/**
 * Compares decoded JSON. It is several times as fast as `isDeepStrictEqual`, which handles every kind of
 * object.
 */
function isSameData(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false;
  const keys = Object.keys(one);
  return (
    Array.isArray(one) === Array.isArray(other) &&
    keys.length === Object.keys(other).length &&
    keys.every((key) => key in other && isSameData(Reflect.get(one, key), Reflect.get(other, key)))
  );
}

/** Reads the parts of a compact snapshot, assembles its chain, and checks the chain against its digest. */
export async function assembleSnapshot(
  store: PartStore,
  stored: CompactSnapshot,
): Promise<Decoded<SnapshotDocument>> {
  const { head, firstIndex, packed, ...fields } = stored;
  const newest = decodeSegments(packed);
  if (!newest.ok) return newest;
  const parts = await readParts(store, stored);
  const lost = parts.find(({ segments }) => segments === undefined);
  if (lost !== undefined)
    return {
      ok: false,
      problem: `Both copies of one of its parts are damaged or missing: ${lost.damagedCopies.join(' and ')}.`,
    };
  // The first part may start with segments that have been trimmed since it was written.
  const segments = ([] as Segment[])
    .concat(...parts.map((part) => part.segments ?? []), shareSegments(store, newest.value))
    .filter(({ index }) => index >= firstIndex);
  const damagedCopies = parts.flatMap((part) => part.damagedCopies);
  const document = {
    ...fields,
    chain: { ...head, segments },
    ...(damagedCopies.length > 0 && { damagedCopies }),
  };
  const problems = snapshotProblems(document);
  return problems.length > 0 ? { ok: false, problem: problems.join(' ') } : { ok: true, value: document };
}
