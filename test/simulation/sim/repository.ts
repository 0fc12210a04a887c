import type { KeyRange } from '../../../src/repository/keyRange.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { failure, type Network } from './network.ts';
import type { SimProcess } from './simProcess.ts';

const TIMEOUT_MS = 1_500;
const NAME = 'repository';

/** Ways in which a stored object can be damaged. Each of them must be detected. */
export type Rot = 'truncated' | 'forged' | 'moved';

/** The simulated repository. */
export class SimRepository {
  readonly objects = new MemoryRepository('simulated');
  readonly name = NAME;
  down = false;
  /** The repository does not enforce put-if-absent, and its probe reveals this. */
  careless = false;
  /** Waits for as long as the repository takes to process a call from this process. */
  delay: (from: SimProcess) => Promise<void> = async () => {};
  onWrite: (key: string) => void = () => {};
  readonly #damaged = new Map<string, Uint8Array>();
  readonly #hidden = new Set<string>();

  /** Damages the newest object under a prefix. */
  async damage(prefix: string, rot: Rot): Promise<string | undefined> {
    const keys: string[] = [];
    for await (const key of this.objects.list(prefix)) if (key.includes('/logs/')) keys.push(key);
    const key = keys.at(-1);
    const bytes = key === undefined ? undefined : await this.objects.get(key);
    if (key === undefined || bytes === undefined) return undefined;
    const other = rot === 'moved' && keys[0] !== key ? await this.objects.get(keys[0] ?? key) : undefined;
    this.#damaged.set(key, other ?? (rot === 'forged' ? forged(bytes) : bytes.slice(0, bytes.length >> 1)));
    return key;
  }

  async destroy(): Promise<void> {
    for await (const key of this.objects.list('')) await this.objects.delete(key);
  }

  /** Copies all objects. Returns a function that puts this copy back in place of the repository. */
  async copy(): Promise<() => Promise<void>> {
    const copied = await Promise.all(
      (await this.#keys('')).map(async (key) => ({ key, bytes: await this.objects.get(key) })),
    );
    return async () => {
      await this.destroy();
      for (const { key, bytes } of copied) if (bytes !== undefined) await this.objects.put(key, bytes);
    };
  }

  /** Hides the newest `count` documents, so that the repository responds with stale data. */
  async growStale(count: number): Promise<void> {
    const keys = (await this.#keys('')).filter((key) => key.includes('/logs/'));
    for (const key of keys.slice(-count)) this.#hidden.add(key);
  }

  heal(): void {
    this.#damaged.clear();
    this.#hidden.clear();
  }

  seenBy(from: SimProcess, network: Network): Repository {
    const call = <T>(what: string, run: () => Promise<T>, once = false): Promise<T> =>
      network.call(from, NAME, { what, timeoutMs: TIMEOUT_MS, once }, async () => {
        if (this.down) throw failure(NAME, what, 'unavailable', 'it is down');
        await this.delay(from);
        return run();
      });
    const { objects } = this;
    return {
      url: objects.url,
      putIfAbsent: (key, bytes) => call(`putIfAbsent ${key}`, () => this.#putIfAbsent(key, bytes)),
      put: (key, bytes) => call(`put ${key}`, () => objects.put(key, bytes)),
      get: (key) => call(`get ${key}`, () => this.#get(key)),
      list: (prefix, range) => listed(() => call(`list ${prefix}`, () => this.#keys(prefix, range))),
      delete: (key) => call(`delete ${key}`, () => objects.delete(key)),
      probe: () => call('probe', () => this.#probe()),
      close: async () => {},
    };
  }

  async #get(key: string): Promise<Uint8Array | undefined> {
    return this.#hidden.has(key) ? undefined : (this.#damaged.get(key) ?? this.objects.get(key));
  }

  async #putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    this.onWrite(key);
    if (!this.careless) return this.objects.putIfAbsent(key, bytes);
    await this.objects.put(key, bytes);
    return 'created';
  }

  async #keys(prefix: string, range?: KeyRange): Promise<string[]> {
    const keys: string[] = [];
    for await (const key of this.objects.list(prefix, range)) if (!this.#hidden.has(key)) keys.push(key);
    return keys;
  }

  async #probe(): ReturnType<Repository['probe']> {
    const sound = await this.objects.probe();
    if (!this.careless) return sound;
    return { ...sound, createIfAbsent: false, problems: ['A second writer was not refused.'] };
  }
}

async function* listed(keys: () => Promise<string[]>): AsyncGenerator<string> {
  yield* await keys();
}

/** Changes the version number in the text without recomputing the digest. */
function forged(bytes: Uint8Array): Uint8Array {
  const text = new TextDecoder().decode(bytes);
  return new TextEncoder().encode(
    text.replace(/"version":\s*(\d+)/, (_, version) => `"version":${Number(version) + 1}`),
  );
}
