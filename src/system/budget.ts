import { sumBy } from '../core/compare.ts';
import type { Entry } from '../core/native/chain.ts';
import { MIB } from '../core/quantities.ts';
import { Semaphore } from './concurrency.ts';
import { type WholeRead, WholeReads } from './wholeReads.ts';

/**
 * The shares of the usual limit of 1,024 open files. The rest is left for the MetaStore, the state directory and Node.
 * A socket stays open between requests, so these are fixed shares and not one pool.
 */
export const OPEN_FILES = { directories: 64, bucket: 128, logServers: 384 } as const;
const SOCKETS_PER_SERVER = { least: 4, most: 32 };

/** The number of connections to each LogServer of a cluster of this size. */
export function shareSockets(servers: number): number {
  const { least, most } = SOCKETS_PER_SERVER;
  return Math.max(least, Math.min(most, Math.floor(OPEN_FILES.logServers / servers)));
}

/** A task holds about this much of a long log or a large file at a time. */
export const TASK_BYTES: number = 20 * MIB;
/** Such a task can take hours, so all of them together must leave room for the short tasks. */
const LONG_TASKS_BYTES = 3 * TASK_BYTES;

/**
 * The shares of a command's 500 MB. The rest is left for Node, for the names of objects, and for garbage that is not
 * collected yet.
 */
export const MEMORY_BYTES: Readonly<
  Record<'tasks' | 'toServers' | 'toRepository' | 'readByPlan' | 'wholeReads', number>
> = {
  tasks: LONG_TASKS_BYTES + TASK_BYTES,
  /** The entries that are under way to servers. */
  toServers: 24 * MIB,
  /** The objects that a backup is uploading. Each is also held in its compressed and its encrypted form. */
  toRepository: 36 * MIB,
  /** The objects that the plan of a restore has read, and keeps so that the apply need not download them again. */
  readByPlan: 64 * MIB,
  /** The files, objects and replies that are arriving, unless a task has counted them. */
  wholeReads: 32 * MIB,
};
/** A record of Restate can be larger than the whole budget. */
const LARGE_OBJECT_BYTES = 16 * MIB;

/** The memory of an entry besides its payload: the object, its position, its checksum and the view of its bytes. */
export const ENTRY_OVERHEAD_BYTES = 200;

export function weighEntry({ payload }: Entry): number {
  return ENTRY_OVERHEAD_BYTES + payload.length;
}

/**
 * Limits the memory and the open files of all concurrent work of a command. Tasks are served in order. A task that
 * holds memory must not ask for more, because it could wait for itself.
 */
export class Budget {
  readonly #bytes: Semaphore;
  readonly #longTasks = new Semaphore(LONG_TASKS_BYTES);
  readonly #uploads = new Semaphore(MEMORY_BYTES.toRepository);
  readonly #files = new Semaphore(OPEN_FILES.directories);
  readonly #wholeReads = new WholeReads(MEMORY_BYTES.wholeReads);
  /** The reads whose entries are not counted yet. Each may return one entry of the greatest size. */
  readonly #firstReads = new Semaphore(8);

  constructor(bytes: number = MEMORY_BYTES.tasks) {
    this.#bytes = new Semaphore(bytes);
  }

  /** Runs a short task that holds this many bytes. It counts as `TASK_BYTES` at most, so no long task delays it. */
  take<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    return bytes === 0 ? work() : this.#bytes.take(work, Math.min(bytes, TASK_BYTES));
  }

  /** Runs a task that works through this many bytes, and holds at most `heldBytes` of them at a time. */
  takeForCopy<T>(bytes: number, work: () => Promise<T>, heldBytes: number = TASK_BYTES): Promise<T> {
    if (bytes < TASK_BYTES) return this.take(bytes, work);
    const weight = Math.min(bytes, heldBytes);
    return this.#longTasks.take(() => this.#bytes.take(work, weight), weight);
  }

  /** Runs a task that holds several copies of an object of at most `size` bytes. Large objects take turns. */
  takeForObject<T>(size: number, work: () => Promise<T>): Promise<T> {
    return size < LARGE_OBJECT_BYTES ? work() : this.#bytes.take(work, LONG_TASKS_BYTES);
  }

  /**
   * Runs a task on entries whose size shows only when they are read. It counts as large if its first read has not
   * returned all `count` entries.
   */
  async takeForReading<Rest, T>(
    count: bigint,
    chunks: AsyncGenerator<readonly Entry[], Rest>,
    work: (chunks: AsyncGenerator<readonly Entry[], Rest>) => Promise<T>,
  ): Promise<T> {
    const endFirstRead = await this.#firstReads.enter(1);
    const unused = [
      await chunks.next().catch((error: unknown) => {
        endFirstRead();
        throw error;
      }),
    ];
    const bytes = sumBy(unused, (first) => {
      if (first.done) return 0;
      return first.value.length < count ? TASK_BYTES : sumBy(first.value, weighEntry);
    });
    async function* all(): AsyncGenerator<readonly Entry[], Rest> {
      // The first chunk leaves the list, so that it is not retained until the task ends.
      for (let first = unused.pop(); first !== undefined; first = unused.pop()) {
        if (first.done) return first.value;
        yield first.value;
      }
      return yield* chunks;
    }
    return await this.takeForCopy(bytes, () => {
      endFirstRead();
      return work(all());
    });
  }

  /** Waits until a task may upload an object beside its other work. It must call the result when the upload has ended. */
  enterUpload(bytes: number): Promise<() => void> {
    return this.#uploads.enter(bytes);
  }

  /** Begins to count a file, an object or a reply as it arrives. A task may do this while it holds memory or a file. */
  beginRead(): WholeRead {
    return this.#wholeReads.begin();
  }

  /** Runs a task that has one file open at a time. Except in `beginRead`, it must not wait for the budget. */
  takeFile<T>(work: () => Promise<T>): Promise<T> {
    return this.#files.take(work);
  }
}

/** A process runs one command. Only a simulation, which has many processes in one, needs further budgets. */
export const processBudget: Budget = new Budget();
