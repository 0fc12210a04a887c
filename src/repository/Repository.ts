import type { Decoded } from '../core/codec/chain.ts';
import { isPortError } from '../core/errors.ts';
import { capital } from '../core/logNames.ts';

/**
 * A place for backups: immutable objects under keys. Every call may throw `PortError`. Keys are relative paths of
 * `[A-Za-z0-9._-]` components joined by `/`.
 */
export interface Repository {
  /** As the user wrote it, without credentials. */
  readonly url: string;

  /**
   * Present where only objects are given out that a trusted key signed. Absent: whoever could write to it could have written
   * anything that is read from it.
   */
  readonly signed?: { readonly passedOver: readonly PassedOver[] };

  /**
   * Writes the object iff no object has this key; durable when it resolves. Idempotent for the same bytes: a retry
   * that meets its own first try answers `exists`. Throws `outcomeUnknown` when the write may have happened.
   * Whether the engine really enforces "if absent" is not taken on trust: see `probe`.
   * `digest` is the SHA-256 of the bytes, where the caller has it already.
   */
  putIfAbsent(key: string, bytes: Uint8Array, digest?: string): Promise<'created' | 'exists'>;

  /** Writes or overwrites. Only for hints that nothing depends on. */
  put(key: string, bytes: Uint8Array): Promise<void>;

  /** Read-after-write consistent. `undefined` when there is none. Throws `corrupt` for one that is not what its writer signed. */
  get(key: string): Promise<Uint8Array | undefined>;

  /** Keys that start with the prefix, ascending. Strongly consistent. */
  list(prefix: string): AsyncIterable<string>;

  /** Idempotent. */
  delete(key: string): Promise<void>;

  /**
   * Tries in this very place what recovery rests on: a second `putIfAbsent` is refused, a written object is read
   * back and listed. Leaves nothing behind where it may delete.
   */
  probe(): Promise<RepositoryGuarantees>;

  /**
   * How often this key was written, where the engine keeps every write (a bucket with versions); `undefined` where it
   * does not. More than one write of a key that is created if absent: the engine let two writers win.
   */
  timesWritten?(key: string): Promise<number | undefined>;

  /** When the engine itself took the object, by its own clock: what a writer says of the time is its word only. */
  storedAt?(key: string): Promise<number | undefined>;

  close(): Promise<void>;
}

/** An object that lies where evidence lies, and is none. */
export interface PassedOver {
  readonly name: string;
  readonly problem: string;
}

export interface RepositoryGuarantees {
  readonly createIfAbsent: boolean;
  readonly readAfterWrite: boolean;
  readonly listAfterWrite: boolean;
  /** What is not guaranteed, in whole sentences. */
  readonly problems: readonly string[];
}

/** What lies at a key, or why it cannot be used: a damaged object never hides the others. `undefined` when there is none. */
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

/** What the keys below a prefix stand for; those of something else are passed over. */
export async function listed<T>(
  repository: Pick<Repository, 'list'>,
  prefix: string,
  parse: (key: string) => T | undefined,
): Promise<T[]> {
  const found: T[] = [];
  for await (const key of repository.list(prefix)) {
    const one = parse(key);
    if (one !== undefined) found.push(one);
  }
  return found;
}

/** Whether text is a key of a repository: components of `[A-Za-z0-9._-]`, none of them only dots, joined by `/`. */
export function isRepositoryKey(key: string): boolean {
  return (
    key.length <= 512 && key.split('/').every((part) => /^[A-Za-z0-9._-]+$/.test(part) && !/^\.+$/.test(part))
  );
}

/**
 * Writers that want one key at the same time, and how often that is tried. More often where versions are kept: there a race is known to have
 * several winners, and on a busy machine writers that begin together can still come one by one.
 */
const WRITERS = 8;
const RACES = 3;
const RACES_WITH_VERSIONS = 12;

/**
 * Tries what recovery rests on, in the very place where it will rest on it. Some servers create an object where one
 * is, and only when the bucket keeps versions; Ceph 20 refuses there a second writer, and lets all win who come at
 * once. So both are tried. Leaves nothing behind where it may delete. Keys begin with `key`.
 */
export async function probeRepository(repository: Repository, key: string): Promise<RepositoryGuarantees> {
  const { keepsVersions, ...found } = await probeOnce(repository, key);
  const races = keepsVersions ? RACES_WITH_VERSIONS : RACES;
  let createIfAbsent = found.createIfAbsent;
  let won = 0;
  // A race that nobody won says nothing: an answer was lost, and the retry met its own first try. It is run again.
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
    'It lets a second writer have a key that exists: two recoveries could both take one place.',
  ],
  ['readAfterWrite', 'It does not give out an object that was just written.'],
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

async function lists(repository: Repository, wanted: string): Promise<boolean> {
  for await (const key of repository.list(wanted)) if (key === wanted) return true;
  return false;
}

async function textAt(repository: Repository, key: string): Promise<string | undefined> {
  const bytes = await repository.get(key);
  return bytes && new TextDecoder().decode(bytes);
}

/** A repository that nobody may delete from is a good one; the probe stays. */
function mayNotDelete(error: unknown): void {
  if (!isPortError(error, 'denied')) throw error;
}
