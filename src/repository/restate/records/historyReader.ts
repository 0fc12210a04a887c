import { type Span, without } from '../../../core/archive.ts';
import { ascending, largest, smallest } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import {
  type ArchivedRecord,
  findExtent,
  type History,
  type LogGap,
} from '../../../core/restate/restore/history.ts';
import { processBudget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import type { IndexedFact } from './factIndex.ts';
import { type ArchiveProblem, CHUNK_BYTES, readRecordObject, skimChunk } from './format.ts';
import { type ChunkRef, type HistoryKeys, parseChunkKey, type TimedSpan } from './keys.ts';
import type { LoadedHistory } from './load.ts';
import { decodeRun, joinSpans, type Run, type RunSlice, sliceRun } from './runs.ts';

/** Thrown when a record that was asked for cannot be read. */
export class ArchiveDamage extends PortError {
  readonly damage: ArchiveProblem;

  constructor(damage: ArchiveProblem) {
    super('corrupt', { subject: `read ${damage.key}`, message: damage.problem });
    this.damage = damage;
  }
}

export interface LogCoverage {
  /** The unbroken ranges that the listed objects hold, ascending. An intact history has at most one. */
  readonly ranges: readonly TimedSpan[];
  /** The ranges that the history should hold but no listed object does. */
  readonly missing: readonly ArchiveProblem[];
}

/** A chunk in the repository, or records of batches that are already in memory. */
type Piece = ChunkRef | Run;

/** The facts of the records [from, to). `oldest` and `newest` are those of their whole chunk. */
export interface IndexedSpan extends TimedSpan {
  readonly index: readonly IndexedFact[];
}

type Part = RunSlice | IndexedSpan;
type LoadedPiece =
  | { readonly state: 'intact'; readonly parts: readonly Part[] }
  | { readonly state: 'unreadable'; readonly damage: ArchiveProblem };
type ChunkFilter = (chunk: TimedSpan) => boolean;

const PARALLEL_CHECKS = 32;
/** An index is used much faster than its chunk is downloaded. */
const INDEXES_AHEAD = 3;
/** Records are decoded only when their slice is due, because long-lived ones are costly to collect. */
const SLICE_BYTES = 1024 * 1024;

/** Reads one history as it was when it was opened. A follower may keep writing and compacting it. */
export class HistoryReader {
  readonly history: History;
  /**
   * The damaged or missing checkpoints and batches. `history` already ends before any record that they make
   * unreadable.
   */
  readonly problems: readonly ArchiveProblem[];
  readonly #repository: Repository;
  readonly #keys: HistoryKeys;
  readonly #recent: LoadedHistory['recent'];
  readonly #pieces = new Map<number, readonly Piece[]>();
  /** The stored sizes of the chunks that hold an unusually large record. */
  readonly #largeChunks = new Map<string, number>();

  constructor(
    repository: Repository,
    keys: HistoryKeys,
    loaded: LoadedHistory & { readonly history: History },
  ) {
    this.#repository = repository;
    this.#keys = keys;
    this.history = loaded.history;
    this.problems = loaded.problems;
    this.#recent = loaded.recent;
  }

  /** Lists what the history holds of one log, without downloading a chunk. */
  async coverage(logId: number): Promise<LogCoverage> {
    const { from, to } = this.#extent(logId);
    const groups: TimedSpan[] = [];
    for (const piece of await this.#listPieces(logId)) {
      const last = groups.at(-1);
      if (last !== undefined && piece.from <= last.to) groups[groups.length - 1] = joinSpans([last, piece]);
      else groups.push(piece);
    }
    const ranges = groups.map((group) => ({
      from: largest(group.from, from),
      to: smallest(group.to, to),
      oldest: group.oldest,
      newest: group.newest,
    }));
    return { ranges, missing: without({ from, to }, ranges).map((span) => this.#missing(logId, span)) };
  }

  /**
   * Yields the records [from, to) in order, from verified objects, and downloads the next object meanwhile.
   * Throws `ArchiveDamage` at the first record that cannot be read.
   */
  async *read(logId: number, span: Span): AsyncIterable<readonly ArchivedRecord[]> {
    for await (const part of this.skim(logId, span, () => false)) if (!('index' in part)) yield part;
  }

  /** Like `read`, but yields the index instead of the records of an indexed chunk that `maySkim` accepts. */
  async *skim(
    logId: number,
    { from, to }: Span,
    maySkim: ChunkFilter,
  ): AsyncIterable<readonly ArchivedRecord[] | IndexedSpan> {
    const pending = new Map<bigint, Promise<readonly Part[]>>();
    const request = (lsn: bigint): Promise<readonly Part[]> => {
      const parts = pending.get(lsn) ?? this.#readAt(logId, { from: lsn, to }, maySkim);
      pending.set(lsn, parts);
      // The caller may stop before it needs this object.
      parts.catch(() => {});
      return parts;
    };
    for (let next = from; next < to; ) {
      const start = next;
      const slices = await request(start);
      next = slices.at(-1)?.to ?? to;
      for (const lsn of pending.keys()) if (lsn < next) pending.delete(lsn);
      const count = slices.some((slice) => 'index' in slice) ? INDEXES_AHEAD : 1;
      for (const lsn of predictReads(await this.#listPieces(logId), { from: next, to }, count))
        void request(lsn);
      for (const slice of slices) yield openPart(slice, { from: start, to });
    }
  }

  /** Returns the creation time of one record, in nanoseconds. Throws `ArchiveDamage` if it cannot be read. */
  async readCreationTime(logId: number, lsn: bigint): Promise<bigint | undefined> {
    for await (const [record] of this.read(logId, { from: lsn, to: lsn + 1n })) return record?.createdAt;
    return undefined;
  }

  /**
   * Returns the LSN before the first record that was created after `time`, in nanoseconds. Creation times
   * need not ascend, because different nodes assign them. The search begins at `from`, by default the oldest
   * record, and downloads one chunk. Throws `ArchiveDamage` if the answer depends on an unreadable record.
   */
  async findLastLsn(logId: number, time: bigint, from?: bigint): Promise<bigint> {
    const extent = this.#extent(logId);
    let next = from ?? extent.from;
    if (next < extent.from) throw new ArchiveDamage(this.#missing(logId, { from: next, to: extent.from }));
    for (const piece of await this.#listPieces(logId)) {
      if (piece.to <= next) continue;
      if (piece.from > next) throw new ArchiveDamage(this.#missing(logId, { from: next, to: piece.from }));
      const to = smallest(piece.to, extent.to);
      if (piece.newest > time)
        for await (const records of this.read(logId, { from: next, to })) {
          const later = records.find(({ createdAt }) => createdAt > time);
          if (later !== undefined) return later.lsn - 1n;
        }
      next = largest(next, to);
    }
    if (next < extent.to) throw new ArchiveDamage(this.#missing(logId, { from: next, to: extent.to }));
    return next - 1n;
  }

  /**
   * Downloads and checks the objects of a range, by default of the whole log. Returns the missing and damaged
   * objects in the order of their records. A damaged chunk has no `records` if another object holds the same
   * ones.
   */
  async verify(logId: number, span: Span = this.#extent(logId)): Promise<ArchiveProblem[]> {
    const pieces = (await this.#listPieces(logId)).filter(({ from, to }) => from < span.to && to > span.from);
    const checked = await TaskPool.each(pieces, PARALLEL_CHECKS, async (piece) => {
      const found = await processBudget.take(this.#weigh(piece), () => this.#load(logId, piece));
      return { piece, damage: found.state === 'unreadable' ? found.damage : undefined };
    });
    const intact = checked.filter(({ damage }) => damage === undefined).map(({ piece }) => piece);
    const damaged: ArchiveProblem[] = [];
    for (const { piece, damage } of checked) {
      if (damage === undefined) continue;
      const losesRecords = without(piece, intact).length > 0;
      const { records: _, ...harmless } = damage;
      damaged.push(losesRecords ? damage : harmless);
    }
    const missing = without(span, pieces).map((hole) => this.#missing(logId, hole));
    return [...damaged, ...missing].sort((a, b) =>
      ascending(a.records?.from ?? span.to, b.records?.from ?? span.to),
    );
  }

  /** A chunk is in memory both as it is stored and inflated. */
  #weigh(piece: Piece): number {
    return 'key' in piece ? CHUNK_BYTES + 2 * (this.#largeChunks.get(piece.key) ?? 0) : 0;
  }

  #extent(logId: number): Span {
    const { from = 1n, next = 1n } = findExtent(this.history, logId) ?? {};
    return { from, to: next };
  }

  /** Sorted by their first LSN. */
  async #listPieces(logId: number): Promise<readonly Piece[]> {
    const known = this.#pieces.get(logId);
    if (known !== undefined) return known;
    const extent = this.#extent(logId);
    const chunks = await listed(this.#repository, this.#keys.chunks(logId), parseChunkKey, {
      onSize: (key, [size = 0]) => size > CHUNK_BYTES && this.#largeChunks.set(key, size),
    });
    const pieces = [...chunks, ...(this.#recent.get(logId) ?? [])]
      .filter(({ from, to }) => to > extent.from && from < extent.to)
      .sort((a, b) => ascending(a.from, b.from));
    this.#pieces.set(logId, pieces);
    return pieces;
  }

  /**
   * Returns at least the slice with the record at `from`. If an object is damaged, another one with the same
   * record is tried.
   */
  async #readAt(logId: number, { from, to }: Span, maySkim: ChunkFilter): Promise<readonly Part[]> {
    const pieces = await this.#listPieces(logId);
    let damage: ArchiveProblem | undefined;
    for (const piece of findHolders(pieces, from)) {
      const skims = piece.to <= to && maySkim(piece);
      const found = await this.#load(logId, piece, skims);
      if (found.state === 'intact') return found.parts.filter((part) => part.to > from && part.from < to);
      damage ??= found.damage;
    }
    if (damage !== undefined) throw new ArchiveDamage(damage);
    const resumesAt = pieces.find((piece) => piece.from > from)?.from ?? to;
    throw new ArchiveDamage(this.#missing(logId, { from, to: resumesAt }));
  }

  async #load(logId: number, piece: Piece, skims = false): Promise<LoadedPiece> {
    const isChunk = 'key' in piece;
    if (!isChunk) return { state: 'intact', parts: sliceRun(piece, SLICE_BYTES) };
    const { key, from, to } = piece;
    const unreadable = (state: ArchiveProblem['state'], problem: string): LoadedPiece => ({
      state: 'unreadable',
      damage: { key, state, problem, records: { logId, from, to } },
    });
    const download = skims ? skimChunk : readRecordObject;
    const found = await download(this.#repository, key);
    if (found === undefined) return unreadable('missing', 'It no longer exists.');
    if (!found.ok) {
      await this.#repository.onDamage?.(key, found.problem);
      return unreadable('damaged', found.problem);
    }
    const { runs, index } = found.value;
    const [run] = runs;
    const matchesKey = run?.logId === logId && run.from === from && run.to === to;
    if (!matchesKey) return unreadable('damaged', 'It does not hold the records that its key states.');
    if (index !== undefined) return { state: 'intact', parts: [{ ...piece, index }] };
    return { state: 'intact', parts: sliceRun(run, SLICE_BYTES) };
  }

  #missing(logId: number, { from, to }: Span): ArchiveProblem {
    return toMissingRecords(this.#keys, { logId, from, to });
  }
}

export function toMissingRecords(keys: HistoryKeys, { logId, from, to }: LogGap): ArchiveProblem {
  return {
    key: keys.chunksFrom(logId, from),
    state: 'missing',
    problem: `No object holds records ${from} to ${to - 1n} of log ${logId}.`,
    records: { logId, from, to },
  };
}

/** Returns the records or facts of a part that lie in the span. An indexed part never ends after the span. */
function openPart(part: Part, { from, to }: Span): readonly ArchivedRecord[] | IndexedSpan {
  if ('index' in part) return { ...part, from, index: part.index.filter(({ lsn }) => lsn >= from) };
  const skipped = Math.max(0, Number(from - part.from));
  return decodeRun(part).slice(skipped, Number(to - part.from));
}

/** The pieces with this record. The one that reaches furthest comes first. */
function findHolders(pieces: readonly Piece[], lsn: bigint): Piece[] {
  return pieces.filter(({ from, to }) => from <= lsn && lsn < to).sort((a, b) => ascending(b.to, a.to));
}

/** The LSNs at which the first reads of a span begin, if no object is damaged. */
function predictReads(pieces: readonly Piece[], { from, to }: Span, count: number): bigint[] {
  const starts: bigint[] = [];
  for (let lsn = from; lsn < to && starts.length < count; lsn = findHolders(pieces, lsn)[0]?.to ?? to)
    starts.push(lsn);
  return starts;
}
