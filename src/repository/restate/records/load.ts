import { ascending, grouped, largest, omitUndefined, smallest } from '../../../core/compare.ts';
import {
  findExtent,
  type History,
  mergeProgress,
  type Progress,
} from '../../../core/restate/restore/history.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import {
  type ArchiveProblem,
  type Floor,
  type RecordObject,
  readCheckpoint,
  readFloor,
  readRecordObject,
  toProblem,
} from './format.ts';
import { type BatchRef, type HistoryKeys, parseBatchKey, parseChunkKey, parseNumberedKey } from './keys.ts';
import { continueFrom, type Run } from './runs.ts';

/** A history as the repository holds it at one moment. */
export interface LoadedHistory {
  /** Absent if no checkpoint of the history is readable. */
  readonly history?: History;
  /** The number of the newest checkpoint, readable or not. */
  readonly checkpoint: number;
  /** The progress of the newest readable checkpoint. */
  readonly compacted: Progress;
  /** For each log, the records that are only in batches so far. They end at the log's `next`. */
  readonly recent: ReadonlyMap<number, readonly Run[]>;
  readonly problems: readonly ArchiveProblem[];
  /** Those of the problems that may hide later records, although no hole shows it. */
  readonly unreadableEnd?: readonly ArchiveProblem[];
}

/**
 * `summary` reads only the newest batch of each writer, and assumes that the earlier ones are intact if they
 * are listed. `records` reads every batch that a checkpoint does not cover.
 */
type Depth = 'summary' | 'records';

const PARALLEL_READS = 16;

/**
 * Loads a history. A follower may compact it meanwhile and delete what was listed; the load then starts
 * again.
 */
export async function loadHistory(
  repository: Repository,
  keys: HistoryKeys,
  depth: Depth,
): Promise<LoadedHistory> {
  let numbers = await listCheckpoints(repository, keys);
  for (;;) {
    const loaded = await new Loader(repository, keys).load(numbers, depth);
    numbers = await listCheckpoints(repository, keys);
    // A newer checkpoint is harmless if nothing that this load needed was deleted.
    const isStable = numbers.at(-1) === loaded.checkpoint;
    if (isStable || (loaded.isWhole && loaded.problems.length === 0 && numbers.includes(loaded.checkpoint)))
      return loaded;
  }
}

/**
 * Lists the numbers of the checkpoints. It includes a missing checkpoint if batches were written under it,
 * because the history would otherwise appear to end early without any damage.
 */
async function listCheckpoints(repository: Repository, keys: HistoryKeys): Promise<number[]> {
  const numbers = [0, ...(await listed(repository, keys.checkpoints, parseNumberedKey))];
  const newest = numbers.at(-1) ?? 0;
  const batches = await listed(
    repository,
    newest === 0 ? keys.batches : keys.batchesAfter(newest + 1),
    parseBatchKey,
  );
  const referenced = batches.at(-1)?.checkpoint ?? 0;
  return referenced > newest ? [...numbers, referenced] : numbers;
}

class Loader {
  readonly #repository: Repository;
  readonly #keys: HistoryKeys;
  readonly #problems: ArchiveProblem[] = [];

  constructor(repository: Repository, keys: HistoryKeys) {
    this.#repository = repository;
    this.#keys = keys;
  }

  async load(
    numbers: readonly number[],
    depth: Depth,
  ): Promise<LoadedHistory & { readonly isWhole: boolean }> {
    const checkpoint = numbers.at(-1) ?? 0;
    const problems = this.#problems;
    const saved = await this.#readNewestCheckpoint(numbers);
    if (saved === undefined)
      return {
        checkpoint,
        compacted: { logs: [] },
        recent: new Map(),
        problems,
        unreadableEnd: problems,
        isWhole: false,
      };
    const isDamaged = problems.length > 0;
    const writers = await this.#listBatches(checkpoint);
    const summary = depth === 'summary' && !isDamaged ? await this.#summarize(saved, writers) : undefined;
    const { progress, recent } =
      summary === undefined
        ? await this.#replay(saved, writers, isDamaged)
        : { progress: summary, recent: new Map() };
    const history = await this.#applyFloors({ ...saved, ...progress });
    return {
      history,
      checkpoint,
      compacted: saved,
      recent,
      problems,
      unreadableEnd: findUnreadableEnd(writers, problems),
      isWhole: (history.completeUntil ?? 0) > (saved.completeUntil ?? 0),
    };
  }

