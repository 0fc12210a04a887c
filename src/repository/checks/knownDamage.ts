import { attempt, ignorePortError, isPortError } from '../../core/errors.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { withMethods } from '../../system/ports.ts';
import { sameBytes } from '../documents.ts';
import { findOriginalKey } from '../native/inheritance/author.ts';
import type { Repository } from '../repository.ts';
import { NotReplaced } from '../repository.ts';
import { findUnreadable } from './content.ts';
import { type CheckedCluster, type Damage, openDamageReports } from './documents.ts';
import type { ObjectProblem } from './problem.ts';
import { toSentence } from './problem.ts';

const PARALLEL_REQUESTS = 8;

/**
 * The objects whose content a read has found to be damaged. A listing shows that an object is missing,
 * but not that it is damaged, so this knowledge is stored in the repository for the commands that only list.
 */
export class KnownDamage {
  /** The repository, as if the damaged objects did not exist. */
  readonly intact: Repository;
  readonly #repository: Repository;
  readonly #objects = new Map<string, Damage[number]>();
  #cluster: CheckedCluster | undefined;
  #isSaved = true;

  constructor(repository: Repository) {
    this.#repository = repository;
    this.intact = this.hideIn(repository);
  }

  /** Like `intact`, for another view of the same repository. */
  hideIn(repository: Repository): Repository {
    const intact = hideObjects(repository, {
      has: (key) => this.#objects.has(key),
      keys: () => this.#objects.keys(),
      delete: (key) => this.forget(key),
    });
    return withMethods(intact, {
      onDamage: async (key, problem) => {
        if (key.startsWith(`clusters/${this.#cluster}/`)) await this.add(key, problem);
        await repository.onDamage?.(key, problem);
      },
    });
  }

  static async read(repository: Repository, cluster: CheckedCluster): Promise<KnownDamage> {
    const damage = new KnownDamage(repository);
    await damage.load(cluster);
    return damage;
  }

  get problems(): ObjectProblem[] {
    return [...this.#objects.values()].map(({ key, problem }) => ({ key, state: 'damaged', problem }));
  }

  /**
   * Reads the stored report unless there are unsaved changes, and forgets objects that were deleted, or
   * replaced with intact content.
   */
  async load(cluster: CheckedCluster): Promise<void> {
    this.#cluster = cluster;
    if (this.#isSaved) {
      const stored = (await openDamageReports(this.#repository, cluster).newest()) ?? [];
      this.#objects.clear();
      for (const object of stored) this.#objects.set(object.key, object);
    }
    await TaskPool.each([...this.#objects.values()], PARALLEL_REQUESTS, (object) =>
      this.#checkIfReplaced(object),
    );
  }

  /** A new time shows only that the object was written. A repair may have failed, or been archived again. */
  async #checkIfReplaced({ key, storedAt: before }: Damage[number]): Promise<void> {
    const storedAt = await this.#repository.storedAt?.(key);
    if (storedAt === before) return;
    if (storedAt === undefined) return this.forget(key);
    const problem = await attempt(() => findUnreadable(this.#repository, key), 'denied');
    if (problem === undefined) return this.forget(key);
    // A refused read proves nothing, and a concurrent repair may have succeeded since the object was read.
    if (isPortError(problem) || !this.#objects.has(key)) return;
    this.#objects.set(key, { key, problem, storedAt });
    this.#isSaved = false;
  }

  async save(cluster: CheckedCluster, now: number): Promise<void> {
    if (this.#isSaved) return;
    await openDamageReports(this.#repository, cluster).add([...this.#objects.values()], now);
    this.#isSaved = true;
  }

  has(key: string): boolean {
    return this.#objects.has(key);
  }

  async add(key: string, detail: string): Promise<void> {
    if (this.#objects.has(key)) return;
    const found = toSentence(detail);
    const original = await findOriginalKey(this.#repository, key);
    const problem = original === key ? found : `${found} It is inherited from ${original}.`;
    const storedAt = await this.#repository.storedAt?.(key);
    this.#objects.set(key, { key, problem, ...(storedAt !== undefined && { storedAt }) });
    this.#isSaved = false;
  }

  forget(key: string): void {
    if (this.#objects.delete(key)) this.#isSaved = false;
  }
}

/**
 * Returns the repository for a new backup, which must write the damaged objects again instead of reusing
 * them.
 */
export async function withoutKnownDamage(
  repository: Repository,
  cluster: CheckedCluster | undefined,
): Promise<Repository> {
  return cluster === undefined ? repository : (await KnownDamage.read(repository, cluster)).intact;
}

interface HiddenKeys {
  has(key: string): boolean;
  keys(): Iterable<string>;
  delete(key: string): unknown;
}

/**
 * Wraps a repository so that some objects appear not to exist, and creating one of them overwrites it. A
 * caller may therefore create only objects whose content is determined by their key, or that it has read from
 * that key before. The object is overwritten instead of deleted, so that its key is never free for another
 * writer.
 */
export function hideObjects(repository: Repository, hidden: HiddenKeys): Repository {
  return withMethods(repository, {
    hiddenKeys: () => [...(repository.hiddenKeys?.() ?? []), ...hidden.keys()],
    get: async (key) => (hidden.has(key) ? undefined : await repository.get(key)),
    async *list(prefix, range) {
      for await (const key of repository.list(prefix, range)) if (!hidden.has(key)) yield key;
    },
    putIfAbsent: async (key, bytes, digest) => {
      if (!hidden.has(key)) return await repository.putIfAbsent(key, bytes, digest);
      // An inner view that hides the object too must learn that it was replaced.
      if (repository.hiddenKeys?.().includes(key)) {
        const outcome = await repository.putIfAbsent(key, bytes, digest);
        hidden.delete(key);
        return outcome;
      }
      const refusal = await attempt(() => repository.put(key, bytes), 'denied');
      if (isPortError(refusal)) throw new NotReplaced(key, refusal.detail);
      // Under Object Lock, reads keep returning the locked version.
      const stored = await ignorePortError(() => repository.get(key), 'corrupt');
      if (!sameBytes(stored ?? new Uint8Array(), bytes))
        throw new NotReplaced(key, 'the old content is still returned');
      hidden.delete(key);
      return 'created';
    },
  });
}
