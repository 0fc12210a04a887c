import type { Span } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import {
  type ArchivedRecord,
  findExtent,
  type History,
  mergeProgress,
} from '../../../core/restate/restore/history.ts';
import { listed, type Repository } from '../../repository.ts';
import { type ArchiveProblem, type RecordObject, readRecordObject, toProblem } from './format.ts';
import { ArchiveDamage, HistoryReader } from './historyReader.ts';
import { type BatchRef, type HistoryKeys, parseBatchKey, parseNumberedKey } from './keys.ts';
import { followsOn, loadHistory } from './load.ts';
import type { RecordArchive } from './recordArchive.ts';
import { continueFrom, decodeRun, type Run } from './runs.ts';

interface Listing {
  readonly checkpoint: number;
  /** The newest batch of each writer. */
  readonly newest: Map<string, BatchRef>;
}

interface Loaded extends Listing {
  readonly reader: HistoryReader;
  readonly recent: Map<number, readonly Run[]>;
  history: History;
}

/**
 * After this many polls without a batch, the history is listed, which finds new writers and skipped batches.
 */
const MISSES_BEFORE_LISTING = 6;
/**
 * How many batches each round trip of a poll requests. A reader that took them one at a time would never reach
 * the end if a request lasts longer than the writer's interval, as it can between regions.
 */
const READ_AHEAD = [1, 1, 4, 16, 32, 32, 32];

/**
 * Reads a history while it grows. Loading a history reads every batch since its last checkpoint, so a poll
 * instead asks for the key that each writer will use next.
 */
export class HistoryTail {
  readonly #repository: Repository;
  readonly #keys: HistoryKeys;
  #loaded: Loaded;
  #misses = 0;

  private constructor(repository: Repository, keys: HistoryKeys, loaded: Loaded) {
    this.#repository = repository;
    this.#keys = keys;
    this.#loaded = loaded;
  }

  /** Throws `ArchiveDamage` if no checkpoint of the history is readable. */
  static async open(archive: RecordArchive, number: number): Promise<HistoryTail> {
    const keys = archive.keys(number);
    return new HistoryTail(archive.repository, keys, await load(archive.repository, keys));
  }

  get history(): History {
    return this.#loaded.history;
  }

  get problems(): readonly ArchiveProblem[] {
    return this.#loaded.reader.problems;
  }

  async poll(): Promise<void> {
    this.#misses += 1;
    const continued = await Promise.all([...this.#loaded.newest.values()].map((ref) => this.#readAfter(ref)));
    if (continued.includes(false) || (this.#misses >= MISSES_BEFORE_LISTING && (await this.#hasMissed())))
      this.#loaded = await load(this.#repository, this.#keys);
  }

  /** Like `HistoryReader.read`. */
  async *read(logId: number, { from, to }: Span): AsyncIterable<readonly ArchivedRecord[]> {
    const runs = this.#loaded.recent.get(logId) ?? [];
    yield* this.#loaded.reader.read(logId, { from, to: smallest(to, runs[0]?.from ?? to) });
    for (const run of runs.filter((one) => largest(one.from, from) < smallest(one.to, to)))
      yield decodeRun(run).slice(Number(largest(from - run.from, 0n)), Number(to - run.from));
  }

  /** Adds a writer's new batches. Returns false if the history must be loaded again. */
  async #readAfter(last: BatchRef): Promise<boolean> {
    let { sequence } = last;
    for (const count of READ_AHEAD) {
      const keys = Array.from({ length: count }, (_, index) =>
        this.#keys.batch({ ...last, sequence: sequence + index + 1 }),
      );
      const objects = await Promise.all(keys.map((key) => readRecordObject(this.#repository, key)));
      for (const [index, key] of keys.entries()) {
        const found = objects[index];
        if (found === undefined) return sequence > last.sequence || !(await this.#hasMoved(last));
        if (!found.ok || !followsOn(found.value, this.history)) return false;
        sequence += 1;
        this.#add(found.value);
        this.#loaded.newest.set(last.writer, { ...last, key, sequence });
        this.#misses = 0;
      }
    }
    return true;
  }

  /** Whether the writer continues after a new checkpoint. Only every second poll without a batch asks. */
  async #hasMoved(last: BatchRef): Promise<boolean> {
    if (this.#misses % 2 === 1) return false;
    const moved = this.#keys.batch({ ...last, sequence: last.sequence + 1, checkpoint: last.checkpoint + 1 });
    return (await readRecordObject(this.#repository, moved)) !== undefined;
  }

  #add({ runs, progress }: RecordObject): void {
    const { recent, history } = this.#loaded;
    for (const { logId, from } of progress?.logs ?? []) {
      const own = runs.filter((run) => run.logId === logId);
      const added = continueFrom(own, findExtent(history, logId)?.next ?? from);
      if (added.length > 0) recent.set(logId, [...(recent.get(logId) ?? []), ...added]);
    }
    this.#loaded.history = { ...history, ...mergeProgress(history, progress ?? history) };
  }

  async #hasMissed(): Promise<boolean> {
    const { checkpoint, newest } = await list(this.#repository, this.#keys);
    this.#misses = 0;
    const isUnread = ({ writer, key }: BatchRef): boolean => this.#loaded.newest.get(writer)?.key !== key;
    return checkpoint !== this.#loaded.checkpoint || [...newest.values()].some(isUnread);
  }
}

async function list(repository: Repository, keys: HistoryKeys): Promise<Listing> {
  const checkpoint = (await listed(repository, keys.checkpoints, parseNumberedKey)).at(-1) ?? 0;
  const newest = new Map<string, BatchRef>();
  for (const number of checkpoint === 0 ? [0] : [checkpoint - 1, checkpoint])
    for (const ref of await listed(repository, keys.batchesAfter(number), parseBatchKey))
      newest.set(ref.writer, ref);
  return { checkpoint, newest };
}

/** The listing comes first, so a batch that is written meanwhile is read twice instead of being skipped. */
async function load(repository: Repository, keys: HistoryKeys): Promise<Loaded> {
  const listing = await list(repository, keys);
  const { history, ...loaded } = await loadHistory(repository, keys, 'records');
  if (history === undefined) throw new ArchiveDamage(loaded.problems[0] ?? toProblem(keys.checkpoint(0)));
  const reader = new HistoryReader(repository, keys, { ...loaded, history });
  return { ...listing, reader, history, recent: new Map(loaded.recent) };
}
