import { constants, deflateSync, inflateSync } from 'node:zlib';
import { cachedJson, canonicalJson } from '../canonical.ts';
import type { NodesetMember } from '../durability.ts';
import { INPUT_LIMITS, LIMITS, OverLimit, tooLarge } from '../limits.ts';
import type { Segment } from '../native/chain.ts';
import { toJson, UNTIL_FIRST_PROBLEM } from './common.ts';
import { parseJson } from './json.ts';
import { mostSegmentBytes } from './plainSize.ts';
import { compiled, isEqual } from './remembered.ts';
import { type Columns, columnsSchema, HAS_COLUMN } from './segmentColumns.ts';
import { segmentSchema } from './shapes.ts';

/** Collects distinct values, and numbers them in the order of their first use. */
class Table<T extends object> {
  readonly values: T[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #key: (value: T) => string;

  /** `key` is a shortcut. Different values with the same key are distinguished by their JSON. */
  constructor(key: (value: T) => string) {
    this.#key = key;
  }

  readonly add = (value: T): number => {
    let key = this.#key(value);
    let known = this.#numbers.get(key);
    if (known !== undefined && !isEqual(this.values[known], value)) {
      key = canonicalJson(value);
      known = this.#numbers.get(key);
    }
    if (known !== undefined) return known;
    this.#numbers.set(key, this.values.length);
    return this.values.push(value) - 1;
  };
}

/**
 * Returns the packed form of consecutive segments (docs/internals/formats.md, "Packed segments"). Values that
 * repeat are stored once in tables, indexes and positions are stored as differences, and the result is
 * compressed. Little remains except the random part of each id: a segment takes 25 to 60 bytes, instead of
 * about 500 as JSON.
 *
 * There must be at least one segment. Their indexes must be consecutive, and each must start where the
 * previous one ends.
 */
export function packSegments(segments: readonly Segment[]): string {
  return compress(JSON.stringify(toColumns(segments)));
}

/**
 * Like `packSegments`, but returns `undefined` unless the result unpacks to the same segments. The first
 * `known` segments have been unpacked before, and are not checked again.
 */
export function packChecked(segments: readonly Segment[], known: number): string | undefined {
  const columns = toColumns(segments);
  const json = JSON.stringify(columns);
  const added = segments.slice(Math.min(known, segments.length - 1));
  const text = JSON.stringify({ ...takeLastRows(columns, added.length), ...placeOf(added) });
  const isSound =
    segments.length <= LIMITS.segmentsPerChain &&
    Buffer.byteLength(json) <= INPUT_LIMITS.inflatedSegmentsBytes &&
    mostSegmentBytes(segments) <= INPUT_LIMITS.expandedSegmentsBytes &&
    isEqual(
      decodeColumns(() => text),
      added,
    );
  return isSound ? compress(json) : undefined;
}

/** Random ids contain many short matches by chance, and this strategy does not waste space on them. */
function compress(json: string): string {
  return deflateSync(json, { strategy: constants.Z_FILTERED }).toString('base64');
}

/** The table of sequencers can have a value for every segment, so only those of these rows are taken. */
function takeLastRows({ tables, ...columns }: StoredColumns, count: number): object {
  const rows = Object.entries(columns).map(([name, one]) => [
    name,
    Array.isArray(one) ? one.slice(-count) : one,
  ]);
  const used: unknown[] = [];
  const sequencers = columns.sequencers
    .slice(-count)
    .map((one) => (one === null ? null : used.push(tables.sequencers[one]) - 1));
  return { ...Object.fromEntries(rows), sequencers, tables: { ...tables, sequencers: used } };
}

/** The JSON that `columnsSchema` decodes. */
interface StoredColumns {
  readonly [name: string]: unknown;
  readonly sequencers: readonly (number | null)[];
  readonly tables: { readonly members: unknown; readonly sequencers: unknown[]; readonly details: unknown };
}

function placeOf([first]: readonly Segment[]): object {
  return { firstIndex: first?.index, start: String(first?.start) };
}

function toColumns(segments: readonly Segment[]): StoredColumns {
  const members = new Table<NodesetMember>(({ storeId }) => storeId);
  const sequencers = new Table<NonNullable<Segment['sequencer']>>(({ incarnation }) => incarnation);
  const details = new Table<object>(canonicalJson);
  const nodesets = new Map<readonly NodesetMember[], number[]>();
  const addNodeset = (nodeset: readonly NodesetMember[]): number[] => {
    const known = nodesets.get(nodeset);
    if (known !== undefined) return known;
    const references = nodeset.map(members.add);
    nodesets.set(nodeset, references);
    return references;
  };
  // Neighbouring segments nearly always have the same details, and a comparison is faster than a look-up.
  let latest = { value: {}, size: 0, number: 0 };
  const addDetails = (segment: Segment): number => {
    if (hasDetails(segment, latest)) return latest.number;
    const entries = Object.entries(segment).filter(([key]) => !COLUMN_KEYS.has(key));
    const value = Object.fromEntries(entries);
    latest = { value, size: entries.length, number: details.add(value) };
    return latest.number;
  };
  return {
    ...placeOf(segments),
    logletIds: segments.map(({ logletId }) => logletId),
    lengths: segments.map(({ start, end }) => (end === undefined ? null : String(end - start))),
    nodesets: segments.map(({ nodeset }) => addNodeset(nodeset)),
    copies: segments.map(({ copies }) => copies?.map(members.add) ?? NO_COPIES),
    sequencers: segments.map(({ sequencer }) => (sequencer === undefined ? null : sequencers.add(sequencer))),
    details: segments.map(addDetails),
    tables: {
      members: members.values,
      sequencers: sequencers.values,
      details: parseJson(toJson(details.values)),
    },
  };
}

const NO_COPIES: readonly number[] = [];

type Members = Readonly<Record<string, unknown>>;

const COLUMN_KEYS: ReadonlySet<string> = new Set(Object.keys(HAS_COLUMN));

function hasDetails(segment: Members, { value, size }: { value: Members; size: number }): boolean {
  let count = 0;
  for (const key in segment) {
    if (COLUMN_KEYS.has(key)) continue;
    if (!(key in value && isEqual(segment[key], value[key]))) return false;
    count += 1;
  }
  return count === size;
}

/**
 * The inverse of `packSegments`. Never throws. Returns `unknown version` if the data passes its checksum but
 * has fields that this version does not know.
 */
export function unpackSegments(packed: string): Unpacked {
  return decodeColumns(() =>
    inflateSync(Buffer.from(packed, 'base64'), {
      maxOutputLength: INPUT_LIMITS.inflatedSegmentsBytes,
    }).toString(),
  );
}

type Unpacked = Segment[] | 'damaged' | 'unknown version' | OverLimit;

function decodeColumns(read: () => string): Unpacked {
  try {
    const columns = compiled(columnsSchema).safeParse(parseJson(read()), UNTIL_FIRST_PROBLEM);
    return columns.success ? toSegments(columns.data) : 'unknown version';
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ERR_BUFFER_TOO_LARGE')
      return tooLarge(INPUT_LIMITS.inflatedSegmentsBytes, 'Their text');
    return error instanceof OverLimit ? error : 'damaged';
  }
}

/** Throws if a column is too short, or refers to a value that its table lacks. */
function toSegments({ tables, ...columns }: Columns): Segment[] {
  const known = new Map<string, readonly NodesetMember[]>();
  const membersAt = (references: readonly number[]): readonly NodesetMember[] => {
    const key = references.join();
    const before = known.get(key);
    if (before !== undefined) return before;
    const members = references.map((one) => at(tables.members, one));
    known.set(key, members);
    // The chain's digest includes this text once for each segment.
    cachedJson(members);
    return members;
  };
  for (const { durability } of tables.details) cachedJson(durability);
  let next = columns.start;
  const segments = columns.logletIds.map((logletId, row): Segment => {
    const start = next;
    const length = at(columns.lengths, row);
    const sequencer = at(columns.sequencers, row);
    const copies = at(columns.copies, row);
    const index = columns.firstIndex + row;
    const nodeset = membersAt(at(columns.nodesets, row));
    next += BigInt(length ?? 0);
    // Spreading the optional members would take several times as long.
    const segment: { -readonly [Key in keyof Segment]: Segment[Key] } = Object.assign(
      length === null ? { index, logletId, start, nodeset } : { index, logletId, start, end: next, nodeset },
      at(tables.details, at(columns.details, row)),
    );
    if (sequencer !== null) segment.sequencer = at(tables.sequencers, sequencer);
    if (copies.length > 0) segment.copies = membersAt(copies);
    return segment;
  });
  if (mostSegmentBytes(segments) > INPUT_LIMITS.expandedSegmentsBytes)
    throw tooLarge(INPUT_LIMITS.expandedSegmentsBytes, 'The chain');
  // The last segment has the highest index and positions, so this checks the limits of all segments.
  compiled(segmentSchema).parse(parseJson(toJson(segments.at(-1))));
  return segments;
}

function at<T>(values: readonly T[], index: number): T {
  const value = values[index];
  if (value === undefined) throw new RangeError(`no value at ${index}`);
  return value;
}
