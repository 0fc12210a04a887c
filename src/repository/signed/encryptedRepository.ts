import { ignorePortError, PortError } from '../../core/errors.ts';
import { joinBuffers } from '../../system/buffers.ts';
import type { ListOptions } from '../keyRange.ts';
import {
  type Locks,
  NotDecrypted,
  type ObjectLocation,
  type Repository,
  type RepositoryGuarantees,
} from '../repository.ts';
import { type AgeKeys, DAMAGED, listHeaderSizes } from './age.ts';
import { measurePlaintext } from './agePayload.ts';

/** The header of every file in the age format. None of our unencrypted objects begins with it. */
const AGE = Buffer.from('age-encryption.org/v1\n');

/**
 * A repository whose objects only the recipients can read. Each object is a file in the age format, under the
 * same name as without encryption. Encryption does not authenticate the writer, so `SignedRepository` wraps
 * this class and the signature is inside the ciphertext. Objects from before encryption was enabled are read
 * as they are.
 */
export class EncryptedRepository implements Repository {
  readonly url: string;
  readonly locks: Locks | undefined;
  readonly #inner: Repository;
  readonly #age: AgeKeys | undefined;
  readonly #notify: (problem: string) => void;
  readonly #forOthers = new Set<string>();
  #headerSizes: readonly number[] | undefined;
  #hasOpened = false;
  #hasFailed = false;
  #hasLooked = false;

  /**
   * Without keys, it only detects encrypted objects. `tell` is called for the first object that cannot be
   * decrypted.
   */
  constructor(inner: Repository, age?: AgeKeys, tell: (problem: string) => void = () => {}) {
    this.url = inner.url;
    this.locks = inner.locks;
    this.#inner = inner;
    this.#age = age;
    this.#notify = tell;
  }

  /** Whether objects were encrypted for another identity. A single one may just have a damaged header. */
  get lacksIdentity(): boolean {
    return this.#forOthers.size > 1;
  }

  /** Returns a reader for the objects of others. Its failures to decrypt cause no warning, and prevent no write. */
  forStrangers(): Repository {
    return new EncryptedRepository(this.#inner, this.#age);
  }

  async putIfAbsent(key: string, bytes: Uint8Array, digest?: string): Promise<'created' | 'exists'> {
    const stored = await this.#encrypted(key, [bytes]);
    return await this.#inner.putIfAbsent(key, stored, stored === bytes ? digest : undefined);
  }

  /** Stores the pieces as one object. They are encrypted without being joined, which saves a copy. */
  async putPiecesIfAbsent(key: string, pieces: readonly Uint8Array[]): Promise<'created' | 'exists'> {
    return await this.#inner.putIfAbsent(key, await this.#encrypted(key, pieces));
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#inner.put(key, await this.#encrypted(key, [bytes]));
  }

  /**
   * Throws `corrupt` if the object cannot be decrypted: anyone can store a file that is encrypted for other
   * recipients.
   */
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
    if (opened === DAMAGED) throw new PortError('corrupt', { subject: `read ${key}`, message: opened });
    if (this.#forOthers.size < 2) this.#forOthers.add(key);
    throw new NotDecrypted(key, opened);
  }

  async *list(prefix: string, options?: ListOptions): AsyncIterable<string> {
    const onSize = options?.onSize;
    if (onSize === undefined || this.#age === undefined) return yield* this.#inner.list(prefix, options);
    this.#headerSizes ??= await listHeaderSizes(this.#age);
    const headers = this.#headerSizes;
    const toPlain = (size: number): number[] => [size, ...headers.map((one) => measurePlaintext(size - one))];
    yield* this.#inner.list(prefix, {
      ...options,
      onSize: (key, sizes) => onSize(key, sizes.flatMap(toPlain)),
    });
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

  async locate(key: string): Promise<ObjectLocation | undefined> {
    return this.#age === undefined ? await this.#inner.locate?.(key) : undefined;
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  /**
   * Refuses to write if the repository holds encrypted objects and this machine can decrypt none of them.
   * This machine would otherwise write plaintext, or objects that no other machine can read.
   */
  async #encrypted(key: string, pieces: readonly Uint8Array[]): Promise<Uint8Array> {
    if (this.#age?.encrypt === undefined) await this.#lookForOthers(key);
    if (!this.#hasFailed || this.#hasOpened)
      return (await this.#age?.encrypt?.(...pieces)) ?? joinBuffers(pieces);
    const message =
      'the repository is encrypted, and this machine cannot decrypt any of it (`repository.keys.identity`)';
    throw new PortError('denied', { subject: `put ${key}`, message });
  }

  /**
   * Detects encryption by reading the saved configurations, which are among the first objects that a writer
   * stores.
   */
  async #lookForOthers(key: string): Promise<void> {
    const [, cluster] = /^(?:clusters|restore-points)\/([^/]+)\//.exec(key) ?? [];
    if (this.#hasLooked || cluster === undefined) return;
    this.#hasLooked = true;
    for await (const name of this.list(`clusters/${cluster}/config/`))
      await ignorePortError(() => this.get(name), 'corrupt');
  }
}

const NO_IDENTITY = 'it is encrypted, and this machine has no identity (`repository.keys.identity`)';
