import { findSizeLimit } from '../../../src/repository/backends/sizeLimit.ts';
import { isInRange, type ListOptions } from '../../../src/repository/keyRange.ts';
import {
  isRepositoryKey,
  type Repository,
  type RepositoryGuarantees,
} from '../../../src/repository/repository.ts';

/** An in-memory repository. */
export class MemoryRepository implements Repository {
  readonly url: string;
  readonly #objects = new Map<string, Uint8Array>();

  constructor(name = 'backups') {
    this.url = `memory:${name}`;
  }

  async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    mustBeKey(key);
    if (this.#objects.has(key)) return 'exists';
    this.#objects.set(key, new Uint8Array(bytes));
    return 'created';
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    mustBeKey(key);
    this.#objects.set(key, new Uint8Array(bytes));
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    const limit = findSizeLimit(key);
    if ((this.#objects.get(key)?.length ?? 0) > limit.storedBytes) throw limit.refuse();
    return this.#objects.get(key)?.slice();
  }

  async *list(prefix: string, range?: ListOptions): AsyncIterable<string> {
    const keys = [...this.#objects.keys()].filter((key) => key.startsWith(prefix) && isInRange(key, range));
    if (range?.onSize) for (const key of keys) range.onSize(key, [this.#objects.get(key).length]);
    yield* keys.sort();
  }

  async delete(key: string): Promise<void> {
    this.#objects.delete(key);
  }

  async probe(): Promise<RepositoryGuarantees> {
    return { createIfAbsent: true, readAfterWrite: true, listAfterWrite: true, problems: [] };
  }

  async close(): Promise<void> {}
}

function mustBeKey(key: string): void {
  if (!isRepositoryKey(key)) throw new Error(`not a repository key: ${key}`);
}
