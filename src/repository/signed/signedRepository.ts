import { ignorePortError, PortError } from '../../core/errors.ts';
import { joinBuffers } from '../../system/buffers.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { isInRange, type KeyRange, type ListOptions } from '../keyRange.ts';
import type { Signatures } from '../repository.ts';
import {
  assertRepositoryKey,
  isProbe,
  type Locks,
  listed,
  lists,
  type ObjectLocation,
  type PassedOver,
  type Repository,
  type RepositoryGuarantees,
  readObject,
} from '../repository.ts';
import { EncryptedRepository } from './encryptedRepository.ts';
import { type PrivateKey, PublicKey } from './key.ts';
import {
  closed,
  decodeRetained,
  type Held,
  hasNamed,
  keyOf,
  opened,
  RETAINED_PREFIX,
  signedName,
  splitName,
} from './names.ts';

/** The keys whose signatures are trusted, and the key that this machine signs with. */
export interface RepositoryKeys {
  readonly trusted: readonly PublicKey[];
  /** One of the trusted keys. Absent if this machine only reads. */
  readonly own?: PrivateKey;
}

/** Limits on the number of cached object locations, and on the number of ignored names that are recorded. */
const PLACES = 16_384;
const NAMED = 1_000;
const PARALLEL_LOOKUPS = 16;

/**
 * A repository that returns only objects that a trusted key has signed, no matter who can write to it:
 *
 *   name      `<key>.<signature of the key>`
 *   content   the bytes, then a line `signed <signature of the key and of their SHA-256>`
 *
 * Because the name is signed, a writer without the key can neither create a trusted name nor predict and
 * occupy the next one, and a listing can be checked without reading any object. Writers that share a key give
 * an object the same name, so create-if-absent works as it does in the underlying repository.
 */
export class SignedRepository implements Repository {
  readonly url: string;
  readonly locks: Locks | undefined;
  readonly signed: Signatures & { readonly passedOver: PassedOver[] };
  readonly #inner: Repository;
  readonly #trusted: readonly PublicKey[];
  readonly #own: PrivateKey | undefined;
  readonly #notify: (one: PassedOver) => void;
  /**
   * Whether other keys are trusted. If so, objects may exist under names that this machine cannot compute.
   */
  readonly #hasOthers: boolean;
  readonly #places = new Map<string, Held>();
  /** The keys whose revocation a trusted list records. They are known once the lists have been loaded. */
  readonly #revoked = new Map<string, PublicKey>();
  #retained: Promise<ReadonlyMap<string, Held>> | undefined;

  constructor(
    inner: Repository,
    { trusted, own }: RepositoryKeys,
    tell: (one: PassedOver) => void = () => {},
  ) {
    this.url = inner.url;
    this.#inner = inner;
    // A private key verifies signatures faster than its public key.
    this.#trusted = trusted.map((one) => (own?.text === one.text ? own : one));
    this.#own = own;
    this.signed = {
      passedOver: [],
      lacksKey: this.#own === undefined,
      listUntrusted: (prefix, range) => this.#listUntrusted(prefix, range),
      lacksIdentity: () => inner instanceof EncryptedRepository && inner.lacksIdentity,
      getUntrusted: (key) => this.#getUntrusted(key),
    };
    this.#notify = tell;
    this.#hasOthers = this.#trusted.some((one) => one !== own);
    this.locks = inner.locks && this.#wrapLocks(inner.locks);
  }

  /** The public key of this machine's signatures. */
  get signer(): string | undefined {
    return this.#own?.text;
  }