  async #readNewestCheckpoint(numbers: readonly number[]): Promise<History | undefined> {
    for (const number of numbers.toReversed()) {
      const found = await readCheckpoint(this.#repository, this.#keys, number);
      if (found?.ok) return found.value;
      this.#problems.push(toProblem(this.#keys.checkpoint(number), found));
    }
    return undefined;
  }

  /**
   * Lists each writer's batches in ascending order. A writer keeps adding batches under the previous
   * checkpoint until it learns of the newest one.
   */
  async #listBatches(checkpoint: number): Promise<BatchRef[][]> {
    const refs: BatchRef[] = [];
    for (const number of checkpoint === 0 ? [0] : [checkpoint - 1, checkpoint])
      refs.push(...(await listed(this.#repository, this.#keys.batchesAfter(number), parseBatchKey)));
    // Writer ids sort by time, so a writer comes after the one whose batches it continues.
    refs.sort((a, b) => ascending(a.writer, b.writer) || a.sequence - b.sequence);
    return [...grouped(refs, ({ writer }) => writer).values()];
  }

  /**
   * Returns `undefined` if a batch is missing or damaged, because only a replay can then tell how far the
   * records reach.
   */
  async #summarize(saved: Progress, writers: readonly BatchRef[][]): Promise<Progress | undefined> {
    let progress = saved;
    for (const refs of writers) {
      const [first, last] = [refs[0], refs.at(-1)];
      if (first === undefined || last === undefined) continue;
      if (last.sequence - first.sequence + 1 !== refs.length) return undefined;
      const describe = ({ key }: BatchRef) => readRecordObject(this.#repository, key, () => false);
      const oldest = await describe(first);
      const newest = first === last ? oldest : await describe(last);
      if (!oldest?.ok || !newest?.ok || !followsOn(oldest.value, progress)) return undefined;
      progress = mergeProgress(progress, newest.value.progress ?? saved);
    }
    return progress;
  }

  async #replay(
    saved: Progress,
    writers: readonly BatchRef[][],
    isCheckpointDamaged: boolean,
  ): Promise<{ progress: Progress; recent: Map<number, Run[]> }> {
    const batches: RecordObject[] = [];
    for (const refs of writers) batches.push(...(await this.#readBack(refs, saved)));
    const claimed = batches.reduce((all, { progress }) => mergeProgress(all, progress ?? all), saved);
    const runs = grouped(
      batches.flatMap((batch) => batch.runs),
      ({ logId }) => logId,
    );
    const recent = new Map<number, Run[]>();
    const reach = new Map<number, bigint>();
    for (const { logId, from } of claimed.logs) {
      const stated = findExtent(saved, logId)?.next ?? from;
      const compacted = isCheckpointDamaged ? await this.#findEndOfChunks(logId, stated) : stated;
      const continued = continueFrom(runs.get(logId) ?? [], compacted);
      recent.set(logId, continued);
      reach.set(logId, continued.at(-1)?.to ?? compacted);
    }
    let progress = saved;
    for (const { completeUntil, clockEpoch, recordsUntil, logs, ...following } of batches.flatMap(
      (batch) => batch.progress ?? [],
    )) {
      const held = logs.filter(({ logId, next }) => next <= (reach.get(logId) ?? 0n));
      const isComplete = completeUntil !== undefined && held.length === logs.length;
      progress = mergeProgress(progress, {
        ...following,
        logs: held,
        ...(isComplete && { completeUntil, ...omitUndefined({ clockEpoch, recordsUntil }) }),
      });
    }
    for (const { logId, next } of claimed.logs) this.#reportHole(logId, reach.get(logId) ?? next, next);
    return { progress, recent };
  }

  /** Reads one writer's batches from the newest backwards, until the checkpoint covers the rest. */
  async #readBack(refs: readonly BatchRef[], saved: Progress): Promise<RecordObject[]> {
    const isPending = ({ logId, to }: Omit<Run, 'bytes'>): boolean =>
      to > (findExtent(saved, logId)?.next ?? 0n);
    const batches: RecordObject[] = [];
    for (let end = refs.length; end > 0; end -= PARALLEL_READS) {
      const group = refs.slice(Math.max(0, end - PARALLEL_READS), end);
      const read = await TaskPool.each(group, PARALLEL_READS, async ({ key }) => {
        const found = await readRecordObject(this.#repository, key, isPending);
        if (found?.ok) return [found.value];
        // A batch that has disappeared was compacted. If its records are needed, they are reported as a hole.
        if (found !== undefined) this.#problems.push(toProblem(key, found));
        return [];
      });
      batches.push(...read.flat());
      if (read.flat().some((batch) => followsOn(batch, saved))) break;
    }
    return batches;
  }

  async #findEndOfChunks(logId: number, from: bigint): Promise<bigint> {
    const chunks = await listed(this.#repository, this.#keys.chunks(logId), parseChunkKey);
    return chunks.map(({ to }) => to).reduce(largest, from);
  }

  async #applyFloors(history: History): Promise<History> {
    const floors = new Map((await this.#readNewestFloor()).map(({ logId, from }) => [logId, from]));
    const logs = history.logs.map((log) => ({
      ...log,
      from: smallest(log.next, largest(log.from, floors.get(log.logId) ?? 0n)),
    }));
    return { ...history, logs };
  }

  async #readNewestFloor(): Promise<Floor> {
    const numbers = await listed(this.#repository, this.#keys.floors, parseNumberedKey);
    for (const key of numbers.toReversed().map((number) => this.#keys.floor(number))) {
      const found = await readFloor(this.#repository, key);
      if (found?.ok) return found.value;
      if (found !== undefined) this.#problems.push(toProblem(key, found));
    }
    return [];
  }

  #reportHole(logId: number, from: bigint, to: bigint): void {
    if (from >= to) return;
    this.#problems.push({
      key: this.#keys.batches,
      state: 'missing',
      problem: `No intact batch holds record ${from} of log ${logId}, so the later records cannot be used.`,
      records: { logId, from, to },
    });
  }
}

/**
 * The last batch of any writer may be the newest, unless another writer has an intact one under a later checkpoint.
 * Without batches, the history ends with its checkpoints.
 */
function findUnreadableEnd(
  writers: readonly BatchRef[][],
  problems: readonly ArchiveProblem[],
): ArchiveProblem[] {
  const lasts = writers.flatMap((refs) => refs.at(-1) ?? []);
  if (lasts.length === 0) return problems.filter(({ key }) => key.includes('/checkpoints/'));
  const intact = lasts.filter((ref) => !problems.some(({ key }) => key === ref.key));
  const newest = lasts.filter((ref) => !intact.some(({ checkpoint }) => checkpoint > ref.checkpoint));
  return problems.filter(({ key }) => newest.some((ref) => ref.key === key));
}

/** Whether `saved` covers everything that the batch's writer had archived before this batch. */
export function followsOn({ runs, progress }: RecordObject, saved: Progress): boolean {
  return (progress?.logs ?? []).every(({ logId, from, next }) => {
    const before = runs.find((run) => run.logId === logId)?.from ?? next;
    return before <= (findExtent(saved, logId)?.next ?? from);
  });
}
