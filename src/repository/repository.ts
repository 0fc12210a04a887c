import type { Decoded } from '../core/codec/chain.ts';
import { isPortError, PortError, UnknownVersion } from '../core/errors.ts';
import type { ClusterId } from '../core/ids.ts';
import type { Inheritance, LogletLocation } from '../core/native/inheritance.ts';
import { capital } from '../core/text.ts';
import { TaskPool } from '../system/concurrency.ts';
import type { KeyRange, ListOptions } from './keyRange.ts';
import type { Catalogue } from './native/catalogue/format.ts';

/**
 * A place for backups: immutable objects under keys. Every call may throw `PortError`. Keys are relative
 * paths of `[A-Za-z0-9._-]` components joined by `/`.
 */
export interface Repository {
  /** As the user wrote it, without credentials. */
  readonly url: string;

  /**
   * Present if the repository returns only objects that a trusted key signed. If it is absent, anyone with
   * write access could have forged anything that is read.
   */
  readonly signed?: Signatures;

  /** Present if the repository locks its objects against deletion (`repository.retention`). */
  readonly locks?: Locks | undefined;

  /**
   * Writes the object if and only if the key does not exist, and resolves once it is durable. It is
   * idempotent for the same bytes: a retry that finds its own first attempt returns `exists`. Throws
   * `outcomeUnknown` if the write may have happened. `probe` tests whether the storage engine really enforces
   * "if absent". `digest` is the SHA-256 of the bytes, if the caller already has it. The caller may overwrite
   * the bytes once the call has succeeded.
   */
  putIfAbsent(key: string, bytes: Uint8Array, digest?: string): Promise<'created' | 'exists'>;

  /**
   * Writes or overwrites. Only for hints that nothing depends on, and to restore the content of a damaged
   * object.
   */
  put(key: string, bytes: Uint8Array): Promise<void>;

  /**
   * Read-after-write consistent. Returns `undefined` if the object does not exist, and throws `corrupt` if it
   * does not match its signature. The result belongs to the caller, who may reuse its memory.
   */
  get(key: string): Promise<Uint8Array | undefined>;

  /** The keys that start with the prefix and are within the range, ascending. Strongly consistent. */
  list(prefix: string, options?: ListOptions): AsyncIterable<string>;

  /** Present in a view whose user accepts a summary of a native archive's older objects (`withCatalogue`). */
  catalogue?(clusterId: ClusterId): Promise<Catalogue | undefined>;

  /** Present in a view that shows the objects which restored loglets have inherited (`withInheritance`). */
  readonly inheritances?: Inheritances;

  /** The objects that exist only in the memory of this view (`viewWithBatches`). */
  scratchKeys?(): Iterable<string>;

  /** The objects that this view treats as missing (`hideObjects`). */
  hiddenKeys?(): readonly string[];

  /** Present in a view that wants to know of each data object that a reader finds damaged (`watchDamage`). */
  onDamage?(key: string, problem: string): Promise<void>;

  /** Idempotent. Throws `denied` for an object that is still within its retention period. */
  delete(key: string): Promise<void>;

  /**
   * Tests the guarantees that recovery relies on against this repository: a second `putIfAbsent` is refused,
   * and a written object can be read and listed. It removes its test objects if it has permission to delete.
   */
  probe(): Promise<RepositoryGuarantees>;

  /**
   * How often this key was written, if the engine keeps every write (a versioned bucket), and otherwise
   * `undefined`. More than one write to a create-if-absent key means that the engine let two writers win.
   */
  timesWritten?(key: string): Promise<number | undefined>;

  /**
   * When the engine stored the object, by the engine's own clock. A time that the writer reports is only the
   * writer's claim.
   */
  storedAt?(key: string): Promise<number | undefined>;

  /** Reads a part of an object, if the engine can. Signed and encrypted repositories cannot. */
  getRange?(key: string, range: ByteRange): Promise<Uint8Array | undefined>;

  /**
   * Like `put`, for an object that is too large for memory. Every part but the last must have at least 5 MiB.
   */
  putInParts?(key: string, parts: readonly ObjectPart[]): Promise<void>;

  /**
   * Finds the stored object that begins with this object's bytes, so that the store can copy them itself.
   * Nothing is verified, and the object may not exist. Encrypted repositories have no such object.
   */
  locate?(key: string): Promise<ObjectLocation | undefined>;

  /**
   * Finds an object if the store's checksum shows that `putInParts` joined it from parts with these digests.
   * The store computed that checksum when the object was written.
   */
  findJoined?(key: string, digests: readonly string[]): Promise<TaggedObject | undefined>;

  /**
   * Like `put`, but the store copies the content. Returns false if it cannot copy that object, or if the
   * object no longer has its tag.
   */
  putCopy?(key: string, original: TaggedObject): Promise<boolean>;

  close(): Promise<void>;
}

