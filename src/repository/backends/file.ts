import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lstat, readdir, realpath, stat, unlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { DrError, isPortError, messageOf, PortError, RepositoryFull } from '../../core/errors.ts';
import { OverLimit } from '../../core/limits.ts';
import { processBudget } from '../../system/budget.ts';
import { mapAhead } from '../../system/concurrency.ts';
import {
  createFile,
  exists,
  fileFailure,
  isFileError,
  makeDirectory,
  replaceFile,
} from '../../system/durableFile.ts';
import { readBytes } from '../../system/input.ts';
import { systemClock, systemRandom } from '../../system/machine.ts';
import { steadyClock } from '../../system/ports.ts';
import { isBeyond, isInRange, type KeyRange, type ListOptions } from '../keyRange.ts';
import {
  assertRepositoryKey,
  isRepositoryKey,
  type ObjectPart,
  probeRepository,
  type Repository,
  type RepositoryGuarantees,
} from '../repository.ts';
import { explainMissingMount, recordMount } from './mounts.ts';
import { type Access, type FailedAttempt, type Pauses, Retries } from './retries.ts';
import { findSizeLimit } from './sizeLimit.ts';

/**
 * The directory in which files are written before they get their names. It is on the same file system, and is
 * never listed.
 */
const TEMPORARY = '.tmp';
const PARALLEL_STATS = 16;
/** The ordinary attempts follow at once, so that a failed disk is reported without delay. */
const PAUSES: Pauses = { everyMs: 0, busyForMs: 0, busyEveryMs: 0 };

/**
 * Stores objects durably as files under a directory. A file is *linked* to its name, which fails if the name
 * exists.
 */
