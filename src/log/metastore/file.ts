import { statSync } from 'node:fs';
import { readdir, unlink } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import {
  decodeJson,
  decodeRegister,
  encodeRegister,
  metaStoreIdentitySchema,
} from '../../core/codec/chain.ts';
import { logIdSchema, toJson } from '../../core/codec/common.ts';
import {
  DrError,
  messageOf,
  NOTHING_WRITTEN,
  orDamaged,
  PortError,
  UnknownVersion,
} from '../../core/errors.ts';
import type { ClusterId, LogId } from '../../core/ids.ts';
import type { Chain, ChainIdentity } from '../../core/native/chain.ts';
import {
  createFile,
  fileFailure,
  makeDirectory,
  orMissing,
  syncDirectory,
  temporaryName,
} from '../../system/durableFile.ts';
import { roomAt } from '../../system/files.ts';
import { readText, readTextSync } from '../../system/input.ts';
import type { CompareAndSetOutcome, MetaStore, MetaStoreHealth } from '../metaStore.ts';
import { holds, indexAfter } from './sameCluster.ts';

/** Limits the memory of the values that one call of `history` keeps. */
const KEPT_SEGMENTS = 1_024;

/**
 * Stores registers in a local directory, which several processes may share without a lock. Each value is a
 * file, numbered one higher than the previous value. The file is *linked* to that name, so if several writers
 * extend the same value, exactly one succeeds. A crash leaves either a complete value or a temporary file. A
 * value is served only once its name is durable.
 */
class FileMetaStore implements MetaStore {
  readonly description;
  readonly #dir: string;
  /** The highest revision whose name is known to be durable. */
  readonly #durable = new Map<LogId, number>();
  readonly #openedFor: ClusterId | undefined;
  #clusterId: ClusterId | undefined;

  /** Use `openFileMetaStore`. */
  constructor(dir: string, openedFor: ClusterId | undefined) {
    this.#dir = dir;
    this.#openedFor = openedFor;
    this.description = { kind: 'file', endpoints: [dir] };
  }