/** A damaged object has kept its content, because it is locked or because the account may not overwrite it. */
export class NotReplaced extends PortError {
  constructor(key: string, message: string) {
    super('corrupt', { subject: `replace ${key}`, message });
  }
}

/** An object is encrypted for an identity that this machine lacks. It may be intact. */
export class NotDecrypted extends PortError {
  constructor(key: string, message: string) {
    super('corrupt', { subject: `read ${key}`, message });
  }
}

export interface Signatures {
  readonly passedOver: readonly PassedOver[];
  readonly lacksKey?: boolean;
  /** Whether reads have failed because this machine lacks an identity. Those objects may be intact. */
  lacksIdentity(): boolean;
  /**
   * Lists the keys that `list` leaves out, because no trusted key has signed them. Anyone may have written such a
   * name, so it can cast doubt on a backup, but never prove anything.
   */
  listUntrusted(prefix: string, range?: KeyRange): AsyncIterable<string>;
  /** Reads an object without checking who signed it. Throws `corrupt` if it cannot be decrypted or is malformed. */
  getUntrusted(key: string): Promise<Uint8Array | undefined>;
}

export interface Inheritances {
  /** The repository without the inherited objects. */
  readonly stored: Repository;
  find(restored: LogletLocation): Promise<Inheritance | undefined>;
}

/**
 * An object is locked for the retention period when it is written. A later backup that reuses it must extend
 * that lock.
 */
export interface Locks {
  /**
   * Locks these objects for at least the retention period plus `LOCK_LEAD_MS` from now. It never shortens a
   * lock, and skips objects that do not exist.
   */
  extend(keys: readonly string[]): Promise<void>;

  /** Whether `delete` would be refused. */
  isLocked(key: string): Promise<boolean>;
}

/**
 * A backup that is written within this time after `Locks.extend` does not outlast the locks of the extended
 * objects.
 */
export const LOCK_LEAD_MS: number = 2 * 3_600_000;

/** A part of a large object, which is read only when it is sent. `digest` is its SHA-256. */
export interface ObjectPart {
  readonly digest: string;
  read(): Promise<Uint8Array>;
  /**
   * The part is the first `bytes` of this object. A store that can copy it, and that reports `digest` for the
   * copy, calls `onCopied` instead of `read`.
   */
  readonly original?: (ObjectLocation & { readonly bytes: number; onCopied(): void }) | undefined;
}

export interface ObjectLocation {
  /** Equal for buckets that are on the same service. */
  readonly service: string;
  readonly bucket: string;
  readonly name: string;
}

export interface TaggedObject extends ObjectLocation {
  /** Changes whenever the content does. */
  readonly tag: string;
}

/** An object that is stored among the evidence but was rejected as evidence. */
export interface PassedOver {
  readonly name: string;
  readonly problem: string;
}

export interface RepositoryGuarantees {
  readonly createIfAbsent: boolean;
  readonly readAfterWrite: boolean;
  readonly listAfterWrite: boolean;
  /** The guarantees that are missing, as full sentences. */
  readonly problems: readonly string[];
}

/**
 * Returns the decoded object, the reason why it is unusable, or `undefined` if it does not exist. Damage is
 * returned rather than thrown, so that one object never hides the others.
 */
export async function readObject<T>(
  repository: Pick<Repository, 'get'>,
  key: string,
  decode: (bytes: Uint8Array) => Decoded<T>,
): Promise<Decoded<T> | undefined> {
  try {
    const bytes = await repository.get(key);
    return bytes && decode(bytes);
  } catch (error) {
    if (!isPortError(error, 'corrupt')) throw error;
    return { ok: false, problem: `${capital(error.detail)}.` };
  }
}

/**
 * Like `readObject`, but throws `UnknownVersion` for an object of a newer release. Use it wherever a damaged
 * object is ignored or replaced.
 */
export async function readUnlessNewer<T>(
  repository: Pick<Repository, 'get'>,
  key: string,
  decode: (bytes: Uint8Array) => Decoded<T>,
): Promise<Decoded<T> | undefined> {
  const found = await readObject(repository, key, decode);
  if (found?.ok === false && found.isUnknownVersion) throw new UnknownVersion(key);
  return found;
}

const PARALLEL_LOCK_READS = 16;

/** Leaves out the objects that Object Lock still protects. A later prune deletes them. */
export async function filterUnlocked<T>(
  { locks }: Pick<Repository, 'locks'>,
  items: readonly T[],
  toKey: (item: T) => string,
): Promise<T[]> {
  if (locks === undefined) return [...items];
  const isLocked = await TaskPool.each(items, PARALLEL_LOCK_READS, (item) => locks.isLocked(toKey(item)));
  return items.filter((_, index) => !isLocked[index]);
}

