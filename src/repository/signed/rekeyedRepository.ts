import type { ListOptions } from '../keyRange.ts';
import type { Locks, ObjectLocation, Repository, RepositoryGuarantees } from '../repository.ts';
import type { SignedRepository } from './signedRepository.ts';

/** Provides one repository with the keys that are configured at the time of the call. */
export interface KeySource {
  /** The result of the last call. */
  readonly latest: SignedRepository;
  forReading(): Promise<SignedRepository>;
  /** Throws `denied` if readers would not trust the signature. */
  forWriting(key: string): Promise<SignedRepository>;
}

/** A signed repository whose keys can be rotated while it is open. Each call uses one set of keys. */
export class RekeyedRepository implements Repository {
  readonly url: string;
  readonly locks: Locks | undefined;
  readonly #source: KeySource;

  constructor(source: KeySource) {
    this.#source = source;
    this.url = source.latest.url;
    this.locks = source.latest.locks && {
      extend: async (keys) => await (await source.forReading()).locks?.extend(keys),
      isLocked: async (key) => (await (await source.forReading()).locks?.isLocked(key)) === true,
    };
  }

  get signed(): NonNullable<Repository['signed']> {
    return this.#source.latest.signed;
  }

  async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    return await (await this.#source.forWriting(key)).putIfAbsent(key, bytes);
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await (await this.#source.forWriting(key)).put(key, bytes);
  }

  async delete(key: string): Promise<void> {
    await (await this.#source.forWriting(key)).delete(key);
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return await (await this.#source.forReading()).get(key);
  }

  async *list(prefix: string, options?: ListOptions): AsyncIterable<string> {
    yield* (await this.#source.forReading()).list(prefix, options);
  }

  async probe(): Promise<RepositoryGuarantees> {
    return await (await this.#source.forReading()).probe();
  }

  async timesWritten(key: string): Promise<number | undefined> {
    return await (await this.#source.forReading()).timesWritten(key);
  }

  async storedAt(key: string): Promise<number | undefined> {
    return await (await this.#source.forReading()).storedAt(key);
  }

  async locate(key: string): Promise<ObjectLocation | undefined> {
    return await (await this.#source.forReading()).locate(key);
  }

  close(): Promise<void> {
    return this.#source.latest.close();
  }
}