  async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    if (isProbe(key)) return await this.#inner.putIfAbsent(key, bytes);
    const own = this.#requireSigningKey(key);
    if (await this.#isThereOtherwise(key)) return 'exists';
    const { name } = this.#ownPlace(own, key);
    const pieces = closed(own, key, bytes);
    return this.#inner instanceof EncryptedRepository
      ? await this.#inner.putPiecesIfAbsent(name, pieces)
      : await this.#inner.putIfAbsent(name, joinBuffers(pieces));
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    if (isProbe(key)) return await this.#inner.put(key, bytes);
    const own = this.#requireSigningKey(key);
    const { name } = this.#ownPlace(own, key);
    await this.#inner.put(name, joinBuffers(closed(own, key, bytes)));
    if (!this.#hasOthers && !(await this.#retainedObjects()).has(key)) return;
    // Readers would prefer the old content under the name of an earlier key. A repair reads the object back.
    for (const earlier of await this.#listNames(key))
      if (earlier !== name) await ignorePortError(() => this.#inner.delete(earlier), 'denied');
    this.#places.delete(key);
  }

  /** Throws `corrupt` if a trusted key wrote the object but its content is no longer what the key signed. */
  async get(key: string): Promise<Uint8Array | undefined> {
    if (isProbe(key)) return await this.#inner.get(key);
    return await this.#firstAt(key, (location) => this.#read(key, location));
  }

  async *list(prefix: string, range?: ListOptions): AsyncIterable<string> {
    const retained = await this.#retainedObjects();
    let last = { key: '', name: '' };
    const onSize = range?.onSize;
    const options: ListOptions | undefined =
      onSize === undefined ? range : { ...range, onSize: (name, sizes) => onSize(keyOf(name), sizes) };
    for await (const name of this.#inner.list(prefix, options)) {
      const key = isProbe(name) ? name : this.#keyOf(name, retained, prefix);
      if (key === undefined || !key.startsWith(prefix) || !isInRange(key, range)) continue;
      // A key appears twice if two trusted keys each wrote it, or if someone stored it under a slightly
      // altered name.
      if (key === last.key) for (const one of [last.name, name]) this.#isExact(one);
      else yield key;
      last = { key, name };
    }
  }

  async delete(key: string): Promise<void> {
    if (isProbe(key)) return await this.#inner.delete(key);
    for (const name of await this.#listNames(key)) await this.#inner.delete(name);
    this.#places.delete(key);
  }

  /**
   * If several keys are trusted, two writers can each create an object without seeing the other's.
   * Create-if-absent then does not hold, and a fence must not rely on it.
   */
  async probe(): Promise<RepositoryGuarantees> {
    const found = await this.#inner.probe();
    if (this.#own !== undefined && !this.#hasOthers) return found;
    const problem =
      this.#own === undefined
        ? 'This machine has no private key, so nothing that it writes would be trusted.'
        : 'Several keys are trusted, so writers with different keys could both claim the same object. ' +
          'See `vlog-dr keys revoke --help` to finish the key rotation.';
    return { ...found, createIfAbsent: false, problems: [...found.problems, problem] };
  }

  async timesWritten(key: string): Promise<number | undefined> {
    const [location] = await this.#likelyLocations(key);
    return location && (await this.#inner.timesWritten?.(location.name));
  }

  storedAt(key: string): Promise<number | undefined> {
    return this.#firstAt(key, async ({ name }) => await this.#inner.storedAt?.(name));
  }

  locate(key: string): Promise<ObjectLocation | undefined> {
    if (this.#inner.locate === undefined) return Promise.resolve(undefined);
    return this.#firstAt(key, async ({ name }) => await this.#inner.locate?.(name));
  }

  /** Lists every object under a prefix by its stored name. `held` is set if the object is trusted. */
  async *everything(prefix: string): AsyncIterable<{ readonly name: string; readonly held?: Held }> {
    const retained = await this.#retainedObjects();
    for await (const name of this.#inner.list(prefix)) {
      const known = retained.get(keyOf(name));
      const signer = this.#findSigner(name);
      if (known?.name === name) yield { name, held: known };
      else yield { name, ...(signer && this.#isExact(name) && { held: { name, signer } }) };
    }
  }

  /** Returns the key that signed an untrusted name, if a trusted list records its revocation. */
  async findRevokedSigner(name: string): Promise<string | undefined> {
    await this.#retainedObjects();
    return [...this.#revoked.values()].find((one) => hasNamed(one, name))?.text;
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  async *#listUntrusted(prefix: string, range?: KeyRange): AsyncIterable<string> {
    const retained = await this.#retainedObjects();
    const isTrusted = new Map<string, boolean>();
    for await (const name of this.#inner.list(prefix, range)) {
      const key = keyOf(name);
      isTrusted.set(key, isTrusted.get(key) === true || this.#keyOf(name, retained) !== undefined);
    }
    for (const [key, trusted] of isTrusted) if (!trusted && isInRange(key, range)) yield key;
  }

  async #getUntrusted(key: string): Promise<Uint8Array | undefined> {
    const inner = this.#inner instanceof EncryptedRepository ? this.#inner.forStrangers() : this.#inner;
    for await (const name of inner.list(key)) {
      const bytes = keyOf(name) === key ? await inner.get(name) : undefined;
      if (bytes !== undefined) return opened(key, { name }, bytes);
    }
    return undefined;
  }

  async #listNames(key: string): Promise<string[]> {
    const retained = await this.#retainedObjects();
    return await listed(this.#inner, key, (name) => (this.#keyOf(name, retained) === key ? name : undefined));
  }

  /** Returns the first result of `ask` at the possible locations of an object. */
  async #firstAt<T>(key: string, ask: (location: Held) => Promise<T | undefined>): Promise<T | undefined> {
    for (const location of await this.#likelyLocations(key)) {
      const result = await ask(location);
      if (result !== undefined) return result;
    }
    const found = this.#hasOthers ? await this.#find(key) : undefined;
    return found && (await ask(found));
  }

  #wrapLocks(locks: Locks): Locks {
    const findNames = async (key: string): Promise<string[]> => {
      const other = this.#hasOthers ? await this.#find(key) : undefined;
      return [...(await this.#likelyLocations(key)), ...(other ? [other] : [])].map(({ name }) => name);
    };
    return {
      extend: async (keys) => {
        const retained = await this.#retainedObjects();
        // An object that a revoked key signed is trusted only while the list that vouches for it exists.
        const lists = keys.some((key) => retained.has(key))
          ? await listed(this.#inner, RETAINED_PREFIX, (name) => this.#findSigner(name) && name)
          : [];
        await locks.extend([...lists, ...(await TaskPool.each(keys, PARALLEL_LOOKUPS, findNames)).flat()]);
      },
      isLocked: async (key) => {
        for (const name of await findNames(key)) if (await locks.isLocked(name)) return true;
        return false;
      },
    };
  }

  #requireSigningKey(key: string): PrivateKey {
    assertRepositoryKey(key);
    if (this.#own !== undefined) return this.#own;
    const message =
      'this machine has no private key (`repository.keys.file`), and unsigned objects are never written';
    throw new PortError('denied', { subject: `put ${key}`, message });
  }

  /**
   * Returns the possible locations of an object that are known without a request. There can be two, because a
   * retained object may have been pruned and then written again.
   */
  async #likelyLocations(key: string): Promise<Held[]> {
    const own = this.#places.get(key) ?? (this.#own && this.#ownPlace(this.#own, key));
    return [(await this.#retainedObjects()).get(key), own].filter((location) => location !== undefined);
  }

  #ownPlace(own: PrivateKey, key: string): Held {
    const known = this.#places.get(key);
    return known?.signer === own ? known : this.#remember(key, { name: signedName(own, key), signer: own });
  }

  #remember(key: string, location: Held): Held {
    if (this.#places.size >= PLACES) this.#places.clear();
    this.#places.set(key, location);
    return location;
  }

  /**
   * Checks whether the object exists under a name other than the one that this machine would give it. This
   * needs no request if only one key has ever written.
   */
  async #isThereOtherwise(key: string): Promise<boolean> {
    const retained = (await this.#retainedObjects()).get(key);
    if (retained !== undefined && (await lists(this.#inner, retained.name))) return true;
    return this.#hasOthers && (await this.#find(key)) !== undefined;
  }

  async #find(key: string): Promise<Held | undefined> {
    for await (const name of this.#inner.list(`${key}.`)) {
      const signer = splitName(name)?.key === key ? this.#findSigner(name) : undefined;
      if (signer !== undefined) return this.#remember(key, { name, signer });
    }
    return undefined;
  }

  /**
   * Returns the key of an object if its name is trusted. An untrusted name is reported once, and only if the
   * listed prefix (`asked`) is inside a cluster's directory.
   */
  #keyOf(name: string, retained: ReadonlyMap<string, Held>, asked = ''): string | undefined {
    const key = keyOf(name);
    if (retained.get(key)?.name === name || this.#places.get(key)?.name === name) return key;
    const signer = this.#findSigner(name);
    if (signer !== undefined) {
      if (signer !== this.#own) this.#remember(key, { name, signer });
      return key;
    }
    if (asked.split('/').length > 2)
      this.#passOver(name, name === key ? 'It is not signed.' : 'It is not signed by a trusted key.');
    return undefined;
  }

  /**
   * Returns false if the signature in a name was altered. This check costs as much as signing. A machine with
   * the private key normally checks only the beginning of a signature, so anyone who has seen a name can
   * change the rest. An altered name is never read, because reads compute the correct name.
   */
  #isExact(name: string): boolean {
    const key = keyOf(name);
    const own = this.#own;
    if (own === undefined || !hasNamed(own, name) || signedName(own, key) === name) return true;
    this.#passOver(name, 'Its signature was changed.');
    return false;
  }

  #findSigner(name: string): PublicKey | undefined {
    return this.#trusted.find((one) => hasNamed(one, name));
  }

  #passOver(name: string, problem: string): void {
    const { passedOver } = this.signed;
    if (passedOver.length >= NAMED || passedOver.some((one) => one.name === name)) return;
    const one = { name, problem };
    passedOver.push(one);
    this.#notify(one);
  }

  async #read(key: string, location: Held): Promise<Uint8Array | undefined> {
    const bytes = await this.#inner.get(location.name);
    return bytes && opened(key, location, bytes);
  }

  /** Loads the retained objects once. If that fails, the next call tries again. */
  #retainedObjects(): Promise<ReadonlyMap<string, Held>> {
    this.#retained ??= this.#loadRetained().catch((error: unknown) => {
      this.#retained = undefined;
      throw error;
    });
    return this.#retained;
  }

  async #loadRetained(): Promise<ReadonlyMap<string, Held>> {
    const objects = new Map<string, Held>();
    for await (const name of this.#inner.list(RETAINED_PREFIX)) {
      const key = splitName(name)?.key;
      const signer = this.#findSigner(name);
      if (key === undefined || signer === undefined) continue;
      const list = { get: () => this.#read(key, { name, signer }) };
      const retained = await readObject(list, key, decodeRetained);
      // A damaged list is reported and vouches for nothing, so the objects that it named are ignored.
      if (retained?.ok === false) this.#passOver(name, retained.problem);
      if (!retained?.ok) continue;
      const revoked = PublicKey.parse(retained.value.revoked);
      if (revoked !== undefined) this.#revoked.set(revoked.text, revoked);
      for (const [one, sha256] of Object.entries(retained.value.objects)) {
        // The lists of this machine's key count first, because any other key may be about to be revoked.
        if (signer === this.#own || !objects.has(keyOf(one)))
          objects.set(keyOf(one), { name: one, keptBy: signer, sha256 });
      }
    }
    return objects;
  }
}
