/**
 * An LRU cache, so that a sequential reader does not fetch the same value again. Failed loads are not cached.
 */
export class Recent<K, V> {
  readonly #capacity: number;
  readonly #cached = new Map<K, Promise<V>>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  clear(): void {
    this.#cached.clear();
  }

  async get(key: K, load: () => Promise<V>): Promise<V> {
    const value = this.#cached.get(key) ?? load();
    this.#cached.delete(key);
    this.#cached.set(key, value);
    for (const oldest of this.#cached.keys()) {
      if (this.#cached.size <= this.#capacity) break;
      this.#cached.delete(oldest);
    }
    try {
      return await value;
    } catch (error) {
      if (this.#cached.get(key) === value) this.#cached.delete(key);
      throw error;
    }
  }
}
