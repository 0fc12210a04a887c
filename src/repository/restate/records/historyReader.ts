import { type Span, without } from '../../../core/archive.ts';
import { ascending, largest } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { type ArchivedRecord, findExtent, type History } from '../../../core/restate/history.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import { type ArchiveProblem, readRecordObject } from './format.ts';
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

const PARALLEL_CHECKS = 4;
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
      to: group.to < to ? group.to : to,
      oldest: group.oldest,
      newest: group.newest,
    }));
    return { ranges, missing: without({ from, to }, ranges).map((span) => this.#missing(logId, span)) };
  }

  /**
   * Yields the records [from, to) in order, from verified objects, and downloads the next object meanwhile.
   * Throws `ArchiveDamage` at the first record that cannot be read.
   */
  async *read(logId: number, { from, to }: Span): AsyncIterable<readonly ArchivedRecord[]> {
    let pending = from < to ? this.#readAt(logId, { from, to }) : undefined;
    for (let next = from; pending !== undefined; ) {
      const slices: readonly RunSlice[] = await pending;
      const start = next;
      next = slices.at(-1)?.to ?? to;
      pending = next < to ? this.#readAt(logId, { from: next, to }) : undefined;
      // The caller may stop before it needs the next object.
      pending?.catch(() => {});
      for (const slice of slices)
        yield decodeRun(slice).slice(Math.max(0, Number(start - slice.from)), Number(to - slice.from));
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
      const to = piece.to < extent.to ? piece.to : extent.to;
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
      const found = await this.#load(logId, piece);
      return { piece, damage: 'problem' in found ? found : undefined };
    });
    const intact = checked.flatMap(({ piece, damage }) => (damage === undefined ? [piece] : []));
    const damaged = checked.flatMap(({ piece, damage }): ArchiveProblem[] => {
      if (damage === undefined) return [];
      const { records: _, ...harmless } = damage;
      return [without(piece, intact).length > 0 ? damage : harmless];
    });
    const missing = without(span, pieces).map((hole) => this.#missing(logId, hole));
    return [...damaged, ...missing].sort((a, b) =>
      ascending(a.records?.from ?? span.to, b.records?.from ?? span.to),
    );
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
    const chunks = await listed(this.#repository, this.#keys.chunks(logId), parseChunkKey);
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
  async #readAt(logId: number, { from, to }: Span): Promise<readonly RunSlice[]> {
    const pieces = await this.#listPieces(logId);
    let damage: ArchiveProblem | undefined;
    const holding = pieces.filter((piece) => piece.from <= from && from < piece.to);
    for (const piece of holding.sort((a, b) => ascending(b.to, a.to))) {
      const found = await this.#load(logId, piece);
      if (!('problem' in found)) return found.filter((slice) => slice.to > from && slice.from < to);
      damage ??= found;
    }
    const resumesAt = pieces.find((piece) => piece.from > from)?.from ?? to;
    throw new ArchiveDamage(damage ?? this.#missing(logId, { from, to: resumesAt }));
  }

  async #load(logId: number, piece: Piece): Promise<RunSlice[] | ArchiveProblem> {
    if (!('key' in piece)) return sliceRun(piece, SLICE_BYTES);
    const { key, from, to } = piece;
    const records = { logId, from, to };
    const found = await readRecordObject(this.#repository, key);
    if (found === undefined) return { key, state: 'missing', problem: 'It no longer exists.', records };
    if (!found.ok) return { key, state: 'damaged', problem: found.problem, records };
    const [run] = found.value.runs;
    if (run?.logId === logId && run.from === from && run.to === to) return sliceRun(run, SLICE_BYTES);
    return { key, state: 'damaged', problem: 'It does not hold the records that its key states.', records };
  }

  #missing(logId: number, { from, to }: Span): ArchiveProblem {
    return {
      key: this.#keys.chunksFrom(logId, from),
      state: 'missing',
      problem: `No object holds records ${from} to ${to - 1n} of log ${logId}.`,
      records: { logId, from, to },
    };
  }
}
