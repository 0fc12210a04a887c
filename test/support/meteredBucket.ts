import { setImmediate } from 'node:timers/promises';
import { choosePageSize, isBeyond, type KeyRange } from '../../src/repository/keyRange.ts';
import type { Repository, RepositoryGuarantees } from '../../src/repository/repository.ts';
import type { Clock } from '../../src/system/ports.ts';

/** An object store in memory. Each call stands for one request. */
export class PagedStore {
  readonly #objects = new Map<string, { readonly bytes: Uint8Array; readonly at: number }>();
  /** The sorted keys of each folder, so that a page does not cost as much as the whole store. */
  readonly #folders = new Map<string, string[]>();

  get size(): number {
    return this.#objects.size;
  }

  get sizeBytes(): number {
    return [...this.#objects.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  clear(): void {
    this.#objects.clear();
    this.#folders.clear();
  }

  /** Unlike `get`, this makes no copy, so the caller must not change the bytes. */
  borrow(key: string): Uint8Array | undefined {
    return this.#objects.get(key)?.bytes;
  }

  get(key: string): Uint8Array | undefined {
    return this.#objects.get(key)?.bytes.slice();
  }

  storedAt(key: string): number | undefined {
    return this.#objects.get(key)?.at;
  }

  put(key: string, bytes: Uint8Array, at: number, overwrites: boolean): 'created' | 'exists' {
    const exists = this.#objects.has(key);
    if (overwrites || !exists) this.#objects.set(key, { bytes: new Uint8Array(bytes), at });
    if (exists) return 'exists';
    const keys = this.#folders.get(toFolder(key)) ?? [];
    keys.splice(countUpTo(keys, key), 0, key);
    this.#folders.set(toFolder(key), keys);
    return 'created';
  }

  delete(key: string): void {
    if (!this.#objects.delete(key)) return;
    const keys = this.#folders.get(toFolder(key)) ?? [];
    keys.splice(countUpTo(keys, key) - 1, 1);
    if (keys.length === 0) this.#folders.delete(toFolder(key));
  }

  page(prefix: string, after: string, size: number): string[] {
    const found: string[] = [];
    for (const [folder, keys] of this.#folders) {
      if (!folder.startsWith(toFolder(prefix))) continue;
      const matching = folder.startsWith(prefix) ? keys : keys.filter((key) => key.startsWith(prefix));
      const first = countUpTo(matching, after);
      found.push(...matching.slice(first, first + size));
    }
    return found.sort().slice(0, size);
  }
}

function toFolder(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1);
}

function countUpTo(sorted: readonly string[], key: string): number {
  let low = 0;
  for (let high = sorted.length; low < high; ) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] as string) <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

export type Method = Exclude<keyof PagedStore, 'size' | 'sizeBytes'>;

/** Carries a request to a store, which may be in another process. */
export type Transport = (method: Method, args: unknown[]) => unknown;

export function connectTo(store: PagedStore): Transport {
  return (method, args) => Reflect.apply(store[method], store, args);
}

export interface Cost {
  requests: number;
  names: number;
  /** The size of the downloaded objects. */
  bytes: number;
}

const PAGE_SIZE = 1_000;

/** A client of a `PagedStore` that lists in pages as the S3 backend does, and counts its requests. */
export class MeteredRepository implements Repository {
  readonly url = 'memory:aged';
  readonly #pending = new Set<unknown>();
  #cost: Cost = { requests: 0, names: 0, bytes: 0 };
  readonly #transport: Transport;
  readonly #clock: Clock;

  constructor(transport: Transport, clock: Clock) {
    this.#transport = transport;
    this.#clock = clock;
  }

  /** Resolves when every request has a reply, and the replies have caused no further request. */
  async awaitIdle(): Promise<void> {
    while (this.#pending.size > 0) {
      await Promise.all(this.#pending);
      await setImmediate();
    }
  }

  /** Returns the cost since the previous call. */
  takeCost(): Cost {
    const cost = this.#cost;
    this.#cost = { requests: 0, names: 0, bytes: 0 };
    return cost;
  }

  putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    return this.#request('put', key, bytes, this.#clock.now(), false);
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#request('put', key, bytes, this.#clock.now(), true);
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    const bytes = await this.#request('get', key);
    this.#cost.bytes += bytes?.length ?? 0;
    return bytes;
  }

  storedAt(key: string): Promise<number | undefined> {
    return this.#request('storedAt', key);
  }

  delete(key: string): Promise<void> {
    return this.#request('delete', key);
  }

  async *list(prefix: string, range?: KeyRange): AsyncIterable<string> {
    let after = range?.after ?? '';
    for (let page = 0; ; page += 1) {
      const size = choosePageSize(page, range) ?? PAGE_SIZE;
      const keys = await this.#request('page', prefix, after, size);
      this.#cost.names += keys.length;
      for (const key of keys) {
        if (isBeyond(key, range)) return;
        yield key;
        after = key;
      }
      if (keys.length < size) return;
    }
  }

  async probe(): Promise<RepositoryGuarantees> {
    return { createIfAbsent: true, readAfterWrite: true, listAfterWrite: true, problems: [] };
  }

  async close(): Promise<void> {}

  async #request<M extends Method>(
    method: M,
    ...args: Parameters<PagedStore[M]>
  ): Promise<ReturnType<PagedStore[M]>> {
    this.#cost.requests += 1;
    const reply = this.#transport(method, args);
    this.#pending.add(reply);
    try {
      return (await reply) as ReturnType<PagedStore[M]>;
    } finally {
      this.#pending.delete(reply);
    }
  }
}
