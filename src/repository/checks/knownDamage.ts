import { attempt, isFailure, isPortError, messageOf, PortError } from '../../core/errors.ts';
import { capital } from '../../core/text.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { type Clock, type Reporter, withMethods } from '../../system/ports.ts';
import { sameBytes } from '../documents.ts';
import { findOriginalKey } from '../native/inheritance/author.ts';
import type { Repository } from '../repository.ts';
import { findUnreadable } from './content.ts';
import { type CheckedCluster, type Damage, openDamageReports } from './documents.ts';
import type { ObjectProblem } from './problem.ts';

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
  #isSaved = true;

  constructor(repository: Repository) {
    this.#repository = repository;
    this.intact = this.hideIn(repository);
  }

  /** Like `intact`, for another view of the same repository. */
  hideIn(repository: Repository): Repository {
    return hideObjects(repository, {
      has: (key) => this.#objects.has(key),
      keys: () => this.#objects.keys(),
      delete: (key) => this.forget(key),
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

  async add(key: string, found: string): Promise<void> {
    if (this.#objects.has(key)) return;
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

/**
 * Stores the results of reading objects, so that `assess` stops counting the damaged ones and the next backup
 * uploads them again. `results` has the problem of each key, or `undefined` if the object is intact. Nothing is
 * written unless the report changes, and an account that may only read gets a warning.
 */
export async function reportDamage(
  { clock, reporter }: { readonly clock: Clock; readonly reporter: Reporter },
  { repository, clusterId }: { readonly repository: Repository; readonly clusterId: CheckedCluster },
  results: ReadonlyMap<string, string | undefined>,
): Promise<void> {
  if (results.size === 0) return;
  try {
    const damage = await KnownDamage.read(repository, clusterId);
    for (const [key, problem] of results) {
      if (problem === undefined) damage.forget(key);
      else await damage.add(key, capital(problem).replace(/\.?$/, '.'));
    }
    await damage.save(clusterId, clock.now());
  } catch (error) {
    if (!isFailure(error)) throw error;
    reporter.warn(`The list of damaged objects in ${repository.url} was not updated: ${messageOf(error)}`);
  }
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
      await repository.put(key, bytes);
      // Under Object Lock, reads keep returning the locked version.
      if (!sameBytes((await repository.get(key)) ?? new Uint8Array(), bytes))
        throw new PortError('corrupt', {
          subject: `replace ${key}`,
          message: 'the old content is still returned',
        });
      hidden.delete(key);
      return 'created';
    },
  });
}
