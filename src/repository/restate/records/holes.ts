import { largest, smallest } from '../../../core/compare.ts';
import { findExtent, type History, type LogExtent } from '../../../core/restate/restore/history.ts';
import type { Repository } from '../../repository.ts';
import { listChunksFrom } from './chunkListing.ts';
import { toMissingRecords } from './historyReader.ts';
import { type ChunkRef, type HistoryKeys, parseChunkKey } from './keys.ts';
import type { LoadedHistory } from './load.ts';
import type { Hole } from './restorable.ts';

/** The result of listing the chunks of one log. */
export interface LogListing {
  readonly log: LogExtent;
  readonly holes: readonly Hole[];
  readonly chunks: number;
  /** Whether the listing began after the log's first record. */
  readonly isPartial: boolean;
}

/** Returns the records that must be in chunks. Loading the history has already checked the batches. */
export function listCompactedExtents({
  history,
  recent,
  compacted,
}: LoadedHistory & { readonly history: History }): LogExtent[] {
  const logs = history.logs.map((log) => {
    const runs = recent.get(log.logId);
    const next = runs ? (runs[0]?.from ?? log.next) : (findExtent(compacted, log.logId)?.next ?? log.from);
    return { ...log, next };
  });
  return logs.filter(({ from, next }) => from < next);
}

/**
 * Finds the records that no chunk holds. The records before `start` are examined only if a later one is
 * missing.
 */
export async function findHoles(
  repository: Repository,
  keys: HistoryKeys,
  log: LogExtent,
  start: bigint,
): Promise<LogListing> {
  const from = smallest(start, log.next - 1n);
  if (from > log.from) {
    const recent = new HoleFinder(keys, { ...log, from });
    for (const chunk of await listChunksFrom(repository, keys, log, from)) recent.add(chunk);
    if (recent.finish().length === 0) return { log, holes: [], chunks: recent.chunks, isPartial: true };
  }
  const whole = new HoleFinder(keys, log);
  for await (const key of repository.list(keys.chunks(log.logId))) {
    const chunk = parseChunkKey(key);
    if (chunk !== undefined) whole.add(chunk);
  }
  return { log, holes: whole.finish(), chunks: whole.chunks, isPartial: false };
}

/** Takes the chunks in the order of their keys, and keeps none of them in memory. */
class HoleFinder {
  chunks = 0;
  readonly #keys: HistoryKeys;
  readonly #log: LogExtent;
  readonly #holes: Hole[] = [];
  #reached: bigint;
  /** The highest creation time since the last hole. */
  #newest: bigint | undefined;

  constructor(keys: HistoryKeys, log: LogExtent) {
    this.#keys = keys;
    this.#log = log;
    this.#reached = log.from;
  }

  add({ from, to, newest }: ChunkRef): void {
    this.chunks += 1;
    if (to <= this.#log.from || from >= this.#log.next) return;
    this.#noteHoleBefore(from);
    this.#reached = largest(this.#reached, to);
    this.#newest = largest(this.#newest ?? newest, newest);
  }

  finish(): Hole[] {
    this.#noteHoleBefore(this.#log.next);
    return this.#holes;
  }

  #noteHoleBefore(to: bigint): void {
    if (to <= this.#reached) return;
    const records = { logId: this.#log.logId, from: this.#reached, to };
    const intactUntil = this.#newest === undefined ? 0 : Number(this.#newest / 1_000_000n) - 1;
    this.#holes.push({ ...records, intactUntil, problem: toMissingRecords(this.#keys, records) });
    this.#newest = undefined;
  }
}
