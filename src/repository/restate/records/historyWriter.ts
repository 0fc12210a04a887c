import { sumBy } from '../../../core/compare.ts';
import { HOUR_MS } from '../../../core/quantities.ts';
import {
  findExtent,
  type History,
  mergeProgress,
  type Progress,
} from '../../../core/restate/restore/history.ts';
import { processBudget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import type { DecodeFacts } from './factIndex.ts';
import { CHUNK_BYTES, encodeBatch, encodeCheckpoint, encodeChunk, readCheckpoint } from './format.ts';
import { type HistoryKeys, parseBatchKey, parseNumberedKey } from './keys.ts';
import { type LoadedHistory, loadHistory } from './load.ts';
import type { ObjectLocks } from './objectLocks.ts';
import { dropBelow, groupRuns, type PackedRun, packRun } from './packedRuns.ts';
import { continueFrom, joinSpans, type Run } from './runs.ts';

type PendingRuns = Map<number, readonly PackedRun[]>;

interface Compaction {
  /** Whether this writer lags. */
  readonly isBehind?: boolean;
  /** Without it, the chunks get no index. */
  readonly decodeFacts?: DecodeFacts;
}

const PARALLEL_WRITES = 4;
/**
 * Compacted batches and replaced checkpoints stay this long. A sync tool lists first and copies later, so it
 * needs the objects that it has listed, and does not know the chunks that have replaced them.
 */
const KEEP_REPLACED_MS = HOUR_MS;
/** Every reader lists the checkpoints, so they must fit one page even if that shortens the time above. */
const MOST_CHECKPOINTS = 500;

/**
 * Adds records to one history. `append` makes them durable at once, in one small batch for all logs.
 * `compact` later copies them into large chunks of one log each, and `cleanUp` deletes the batches.
 *
 * Several writers may add to the same history without a lock. They archive the same records, readers tolerate
 * overlaps, and a writer skips the records that another one's checkpoint covers. One `append` may run during
 * one `compact`.
 */
export class HistoryWriter {
  readonly #repository: Repository;
  readonly #keys: HistoryKeys;
  readonly #id: string;
  #history: History;
  #checkpoint: number;
  #sequence = 0;
  /** The progress of the newest checkpoint. */
  #covered: Progress;
  /** For each log, the records after the newest checkpoint. */
  readonly #pending: PendingRuns;

  /** `id` is alphanumeric and unique to this writer. */
  constructor(
    repository: Repository,
    keys: HistoryKeys,
    state: Omit<LoadedHistory, 'problems'> & { readonly history: History; readonly id: string },
  ) {
    this.#repository = repository;
    this.#keys = keys;
    this.#id = state.id;
    this.#history = state.history;
    this.#checkpoint = state.checkpoint;
    this.#covered = state.compacted;
    this.#pending = packAll(state.recent);
  }

  /** The history, as far as it is durable. */
  get history(): History {
    return this.#history;
  }

  /** The time up to which the records are in chunks. */
  get compactedUntil(): number {
    return this.#covered.completeUntil ?? this.#history.start.at;
  }

  /** The uncompressed size of the records that stay in memory until the next compaction. */
  get pendingBytes(): number {
    return sumBy([...this.#pending.values()].flat(), ({ sizeBytes }) => sizeBytes);
  }

  /**
   * Stores runs that continue their logs, and resolves once they are durable. `progress` describes the logs
   * after them. If this fails, the writer is unchanged and the same records may be appended again. Returns
   * the stored size.
   */
  async append(runs: readonly Run[], progress: Progress): Promise<number> {
    const history = { ...this.#history, ...mergeProgress(this.#history, progress) };
    for (const { logId, from, next } of history.logs) {
      const before = findExtent(this.#history, logId)?.next ?? from;
      const own = runs.filter((run) => run.logId === logId);
      if ((continueFrom(own, before).at(-1)?.to ?? before) !== next)
        throw new RangeError(`the records of log ${logId} do not lead from ${before} to ${next}`);
    }
    // A failed write may still succeed later, so its key is never used again.
    this.#sequence += 1;
    const key = this.#keys.batch({
      checkpoint: this.#checkpoint,
      writer: this.#id,
      sequence: this.#sequence,
    });
    const { number: _number, start: _start, ...stored } = history;
    const size = sumBy(runs, (run) => run.bytes.length);
    const { stored: bytes, packed } = await processBudget.takeForObject(size, async () => {
      const batch = await encodeBatch(key, { runs, progress: stored });
      await this.#repository.putIfAbsent(key, batch.stored);
      return batch;
    });
    for (const run of packed) this.#pending.set(run.logId, [...(this.#pending.get(run.logId) ?? []), run]);
    this.#history = history;
    return bytes.length;
  }

  /**
   * Adopts the checkpoints of other writers. Returns true if this writer was more than one checkpoint behind.
   * Readers look for batches only under the two newest checkpoints, so they then cannot see this writer's
   * pending records until it compacts them.
   */
  async adoptCheckpoints(): Promise<boolean> {
    const newest = await this.#findNewestCheckpoint();
    if (newest <= this.#checkpoint) return false;
    const isLeftBehind = newest > this.#checkpoint + 1;
    const found = await readCheckpoint(this.#repository, this.#keys, newest);
    this.#checkpoint = Math.max(this.#checkpoint, newest);
    if (found?.ok) this.#covered = mergeProgress(this.#covered, found.value);
    this.#dropCovered();
    return isLeftBehind;
  }

  /** Whether another writer has stored records beyond those of this one. */
  async isOvertaken(): Promise<boolean> {
    const newest = await this.#findNewestCheckpoint();
    const isAhead = (other: Progress | undefined): boolean =>
      other?.logs.some(({ logId, next }) => next > (findExtent(this.#history, logId)?.next ?? 0n)) === true;
    if (newest <= this.#checkpoint && !(await this.#hasOtherWriters())) return isAhead(this.#covered);
    return isAhead((await loadHistory(this.#repository, this.#keys, 'summary')).history);
  }

  /** Copies the pending records into chunks, and then writes a checkpoint that says so. */
  async compact({ isBehind = false, decodeFacts }: Compaction = {}): Promise<void> {
    await this.adoptCheckpoints();
    const { history, pending } = await this.#gatherPending(isBehind);
    const groups = [...pending.values()].flatMap((runs) => groupRuns(runs, CHUNK_BYTES));
    await TaskPool.each(groups, PARALLEL_WRITES, (runs) => this.#writeChunk(runs, decodeFacts));
    for (;;) {
      // A checkpoint must cover all that the previous one does, even if another writer is ahead of this one.
      const covered = mergeProgress(this.#covered, history);
      const number = this.#checkpoint + 1;
      const key = this.#keys.checkpoint(number);
      if (
        (await this.#repository.putIfAbsent(key, encodeCheckpoint(key, { ...history, ...covered }))) ===
        'created'
      ) {
        this.#checkpoint = Math.max(this.#checkpoint, number);
        this.#covered = mergeProgress(this.#covered, covered);
        this.#dropCovered();
        return;
      }
      await this.adoptCheckpoints();
      this.#checkpoint = Math.max(this.#checkpoint, number);
    }
  }

  /**
   * Deletes the checkpoints and batches that readers no longer use. It stops listing them at the first
   * refusal.
   */
  async cleanUp(): Promise<void> {
    const keys = listCompacted(this.#repository, this.#keys);
    for await (const key of keys) await this.#repository.delete(key);
  }

  /**
   * A checkpoint lets `cleanUp` delete the batches of other writers too. If one of them is ahead while this
   * writer cannot read a log, its records are compacted as well.
   */
  async #gatherPending(isBehind: boolean): Promise<{ history: History; pending: PendingRuns }> {
    if (isBehind && (await this.#hasOtherWriters())) {
      const { history, recent, problems } = await loadHistory(this.#repository, this.#keys, 'records');
      const isAhead = (history?.completeUntil ?? 0) > (this.#history.completeUntil ?? 0);
      if (history !== undefined && isAhead && problems.length === 0)
        return { history, pending: packAll(recent) };
    }
    this.#dropCovered();
    return { history: this.#history, pending: new Map(this.#pending) };
  }

  /** Lists only the checkpoints after the known one, because Object Lock keeps thousands of earlier ones. */
  async #findNewestCheckpoint(): Promise<number> {
    let newest = this.#checkpoint;
    const after = newest === 0 ? undefined : this.#keys.checkpoint(newest);
    for await (const key of this.#repository.list(this.#keys.checkpoints, { after }))
      newest = parseNumberedKey(key) ?? newest;
    return newest;
  }

  async #hasOtherWriters(): Promise<boolean> {
    for (const number of [Math.max(0, this.#checkpoint - 1), this.#checkpoint]) {
      const batches = await listed(this.#repository, this.#keys.batchesAfter(number), parseBatchKey);
      if (batches.some(({ writer }) => writer !== this.#id)) return true;
    }
    return false;
  }

  #dropCovered(): void {
    for (const { logId, next } of this.#covered.logs) {
      const runs = this.#pending.get(logId) ?? [];
      if (runs[0] !== undefined && runs[0].from < next) this.#pending.set(logId, dropBelow(runs, next));
    }
  }

  async #writeChunk(runs: readonly PackedRun[], decode: DecodeFacts | undefined): Promise<void> {
    const key = this.#keys.chunk(runs[0]?.logId ?? 0, joinSpans(runs));
    const size = sumBy(runs, ({ content }) => content.length);
    await processBudget.takeForObject(size, async () =>
      this.#repository.putIfAbsent(key, await encodeChunk(key, runs, decode)),
    );
  }
}

function packAll(recent: LoadedHistory['recent']): PendingRuns {
  return new Map([...recent].map(([logId, runs]) => [logId, runs.map(packRun)]));
}

/**
 * Yields the batches that readers and running syncs no longer need, and then their checkpoints, oldest
 * first. Without `now`, ages are measured from the newest checkpoint, and so by the store's own clock.
 */
export async function* listCompacted(
  repository: Repository,
  keys: HistoryKeys,
  { locks, now }: { readonly locks?: ObjectLocks; readonly now?: number } = {},
): AsyncIterable<string> {
  const checkpoints = await listed(repository, keys.checkpoints, parseNumberedKey);
  // The batches under a checkpoint were stored before the next one.
  const unlocked = (await locks?.takeUnlocked(checkpoints, (one) => keys.checkpoint(one))) ?? checkpoints;
  const settled = await findSettledCheckpoint(repository, keys, checkpoints, now);
  const oldestKept = Math.min(settled - 1, unlocked.at(-1) ?? 0);
  for await (const key of repository.list(keys.batches)) {
    const batch = parseBatchKey(key);
    if (batch !== undefined && batch.checkpoint >= oldestKept) break;
    if (batch !== undefined) yield key;
  }
  yield* checkpoints.filter((number) => number < oldestKept).map((number) => keys.checkpoint(number));
}

/** Returns the checkpoint that was the newest one `KEEP_REPLACED_MS` ago, or 0 if there was none. */
async function findSettledCheckpoint(
  repository: Repository,
  keys: HistoryKeys,
  checkpoints: readonly number[],
  now: number | undefined,
): Promise<number> {
  const newest = checkpoints.at(-1) ?? 0;
  if (newest < 2) return 0;
  const newestAt = await repository.storedAt?.(keys.checkpoint(newest));
  if (newestAt === undefined) return newest;
  const limit = (now ?? newestAt) - KEEP_REPLACED_MS;
  if (newestAt <= limit) return newest;
  let settled = checkpoints.at(-MOST_CHECKPOINTS - 1) ?? 0;
  for (const number of checkpoints.slice(-MOST_CHECKPOINTS, -1)) {
    if (((await repository.storedAt?.(keys.checkpoint(number))) ?? 0) > limit) break;
    settled = number;
  }
  return settled;
}