  get(logId: LogId): Promise<Chain | undefined> {
    return translated(`get ${logId}`, () => this.#current(logId));
  }

  async list(): Promise<LogId[]> {
    return [...(await this.marks()).keys()];
  }

  marks(): Promise<ReadonlyMap<LogId, string>> {
    return translated('list', async () => {
      const names = (await readdir(logsPath(this.#dir))).sort() as LogId[];
      const logIds = names.filter((name) => !name.startsWith('.'));
      // Read concurrently: on a busy machine, reading a thousand registers in sequence can exceed the
      // caller's timeout.
      const revisions = await Promise.all(logIds.map((logId) => this.#highest(logId)));
      const marks = logIds.map((logId, index) => [logId, revisions[index] ?? 0] as const);
      return new Map(
        marks.filter(([, highest]) => highest > 0).map(([id, highest]) => [id, String(highest)]),
      );
    });
  }

  async compareAndSet(
    logId: LogId,
    expected: ChainIdentity | undefined,
    chain: Chain,
  ): Promise<CompareAndSetOutcome> {
    const text = encodeRegister(logId, chain);
    let isVisible = false;
    const linked = () => {
      isVisible = true;
    };
    try {
      await this.#assertBelongsTo(chain.clusterId);
      const highest = await this.#highest(logId);
      const register = highest > 0 ? registerPath(this.#dir, logId) : await this.#prepare(logId);
      const current = highest > 0 ? await this.#valueFor(expected, logId, highest) : undefined;
      if (!holds(current, expected)) return { outcome: 'conflict', current };
      const outcome = await createFile(revisionPath(register, highest + 1), text, { linked });
      if (outcome === 'exists') return { outcome: 'conflict', current: await this.#current(logId) };
      // For the first value, another process may have created the directory, which may not be durable yet.
      if (highest > 0) this.#durable.set(logId, highest + 1);
      return { outcome: 'installed' };
    } catch (error) {
      if (!isVisible || error instanceof PortError || error instanceof DrError)
        throw fileFailure(`compareAndSet ${logId}`, error);
      // The file was already linked when the disk failed, so the value may be visible.
      const fields = { subject: `compareAndSet ${logId}`, message: messageOf(error), cause: error };
      throw new PortError('outcomeUnknown', fields);
    }
  }

  /** Writes, links and syncs a file in the register's directory, then deletes it. */
  proveWritable(logId: LogId): Promise<void> {
    return translated(`prove writable ${logId}`, async () => {
      const register = await this.#prepare(logId);
      const probe = temporaryName(register);
      await createFile(probe, 'a probe');
      await unlink(probe);
      await this.#current(logId);
    });
  }

  async *history(logId: LogId, after?: ChainIdentity): AsyncIterable<Chain> {
    const register = registerPath(this.#dir, logId);
    const subject = `history ${logId}`;
    const highest = await translated(subject, () => this.#highest(logId));
    // The search for `after` runs backwards, and has already read the values that a follower needs.
    const newest = new Map<number, Chain>();
    const read = async (revision: number): Promise<Chain> => {
      const known = newest.get(revision);
      if (known !== undefined) return known;
      // Yield to the event loop, so that a long history does not block other calls.
      await setImmediate();
      const chain = await translated(subject, () => readRevision(register, logId, revision));
      if ((newest.size + 1) * chain.segments.length <= KEPT_SEGMENTS) newest.set(revision, chain);
      return chain;
    };
    let revision = await indexAfter(after, highest, (place) => read(place + 1).catch(orDamaged));
    while (revision < highest) {
      revision += 1;
      const chain = await (revision === highest ? read(revision) : read(revision).catch(orDamaged));
      if (chain !== undefined) yield chain;
    }
  }

  getRestore(): Promise<string | undefined> {
    return translated('get the restore', async () => (await this.#readRestore()).text);
  }

  compareAndSetRestore(expected: string | undefined, text: string): Promise<boolean> {
    return translated('set the restore', async () => {
      const current = await this.#readRestore();
      if (current.text !== expected) return false;
      await makeDirectory(restorePath(this.#dir));
      return (
        (await createFile(revisionPath(restorePath(this.#dir), current.revision + 1), text)) !== 'exists'
      );
    });
  }

  async #readRestore(): Promise<{ readonly revision: number; readonly text?: string }> {
    assertExists(this.#dir);
    const dir = restorePath(this.#dir);
    const revision = await highestRevision(dir, 0);
    return revision === 0 ? { revision } : { revision, text: await readText(revisionPath(dir, revision)) };
  }

  async health(): Promise<MetaStoreHealth> {
    const member = { id: 'file', endpoint: this.#dir };
    try {
      await this.list();
      const room = await roomAt(this.#dir);
      return { health: 'ok', members: [{ ...member, state: 'ok', ...(room && { room }) }] };
    } catch (error) {
      return { health: 'lost', members: [{ ...member, state: 'unreachable', detail: messageOf(error) }] };
    }
  }

  async close(): Promise<void> {}

  async #current(logId: LogId): Promise<Chain | undefined> {
    const highest = await this.#highest(logId);
    return highest === 0 ? undefined : readRevision(registerPath(this.#dir, logId), logId, highest);
  }

  /**
   * If an empty register is expected, a damaged value counts as absent. Its file stays next to the value that
   * supersedes it.
   */
  #valueFor(expected: ChainIdentity | undefined, logId: LogId, revision: number): Promise<Chain | undefined> {
    const value = readRevision(registerPath(this.#dir, logId), logId, revision);
    return expected === undefined ? value.catch(orDamaged) : value;
  }

  /**
   * Returns the highest revision after making it durable, because another process may have linked it without
   * syncing yet.
   */
  async #highest(logId: LogId): Promise<number> {
    const register = registerPath(this.#dir, logId);
    const known = this.#durable.get(logId) ?? 0;
    const highest = await highestRevision(register, known);
    if (highest === 0) assertExists(this.#dir);
    if (highest > 0 && highest !== known) {
      await syncDirectory(register);
      await syncDirectory(logsPath(this.#dir));
    }
    this.#durable.set(logId, highest);
    return highest;
  }

  async #prepare(logId: LogId): Promise<string> {
    const register = registerPath(this.#dir, logId);
    assertExists(this.#dir);
    await makeDirectory(register);
    return register;
  }

  /** The first write records which cluster owns these registers. Chains of any other cluster are refused. */
  async #assertBelongsTo(clusterId: ClusterId): Promise<void> {
    this.#clusterId ??= await readIdentity(this.#dir);
    if (this.#clusterId === undefined) {
      // A restore gives the cluster a new id, and the server must still start with its unchanged command line.
      if (this.#openedFor !== undefined && this.#openedFor !== clusterId)
        await createFile(`${this.#dir}/${formerIdName(this.#openedFor)}`, '');
      await createFile(identityPath(this.#dir), toJson({ schemaVersion: 1, clusterId }));
      this.#clusterId = await readIdentity(this.#dir);
    }
    if (this.#clusterId !== clusterId) throw wrongCluster(this.#dir, this.#clusterId, clusterId);
  }
}

/**
 * Opens or creates a directory of registers. Throws `E_WRONG_CLUSTER` if it is known to belong to another
 * cluster, and `PortError` if it cannot be used.
 */
export function openFileMetaStore(options: {
  readonly dir: string;
  readonly clusterId?: ClusterId;
}): Promise<FileMetaStore> {
  const { dir, clusterId } = options;
  return translated(`open ${dir}`, async () => {
    await makeDirectory(logsPath(dir));
    const held = await readIdentity(dir);
    const isOther = held !== undefined && clusterId !== undefined && held !== clusterId;
    if (isOther && !(await namesIn(dir)).includes(formerIdName(clusterId)))
      throw wrongCluster(dir, held, clusterId);
    return new FileMetaStore(dir, clusterId);
  });
}

function formerIdName(clusterId: ClusterId): string {
  return `formerly-${clusterId}`;
}

async function readIdentity(dir: string): Promise<ClusterId | undefined> {
  if (!(await namesIn(dir)).includes('metastore.json')) return undefined;
  const decoded = decodeJson(metaStoreIdentitySchema, await readText(identityPath(dir)));
  if (decoded.ok) return decoded.value.clusterId;
  throw new PortError('corrupt', {
    subject: `MetaStore ${dir}`,
    message: `metastore.json is damaged. ${decoded.problem} The registers were not touched.`,
  });
}

function wrongCluster(dir: string, held: ClusterId | undefined, asked: ClusterId): DrError {
  return new DrError('E_WRONG_CLUSTER', {
    message: `The MetaStore in ${dir} belongs to cluster ${held}, not to ${asked}.`,
    effect: NOTHING_WRITTEN,
    context: { held, asked },
  });
}

function translated<T>(subject: string, call: () => Promise<T>): Promise<T> {
  return call().catch((error: unknown) => Promise.reject(fileFailure(subject, error)));
}

/**
 * The directory holds `metastore.json`, and one `logs/<logId>/r<revision>.json` for each value that a
 * register ever had. `restore/` holds the values of the restore's record in the same way.
 */
const REVISION_FILE = /^r(\d{20})\.json$/;

const identityPath = (dir: string) => `${dir}/metastore.json`;
const restorePath = (dir: string) => `${dir}/restore`;
const logsPath = (dir: string) => `${dir}/logs`;

/**
 * The directory of a log's register. The log id is validated first, so that an arbitrary name never becomes a
 * path.
 */
function registerPath(dir: string, logId: LogId): string {
  if (!logIdSchema.safeParse(logId).success)
    throw new PortError('notFound', {
      subject: 'MetaStore',
      message: `"${logId}" is not a valid log id.`,
    });
  return `${logsPath(dir)}/${logId}`;
}

function revisionPath(register: string, revision: number): string {
  return `${register}/r${String(revision).padStart(20, '0')}.json`;
}

/** The highest revision of a register, or 0 if it has none. Revisions have no gaps and are never deleted. */
async function highestRevision(register: string, known: number): Promise<number> {
  if (known > 0 && isThere(revisionPath(register, known))) {
    let highest = known;
    while (isThere(revisionPath(register, highest + 1))) highest += 1;
    return highest;
  }
  const names = await namesIn(register);
  return names.reduce((most, name) => Math.max(most, Number(REVISION_FILE.exec(name)?.[1] ?? 0)), 0);
}

/** The names in a directory, or none if it does not exist. */
async function namesIn(dir: string): Promise<string[]> {
  return (await readdir(dir).catch(orMissing)) ?? [];
}

/** A directory that was unmounted or deleted must not look like one whose registers are empty. */
function assertExists(dir: string): void {
  if (isThere(logsPath(dir))) return;
  throw new PortError('unavailable', {
    subject: `MetaStore ${dir}`,
    message: 'The directory no longer exists.',
  });
}

/**
 * Synchronous, like the read of a value, because a round trip through the thread pool costs many times more
 * than the call.
 */
function isThere(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false }) !== undefined;
}

/** Throws if the value fails its check. It never falls back to an older value. */
async function readRevision(register: string, logId: LogId, revision: number): Promise<Chain> {
  const path = revisionPath(register, revision);
  const decoded = decodeRegister(logId, readTextSync(path));
  if (decoded.ok) return decoded.value;
  if (decoded.isUnknownVersion) throw new UnknownVersion(`register of log ${logId}`);
  throw new PortError('corrupt', {
    subject: `register of log ${logId}`,
    message:
      `${path} is damaged. ${decoded.problem} The files next to it hold older values, ` +
      'which are not used in its place.',
  });
}
