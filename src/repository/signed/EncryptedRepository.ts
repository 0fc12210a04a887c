import { ignorePortError, PortError } from '../../core/errors.ts';
import type { Repository, RepositoryGuarantees } from '../Repository.ts';
import type { AgeKeys } from './age.ts';

/** How every file in the age format begins; nothing that we write begins so. */
const AGE = Buffer.from('age-encryption.org/v1\n');

/**
 * A repository whose objects only the recipients can read: each is a file in the age format, under the name that it has without
 * encryption. What is encrypted says nothing of who wrote it, so a signature goes inside, and `SignedRepository` lies above. What was
 * written before there was encryption is read as it is.
 */
export class EncryptedRepository implements Repository {
  readonly url: string;
  readonly #inner: Repository;
  readonly #age: AgeKeys | undefined;
  readonly #notify: (problem: string) => void;
  #hasOpened = false;
  #hasFailed = false;
  #hasLooked = false;

  /** Without keys it only says what is encrypted; `tell` hears of the first object that was not opened. */
  constructor(inner: Repository, age?: AgeKeys, tell: (problem: string) => void = () => {}) {
    this.url = inner.url;
    this.#inner = inner;
    this.#age = age;
    this.#notify = tell;
  }

  async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    return await this.#inner.putIfAbsent(key, await this.#encrypted(key, bytes));
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#inner.put(key, await this.#encrypted(key, bytes));
  }

  /** Throws `corrupt` for what cannot be decrypted: anybody can put a file there that is encrypted for somebody else. */
  async get(key: string): Promise<Uint8Array | undefined> {
    const bytes = await this.#inner.get(key);
    if (bytes === undefined || !AGE.equals(bytes.subarray(0, AGE.length))) return bytes;
    const opened = this.#age === undefined ? NO_IDENTITY : await this.#age.decrypt(bytes);
    if (typeof opened !== 'string') {
      this.#hasOpened = true;
      return opened;
    }
    if (!this.#hasFailed) this.#notify(opened);
    this.#hasFailed = true;
    throw new PortError('corrupt', { subject: `read ${key}`, message: opened });
  }

  list(prefix: string): AsyncIterable<string> {
    return this.#inner.list(prefix);
  }

  delete(key: string): Promise<void> {
    return this.#inner.delete(key);
  }

  probe(): Promise<RepositoryGuarantees> {
    return this.#inner.probe();
  }

  async timesWritten(key: string): Promise<number | undefined> {
    return await this.#inner.timesWritten?.(key);
  }

  async storedAt(key: string): Promise<number | undefined> {
    return await this.#inner.storedAt?.(key);
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  /** Others encrypt here: whoever can read none of it would write in the clear, or for itself alone. */
  async #encrypted(key: string, bytes: Uint8Array): Promise<Uint8Array> {
    if (this.#age?.encrypt === undefined) await this.#lookForOthers(key);
    if (!this.#hasFailed || this.#hasOpened) return (await this.#age?.encrypt?.(bytes)) ?? bytes;
    const message =
      'others encrypt here, and this machine can read nothing of it (`repository.keys.identity`)';
    throw new PortError('denied', { subject: `put ${key}`, message });
  }

  /** Whoever encrypts has kept a configuration that says so, among the first things. */
  async #lookForOthers(key: string): Promise<void> {
    const [, cluster] = /^(?:clusters|restore-points)\/([^/]+)\//.exec(key) ?? [];
    if (this.#hasLooked || cluster === undefined) return;
    this.#hasLooked = true;
    for await (const name of this.list(`clusters/${cluster}/config/`))
      await ignorePortError(() => this.get(name), 'corrupt');
  }
}

const NO_IDENTITY = 'it is encrypted, and this machine has no identity (`repository.keys.identity`)';
