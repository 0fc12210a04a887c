import { type History, hasHadFollower, isFollowed } from '../../../core/restate/restore/history.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import { type ArchiveProblem, encodeCheckpoint, toProblem } from './format.ts';
import { ArchiveDamage, HistoryReader } from './historyReader.ts';
import { HistoryWriter } from './historyWriter.ts';
import { clusterPrefix, HistoryKeys, historiesPrefix, parseHistoryNumber, parseNumberedKey } from './keys.ts';
import { loadHistory } from './load.ts';

export interface ArchiveSummary {
  /** Oldest first. */
  readonly histories: readonly History[];
  readonly problems: readonly ArchiveProblem[];
}

const PARALLEL_HISTORIES = 8;

/**
 * The archived records of one Restate cluster, as a sequence of histories. Every call may throw `PortError`.
 */
export class RecordArchive {
  readonly repository: Repository;
  readonly fingerprint: bigint;

  constructor(repository: Repository, fingerprint: bigint) {
    this.repository = repository;
    this.fingerprint = fingerprint;
  }

  /**
   * The numbers of the histories, ascending. Every checkpoint describes its history, so a history whose start
   * is missing is found by its other objects.
   */
  async listNumbers(): Promise<number[]> {
    const [started, firstKey] = await Promise.all([
      listed(this.repository, historiesPrefix(this.fingerprint), parseNumberedKey),
      this.#findFirstKey(clusterPrefix(this.fingerprint)),
    ]);
    const oldestStored = parseHistoryNumber(firstKey ?? '') ?? Infinity;
    const oldest = Math.min(oldestStored, started[0] ?? Infinity);
    const numbers: number[] = [];
    for (let number = oldest; number < Infinity; number += 1) {
      const { prefix, checkpoints } = this.keys(number);
      // A slow writer may add a batch to a history that was pruned, but the newest history is never pruned.
      const isNewer = number > (started.at(-1) ?? 0);
      if (started.includes(number) || (await this.#findFirstKey(isNewer ? prefix : checkpoints)))
        numbers.push(number);
      else if (isNewer) break;
    }
    return numbers;
  }

  /** Takes a single request. */
  async isEmpty(): Promise<boolean> {
    return (await this.#findFirstKey(clusterPrefix(this.fingerprint))) === undefined;
  }

  /**
   * Describes every history with a few requests each, however many records it holds. It does not list the
   * chunks.
   */
  async summarize(): Promise<ArchiveSummary> {
    const loaded = await TaskPool.each(await this.listNumbers(), PARALLEL_HISTORIES, (number) =>
      loadHistory(this.repository, this.keys(number), 'summary'),
    );
    return {
      histories: loaded.flatMap(({ history }) => history ?? []),
      problems: loaded.flatMap(({ problems }) => problems),
    };
  }

  /** Opens a history for reading. Throws `ArchiveDamage` if none of its checkpoints is readable. */
  async open(number: number): Promise<HistoryReader> {
    const keys = this.keys(number);
    const { history, ...loaded } = await loadHistory(this.repository, keys, 'records');
    if (history !== undefined) return new HistoryReader(this.repository, keys, { ...loaded, history });
    throw new ArchiveDamage(loaded.problems[0] ?? toProblem(keys.checkpoint(0)));
  }

  /** Like `open`, for the newest history. Returns `undefined` if there is none. */
  async openNewest(): Promise<HistoryReader | undefined> {
    const newest = (await this.listNumbers()).at(-1);
    return newest === undefined ? undefined : await this.open(newest);
  }

  /**
   * Continues a history after its last readable record. Returns `undefined` if none of its checkpoints is
   * readable.
   */
  async resume(number: number, writerId: string): Promise<HistoryWriter | undefined> {
    const keys = this.keys(number);
    const { history, ...loaded } = await loadHistory(this.repository, keys, 'records');
    return history && new HistoryWriter(this.repository, keys, { ...loaded, history, id: writerId });
  }

  /** Whether another writer has got further than this one, in the same history or by beginning a later one. */
  async reachesBeyond(writer: HistoryWriter): Promise<boolean> {
    const newest = (await this.listNumbers()).at(-1) ?? 0;
    return newest > writer.history.number || (await writer.isOvertaken());
  }

  /**
   * Starts a history whose logs are still empty. Returns `undefined` if another writer has taken the number.
   */
  async begin(history: History, writerId: string): Promise<HistoryWriter | undefined> {
    const keys = this.keys(history.number);
    const key = keys.checkpoint(0);
    if ((await this.repository.putIfAbsent(key, encodeCheckpoint(key, history))) === 'exists')
      return undefined;
    return new HistoryWriter(this.repository, keys, {
      history,
      checkpoint: 0,
      compacted: history,
      recent: new Map(),
      id: writerId,
    });
  }

  /**
   * Records that the followers so far were stopped deliberately, so that the archive is no longer expected to
   * keep up.
   */
  async stopFollowing(writerId: string): Promise<void> {
    const { histories } = await this.summarize();
    const newest = histories.at(-1);
    const isStopped = histories.some(hasHadFollower) && !histories.some((one) => isFollowed(one, histories));
    if (newest === undefined || isStopped) return;
    const stoppedAfter = Math.max(...histories.map(({ followedAt = 0 }) => followedAt));
    await (await this.resume(newest.number, writerId))?.append([], { stoppedAfter, logs: [] });
  }

  keys(number: number): HistoryKeys {
    return new HistoryKeys(this.fingerprint, number);
  }

  async #findFirstKey(prefix: string): Promise<string | undefined> {
    for await (const key of this.repository.list(prefix)) return key;
    return undefined;
  }
}
