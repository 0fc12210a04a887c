interface Cached<V> {
  readonly value: Promise<V>;
  /** The calls that still need the value. The cache itself counts as one. */
  users: number;
}

/**
 * An LRU cache, so that a sequential reader does not fetch the same value again. Failed loads are not cached.
 */
export class Recent<K, V> {
  readonly #most: number;
  readonly #dispose: (value: V) => void;
  readonly #cached = new Map<K, Cached<V>>();

  /** `dispose` is called once a value has been evicted and every call that uses it has ended. */
  constructor(most: number, dispose: (value: V) => void = () => {}) {
    this.#most = most;
    this.#dispose = dispose;
  }

  /** `take` must copy whatever it needs from a value that can be disposed of. */
  async use<R>(key: K, load: () => Promise<V>, take: (value: V) => R): Promise<R> {
    const cached = this.#cached.get(key) ?? { value: load(), users: 1 };
    cached.users += 1;
    this.#cached.delete(key);
    this.#cached.set(key, cached);
    for (const [oldestKey, oldest] of this.#cached) {
      if (this.#cached.size <= this.#most) break;
      this.#cached.delete(oldestKey);
      this.#release(oldest);
    }
    try {
      return take(await cached.value);
    } catch (error) {
      if (this.#cached.get(key) === cached) this.#cached.delete(key);
      throw error;
    } finally {
      this.#release(cached);
    }
  }

  #release(cached: Cached<V>): void {
    cached.users -= 1;
    if (cached.users === 0) cached.value.then(this.#dispose, () => {});
  }
}