/** Parses the keys below a prefix, and skips those that `parse` does not recognize. */
export async function listed<T>(
  repository: Pick<Repository, 'list'>,
  prefix: string,
  parse: (key: string) => T | undefined,
  options?: ListOptions,
): Promise<T[]> {
  const found: T[] = [];
  for await (const key of repository.list(prefix, options)) {
    const one = parse(key);
    if (one !== undefined) found.push(one);
  }
  return found;
}

/**
 * Whether text is a key of a repository: components of `[A-Za-z0-9._-]`, none of which begins with a dot, joined
 * by `/`. A backend neither accepts nor lists any other name.
 */
export function isRepositoryKey(key: string): boolean {
  return key.length <= 512 && /^[\w-][\w.-]*(?:\/[\w-][\w.-]*)*$/.test(key);
}

export function assertRepositoryKey(key: string): void {
  if (!isRepositoryKey(key)) throw new Error(`not a repository key: ${key}`);
}

/**
 * How many writers race for one key, and how many races are run. Versioned buckets get more races, because
 * they are known to allow several winners, and on a busy machine writers that start together can still arrive
 * one by one.
 */
const WRITERS = 8;
const RACES = 3;
const RACES_WITH_VERSIONS = 12;

/**
 * Tests the guarantees that recovery relies on, against the repository that it will use. Some servers
 * overwrite an existing object, but only in a versioned bucket. In such a bucket, Ceph 20 refuses a later
 * writer but lets all concurrent writers win. Both cases are therefore tested. The test objects have keys
 * that start with `key`, and are removed if deletion is permitted.
 */
export async function probeRepository(repository: Repository, key: string): Promise<RepositoryGuarantees> {
  const { keepsVersions, ...found } = await probeOnce(repository, key);
  const races = keepsVersions ? RACES_WITH_VERSIONS : RACES;
  let createIfAbsent = found.createIfAbsent;
  let won = 0;
  // A race without a winner proves nothing, so it is repeated: a response was lost, and the retry found its
  // own first attempt.
  for (let race = 1; race <= 2 * races && won < races && createIfAbsent; race += 1) {
    const outcome = await raceFor(repository, `${key}-${race}`);
    if (outcome === 'one') won += 1;
    createIfAbsent = outcome !== 'several';
  }
  const guarantees = { ...found, createIfAbsent: createIfAbsent && won > 0 };
  const broken = PROMISES.filter(([name]) => !guarantees[name]);
  return { ...guarantees, problems: broken.map(([, problem]) => problem) };
}

type Promises = Omit<RepositoryGuarantees, 'problems'>;

/** Each guarantee, and what to report if it does not hold. */
const PROMISES = [
  [
    'createIfAbsent',
    'It lets a second writer overwrite an existing key, so two recoveries could both claim the same key.',
  ],
  ['readAfterWrite', 'It does not return an object that was just written.'],
  ['listAfterWrite', 'It does not list an object that was just written.'],
] as const;

async function probeOnce(
  repository: Repository,
  key: string,
): Promise<Promises & { readonly keepsVersions: boolean }> {
  await repository.putIfAbsent(key, Buffer.from('the first writer'));
  const again = await repository.putIfAbsent(key, Buffer.from('a second writer'));
  const held = await textAt(repository, key);
  const listAfterWrite = await lists(repository, key);
  const keepsVersions = (await repository.timesWritten?.(key)) !== undefined;
  await repository.delete(key).catch(mayNotDelete);
  const createIfAbsent = again === 'exists' && held === 'the first writer';
  return { keepsVersions, createIfAbsent, readAfterWrite: held !== undefined, listAfterWrite };
}

async function raceFor(repository: Repository, key: string): Promise<'none' | 'one' | 'several'> {
  const writers = Array.from({ length: WRITERS }, (_, index) => `writer ${index}`);
  const outcomes = await Promise.all(writers.map((text) => repository.putIfAbsent(key, Buffer.from(text))));
  const held = await textAt(repository, key);
  await repository.delete(key).catch(mayNotDelete);
  const winners = writers.filter((_, index) => outcomes[index] === 'created');
  if (winners.length === 0 && held !== undefined) return 'none';
  return winners.length === 1 && winners[0] === held ? 'one' : 'several';
}

export async function lists(repository: Repository, wanted: string): Promise<boolean> {
  for await (const key of repository.list(wanted)) if (key === wanted) return true;
  return false;
}

async function textAt(repository: Repository, key: string): Promise<string | undefined> {
  const bytes = await repository.get(key);
  return bytes && new TextDecoder().decode(bytes);
}

/** A repository may legitimately forbid deletion. The probe object then stays. */
function mayNotDelete(error: unknown): void {
  if (!isPortError(error, 'denied')) throw error;
}

/**
 * Probe objects carry no information, so they are not signed. They must be deleted, so they are not locked.
 */
export function isProbe(key: string): boolean {
  return key.startsWith('probe/');
}

export interface ByteRange {
  readonly from: number;
  readonly length: number;
}
