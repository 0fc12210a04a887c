import { connect } from 'vlog-dr';

/**
 * A replicated key-value store. Every replica reads the same log from its start, so all replicas hold the same map. A
 * `get` sees every `set` that completed before the `get` began, even a `set` on another machine.
 */
export class KeyValueStore {
  #log;
  #map = new Map();
  #next = 0n;
  #reading = Promise.resolve();

  constructor(log) {
    this.#log = log;
  }

  /** Resolves when the value is durable. */
  async set(key, value) {
    await this.#log.append(JSON.stringify({ key, value }));
  }

  async get(key) {
    const tail = await this.#log.checkTail();
    // Reads run one at a time, so each entry is applied once and in order. A failed read does not block later reads.
    this.#reading = this.#reading.catch(() => {}).then(() => this.#applyUpTo(tail));
    await this.#reading;
    return this.#map.get(key);
  }

  async #applyUpTo(tail) {
    for await (const { position, payload } of this.#log.read({ from: this.#next, to: tail })) {
      const { key, value } = JSON.parse(Buffer.from(payload).toString());
      this.#map.set(key, value);
      this.#next = position + 1n;
    }
  }
}

// node keyValueStore.js LOG KEY [VALUE]
if (import.meta.filename === process.argv[1]) {
  const [name, key, value] = process.argv.slice(2);
  const cluster = await connect();
  const store = new KeyValueStore(cluster.log(name));
  if (value !== undefined) await store.set(key, value);
  console.log(await store.get(key));
  await cluster.close();
}