class FileRepository implements Repository {
  readonly url: string;
  readonly #dir: string;
  readonly #whyAbsent: string;
  readonly #mayBeEmpty: boolean;
  readonly #retries = new Retries({
    clock: steadyClock(systemClock),
    random: systemRandom(),
    pauses: PAUSES,
  });

  /** Use `openFileRepository`. */
  constructor(dir: string, { whyAbsent = `${dir} does not exist`, mayBeEmpty = false } = {}) {
    this.#dir = dir;
    this.#whyAbsent = whyAbsent;
    this.#mayBeEmpty = mayBeEmpty;
    this.url = `file://${dir}`;
  }

  putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    return this.#write(key, (path, linked) => {
      const temporaryDir = join(this.#dir, TEMPORARY);
      return processBudget.takeFile(() => createFile(path, bytes, { temporaryDir, linked }));
    });
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#write(key, (path) => processBudget.takeFile(() => replaceFile(path, bytes)));
  }

  /** The parts may be read from other files, so this write must not hold a turn that those reads wait for. */
  async putInParts(key: string, parts: readonly ObjectPart[]): Promise<void> {
    const readParts = () => mapAhead(parts, 2, (part) => part.read());
    await this.#write(key, (path) => replaceFile(path, readParts()));
  }

  get(key: string): Promise<Uint8Array | undefined> {
    const limit = findSizeLimit(key);
    return this.#read(key, (path) =>
      readBytes(path, limit.storedBytes).catch((error: unknown) => {
        throw error instanceof OverLimit ? limit.refuse() : error;
      }),
    );
  }

  getRange(key: string, { from, length }: { from: number; length: number }): Promise<Uint8Array | undefined> {
    return this.#read(key, (path) => buffer(createReadStream(path, { start: from, end: from + length - 1 })));
  }

  #read(key: string, read: (path: string) => Promise<Uint8Array>): Promise<Uint8Array | undefined> {
    return this.#retries.send('read', () => this.#readOnce(key, read), explainFailure);
  }

  async #readOnce(key: string, read: (path: string) => Promise<Uint8Array>): Promise<Uint8Array | undefined> {
    try {
      return await processBudget.takeFile(() => read(this.#pathOf(key)));
    } catch (error) {
      if (!isFileError(error, 'ENOENT', 'ENOTDIR', 'EISDIR')) throw fileFailure(`get ${key}`, error);
      await this.#assertExists(`get ${key}`);
      // A listing shows such a link, so it must not pass for an object that was just deleted.
      if ((await lstat(this.#pathOf(key)).catch(() => undefined))?.isSymbolicLink())
        throw new PortError('corrupt', {
          subject: `get ${key}`,
          message: 'it is a symbolic link to no file',
        });
      return undefined;
    }
  }

  async *list(prefix: string, options: ListOptions = {}): AsyncIterable<string> {
    // Start at the prefix's last directory. Descending from the root would read the names of all logs once
    // for each log.
    const keys = this.#below(prefix.slice(0, prefix.lastIndexOf('/') + 1), prefix, options);
    const { onSize } = options;
    if (onSize === undefined) return yield* keys;
    yield* mapAhead(keys, PARALLEL_STATS, async (key) => {
      const found = await this.#callIfPresent('read', `stat ${key}`, () => stat(this.#pathOf(key)));
      onSize(key, [found?.size ?? 0]);
      return key;
    });
  }

  async delete(key: string): Promise<void> {
    await this.#callIfPresent('write', `delete ${key}`, () => unlink(this.#pathOf(key)));
  }

  probe(): Promise<RepositoryGuarantees> {
    return probeRepository(this, `probe/${randomUUID()}`);
  }

  async storedAt(key: string): Promise<number | undefined> {
    const found = await this.#callIfPresent('read', `stat ${key}`, () => stat(this.#pathOf(key)));
    return found && Math.floor(found.mtimeMs);
  }

  async close(): Promise<void> {
    this.#retries.close();
  }

  #callIfPresent<T>(access: Access, subject: string, call: () => Promise<T>): Promise<T | undefined> {
    return this.#retries.send(access, () => call().catch(unlessMissing(subject)), explainFailure);
  }

  #write<T>(key: string, write: (path: string, linked: () => void) => Promise<T>): Promise<T> {
    return this.#retries.send('write', () => this.#writeOnce(key, write), explainFailure);
  }

  async #writeOnce<T>(key: string, write: (path: string, linked: () => void) => Promise<T>): Promise<T> {
    const path = this.#pathOf(key);
    let isVisible = false;
    const linked = () => {
      isVisible = true;
    };
    await this.#assertExists(`put ${key}`);
    try {
      await this.#assertWithin(dirname(path)).catch(async (error: unknown) => {
        if (!isFileError(error)) throw error;
        await makeDirectory(dirname(path));
        await this.#assertWithin(dirname(path));
      });
      return await write(path, linked);
    } catch (error) {
      const subject = `put ${key}`;
      if (!isVisible && isFileError(error, 'ENOSPC', 'EDQUOT'))
        throw new RepositoryFull('unavailable', { subject, message: error.message, cause: error });
      if (!isVisible) throw fileFailure(subject, error);
      throw new PortError('outcomeUnknown', { subject, message: messageOf(error), cause: error });
    }
  }

  /**
   * Yields keys in ascending order, one directory at a time, so only the directories along one path are held
   * in memory.
   */
  async *#below(parent: string, prefix: string, range: KeyRange): AsyncIterable<string> {
    const names = await this.#names(parent);
    if (names.length === 0) await this.#assertExists(`list ${prefix}`);
    for (const name of names) {
      const key = parent + name;
      if (!key.startsWith(prefix)) continue;
      if (isBeyond(key, range)) return;
      const isDirectory = name.endsWith('/');
      const holdsStart = isDirectory && range.after?.startsWith(key);
      if (!isInRange(key, range) && !holdsStart) continue;
      if (isDirectory) yield* this.#below(key, prefix, range);
      else yield key;
    }
  }

  /** Directories end with `/`, so that they sort as their keys do: `a.b` before `a/b`. */
  async #names(parent: string): Promise<string[]> {
    const list = () => readdir(join(this.#dir, parent), { withFileTypes: true });
    const entries = (await this.#callIfPresent('read', `list ${parent}`, list)) ?? [];
    const shown = entries.filter(({ name }) => isRepositoryKey(name));
    return shown.map((entry) => (entry.isDirectory() ? `${entry.name}/` : entry.name)).sort();
  }

  #pathOf(key: string): string {
    assertRepositoryKey(key);
    return join(this.#dir, key);
  }

  /**
   * Refuses symbolic links, so that someone who can add names to the repository cannot redirect our writes
   * elsewhere.
   */
  async #assertWithin(directory: string): Promise<void> {
    const [root, location] = await Promise.all([realpath(this.#dir), realpath(directory)]);
    if (location === join(root, relative(this.#dir, directory))) return;
    const message = `${directory} is a symbolic link to ${location}; refusing to write through it`;
    throw new PortError('denied', { subject: `put into ${directory}`, message });
  }

  /**
   * A removed disk must not look like an empty repository. Even an empty repository contains its directory
   * for temporary files.
   */
  async #assertExists(subject: string): Promise<void> {
    if (await (this.#mayBeEmpty ? exists(this.#dir) : holdsSomething(this.#dir))) return;
    throw new PortError('unavailable', { subject, message: this.#whyAbsent });
  }
}

/**
 * Opens `file:///dir`, and creates it unless `create` is false. In that case a missing directory is not an
 * error yet. Each call fails with `unavailable` instead, so that a lost repository does not block a recovery.
 * The same applies if `stateDir` shows that the directory's file system is not mounted.
 */
export async function openFileRepository(
  url: string,
  options: { readonly create?: boolean; readonly stateDir?: string; readonly isReadOnly?: boolean } = {},
): Promise<FileRepository> {
  const dir = directoryOf(url);
  const { stateDir } = options;
  const missingMount = stateDir === undefined ? undefined : await explainMissingMount(stateDir, dir);
  if (missingMount !== undefined) return new FileRepository(dir, { whyAbsent: missingMount });
  if (options.isReadOnly) return new FileRepository(dir, { mayBeEmpty: true });
  try {
    const isThere = options.create !== false || (await readdir(dir).catch(() => undefined)) !== undefined;
    if (isThere) await makeDirectory(join(dir, TEMPORARY));
  } catch (error) {
    // A copy on a read-only medium may lack the temporary directory and still be complete.
    if (!(await holdsSomething(dir))) throw fileFailure(`open ${url}`, error);
  }
  return new FileRepository(dir);
}

/** Records a file repository that exists, so that its empty mount point is never taken for a new one. */
export async function rememberRepository(url: string, stateDir: string): Promise<void> {
  if (!/^file:/i.test(url)) return;
  const dir = directoryOf(url);
  if (await holdsSomething(dir)) await recordMount(stateDir, dir);
}

/**
 * A network file system reports the failure of one request with these codes. A write is not repeated if its outcome is
 * unknown or its `fsync` has failed, because a second `fsync` can succeed although the first has lost the data.
 */
function explainFailure(failure: unknown): FailedAttempt {
  const cause = isPortError(failure, 'unavailable') ? failure.cause : undefined;
  const isTimeout = isFileError(cause, 'ETIMEDOUT');
  const mayPass = isFileError(cause, 'ETIMEDOUT', 'EIO', 'ESTALE', 'EAGAIN') && cause.syscall !== 'fsync';
  return { failure, isTimeout, mayPass };
}

function unlessMissing(subject: string): (error: unknown) => undefined {
  return (error) => {
    if (!isFileError(error, 'ENOENT', 'ENOTDIR')) throw fileFailure(subject, error);
  };
}

async function holdsSomething(dir: string): Promise<boolean> {
  // Looking up one name is several times as fast as reading the directory, and most calls need this check.
  if (await exists(join(dir, TEMPORARY))) return true;
  return ((await readdir(dir).catch(() => undefined)) ?? []).length > 0;
}

/**
 * Whether a file repository was never created at this address. An unmounted disk does not count, because its
 * directory exists and is empty. For other kinds of repository this is false, because their own responses
 * show it.
 */
export async function isNotMade(url: string): Promise<boolean> {
  if (!/^file:/i.test(url)) return false;
  return isFileError(await stat(directoryOf(url)).catch((error: unknown) => error), 'ENOENT');
}

function directoryOf(url: string): string {
  try {
    return fileURLToPath(url).replace(/(?<=.)\/+$/, '');
  } catch (cause) {
    const shown = url.replace(/\/\/[^/]*@/, '//…@');
    throw new DrError('E_CONFIG', {
      message: `${shown} is not a valid repository address. Use the form file:///directory.`,
      cause,
    });
  }
}
