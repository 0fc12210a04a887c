import { appendFileSync, closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { chmod, mkdtemp, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { open } from 'lmdb';
import { z } from 'zod';
import { DrError, messageOf, UnknownVersion } from '../../../core/errors.ts';
import { type ClusterId, incarnation, type LogId, type ServerId, storeId } from '../../../core/ids.ts';
import type { ServerStatus } from '../../../core/logletState.ts';
import { makeDirectory } from '../../../system/durableFile.ts';
import type { Random } from '../../../system/ports.ts';
import { identifySelf, isAlive, type ProcessIdentity } from '../../../system/processes.ts';
import type { InventoryItem, LogServer } from '../../LogServer.ts';
import { listInventory } from '../inventory.ts';
import { type ReadRequest, read } from '../machine/read.ts';
import type { LogStore, ServerRecord } from '../store.ts';
import {
  assertKnownRecords,
  type Databases,
  decodeRecord,
  encodeRecord,
  KEYS,
  LmdbView,
  serverRecordSchema,
} from './records.ts';
import { LmdbLogStore, Reserve } from './store.ts';

/** Who holds a store: a text that only its maker can read. */
export interface Ownership {
  /** This process and no other, also not a later one with the same pid. */
  readonly self: string;
  isAlive(owner: string): Promise<boolean>;
}

export interface StoreOptions {
  readonly dataDir: string;
  readonly serverId: ServerId;
  readonly clusterId: ClusterId;
  /** `region/zone/rack`. */
  readonly location: string;
  /** Write a new, empty store where there is none. An existing one is never formatted again. */
  readonly format: boolean;
  readonly owner: Ownership;
  readonly random: Random;
}

const ownerSchema = z.strictObject({ owner: z.string() });

/** Virtual; the file grows as needed. */
const MAP_BYTES = 2 ** 40;

export function dataFile(dataDir: string): string {
  return join(dataDir, 'data.mdb');
}

export function openDatabases(path: string, readOnly: boolean): Databases {
  assertLmdb(path);
  const root = open<Buffer, string>({
    path,
    noSubdir: true,
    encoding: 'binary',
    mapSize: MAP_BYTES,
    maxDbs: 4,
    // A commit must not be seen by readers before it is on the disk.
    overlappingSync: false,
    eventTurnBatching: false,
    ...(readOnly && { readOnly }),
  });
  return {
    root,
    records: root.openDB<Buffer, string>({ name: 'records', encoding: 'binary' }),
    entries: root.openDB<Buffer, Buffer>({ name: 'entries', encoding: 'binary', keyEncoding: 'binary' }),
  };
}

/**
 * Opens the store of this server, and of no other; takes the lock of the directory. Throws `E_STORE_UNFORMATTED`,
 * `E_WRONG_STORE`, `E_STORE_LOCKED`, `E_UNKNOWN_VERSION`, `E_CORRUPT` or `E_DISK`.
 */
export async function openStore(options: StoreOptions): Promise<LmdbLogStore> {
  const { dataDir } = options;
  const path = dataFile(dataDir);
  if (!existsSync(path) && !options.format) throw unformatted(dataDir);
  let databases: Databases | undefined;
  try {
    await makeDirectory(dataDir);
    databases = openDatabases(path, false);
    // LMDB makes it for everybody to read.
    await chmod(path, 0o600);
    await takeOwnership(databases, options);
    return await opened(databases, path, options);
  } catch (error) {
    await databases?.root.close();
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
}

async function opened(databases: Databases, path: string, options: StoreOptions): Promise<LmdbLogStore> {
  try {
    assertKnownRecords(databases);
    identify(databases, options);
    return new LmdbLogStore(databases, new Reserve(path), async () => {
      giveUpOwnership(databases);
      await databases.root.close();
    });
  } catch (error) {
    giveUpOwnership(databases);
    throw error;
  }
}

/**
 * 1. read who holds the store; 2. if that process is alive, refuse; 3. in one write transaction, which LMDB allows to
 * one process at a time: if the holder is still the one that was found dead, become the holder. Two processes that
 * start together cannot both pass 3.
 */
async function takeOwnership({ root, records }: Databases, options: StoreOptions): Promise<void> {
  const holder = readOwner(records);
  if (holder !== undefined && (await options.owner.isAlive(holder))) throw locked(options.dataDir);
  const taken = root.transactionSync(() => {
    if (readOwner(records) !== holder) return false;
    records.putSync(KEYS.owner, encodeRecord({ owner: options.owner.self }));
    return true;
  });
  if (!taken) throw locked(options.dataDir);
}

function readOwner(records: Databases['records']): string | undefined {
  const stored = records.getBinary(KEYS.owner);
  return stored && decodeRecord(KEYS.owner, stored, ownerSchema).owner;
}

function giveUpOwnership({ root, records }: Databases): void {
  root.transactionSync(() => {
    records.removeSync(KEYS.owner);
  });
}

/** The store is this server's and this cluster's, or it is new and may be formatted. */
function identify({ root, records }: Databases, options: StoreOptions): void {
  const stored = records.getBinary(KEYS.server);
  const { serverId, clusterId, location, dataDir } = options;
  if (stored === undefined) {
    if (!options.format) throw unformatted(dataDir);
    const record = { serverId, clusterId, location, storeId: storeId(options.random.uuid()) };
    write(root, records, { ...record, retired: false, pledged: 0, nextCopy: 1 });
    return;
  }
  const held = decodeRecord(KEYS.server, stored, serverRecordSchema);
  if (held.serverId !== serverId || held.clusterId !== clusterId) throw wrongStore(dataDir, held, options);
  const { format: _, ...record } = held;
  if (held.location !== location) write(root, records, { ...record, location });
}

function write(root: Databases['root'], records: Databases['records'], record: ServerRecord): void {
  root.transactionSync(() => {
    records.putSync(KEYS.server, encodeRecord({ format: 1, ...record }));
  });
}

function unformatted(dataDir: string): DrError {
  return new DrError('E_STORE_UNFORMATTED', {
    message: `There is no formatted store in ${dataDir}; nothing was written. If a disk was replaced, the new one must be formatted and admitted.`,
    hint: 'Check the directory. For a new store start the server with `--format` once; `vlog-dr assess` then says how it joins.',
    context: { dataDir },
  });
}

export function locked(dataDir: string): DrError {
  return new DrError('E_STORE_LOCKED', {
    message: `A running process holds the store in ${dataDir}; it was not touched.`,
    context: { dataDir },
  });
}

function wrongStore(dataDir: string, held: ServerRecord, wanted: StoreOptions): DrError {
  return new DrError('E_WRONG_STORE', {
    message: `The store in ${dataDir} is that of server ${held.serverId} of cluster ${held.clusterId}, not of ${wanted.serverId} of ${wanted.clusterId}. It was not changed.`,
    context: { dataDir, serverId: held.serverId, clusterId: held.clusterId },
  });
}

/** An error of the file system, or bytes that are no store. */
export function unusable(dataDir: string, cause: unknown): DrError {
  const message = messageOf(cause);
  if (cause instanceof UnknownVersion)
    return new DrError('E_UNKNOWN_VERSION', {
      message: `The store in ${dataDir} was written by a newer version of vlog-dr (${cause.subject}). Its data was not changed.`,
      context: { dataDir },
      cause,
    });
  if (cause instanceof Error && 'syscall' in cause)
    return new DrError('E_DISK', { message: `The store in ${dataDir} was not opened: ${message}.`, cause });
  return new DrError('E_CORRUPT', {
    message: `The store in ${dataDir} cannot be read: ${message}. Nothing was changed in it.`,
    hint: 'Keep a copy of the directory. Then treat the disk as lost: format a new store; `vlog-dr assess` then says how it joins.',
    cause,
  });
}

/** A file begins with two pages that look like this. Commits write them in turn. */
const MAGIC = 0xbeefc0de;
const AT = {
  magic: 24,
  pageBytes: 48,
  freeRoot: 88,
  root: 136,
  lastPage: 144,
  commit: 152,
  end: 160,
} as const;
const NO_PAGE = 2n ** 64n - 1n;

/** A commit may count pages that it does not write: never so many. */
const UNWRITTEN_BYTES = 16 * 1024 * 1024;

/**
 * LMDB reads its file through the memory of the process. A file of another kind, or one that was cut short, would end the process with a
 * signal and without a word.
 */
function assertLmdb(path: string): void {
  if (!existsSync(path)) return;
  const file = openSync(path, 'r');
  try {
    const { size } = fstatSync(file);
    // New.
    if (size === 0) return;
    const first = readHead(file, 0);
    if (first === undefined) throw new Error(`${path} is no LMDB file`);
    const pageBytes = first.readUInt32LE(AT.pageBytes);
    const second = readHead(file, pageBytes);
    const newest = second && commitOf(second) > commitOf(first) ? second : first;
    const endOf = (page: bigint) => (page === NO_PAGE ? 0 : (Number(page) + 1) * pageBytes);
    const needed = Math.max(...[AT.freeRoot, AT.root].map((at) => endOf(newest.readBigUInt64LE(at))));
    const missing = endOf(newest.readBigUInt64LE(AT.lastPage)) - size;
    if (second === undefined || needed > size || missing > UNWRITTEN_BYTES)
      throw new Error(`${path} was cut short: ${size} bytes are left`);
    // A whole file can lack a few pages at its end, which a commit counted and did not need. So these are added, as zeros: if they were
    // needed, LMDB says that they are damaged. Added only, for another process may have the file open and make it longer.
    if (missing > 0) appendFileSync(path, Buffer.alloc(missing));
  } finally {
    closeSync(file);
  }
}

function readHead(file: number, at: number): Buffer | undefined {
  const head = Buffer.alloc(AT.end);
  const isWhole = readSync(file, head, 0, head.length, at) === head.length;
  return isWhole && head.readUInt32LE(AT.magic) === MAGIC ? head : undefined;
}

function commitOf(head: Buffer): bigint {
  return head.readBigUInt64LE(AT.commit);
}

/** What a dead server's data directory says. */
export interface StoreReader {
  readonly status: ServerStatus;
  inventory(query?: { readonly logId?: LogId }): AsyncIterable<InventoryItem>;
  read(request: ReadRequest): ReturnType<LogServer['read']>;
  close(): Promise<void>;
}

/** No process: a sequencer that named it would never be found. */
const NO_INCARNATION = incarnation('00000000-0000-0000-0000-000000000000');

/**
 * Opens the data directory of a server that does not run, and writes nothing into it: LMDB's lock file goes into a
 * directory of our own, where the data file is linked to. Refuses while a process holds the store.
 */
export async function openStoreReadOnly(
  dataDir: string,
  owner: Pick<Ownership, 'isAlive'>,
): Promise<StoreReader> {
  const path = dataFile(dataDir);
  if (!existsSync(path)) throw unformatted(dataDir);
  const beside = await mkdtemp(join(tmpdir(), 'vlog-dr-read-'));
  let databases: Databases | undefined;
  const close = async () => {
    await databases?.root.close();
    await rm(beside, { recursive: true, force: true });
  };
  try {
    const linked = join(beside, 'data.mdb');
    await symlink(await realpath(path), linked);
    databases = openDatabases(linked, true);
    const holder = readOwner(databases.records);
    if (holder !== undefined && (await owner.isAlive(holder))) throw locked(dataDir);
    if (databases.records.getBinary(KEYS.server) === undefined) throw unformatted(dataDir);
    assertKnownRecords(databases);
    return reader(new ReadOnlyStore(databases), close);
  } catch (error) {
    await close();
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
}

class ReadOnlyStore extends LmdbView implements LogStore {
  room(): undefined {
    return undefined;
  }

  commit(): Promise<void> {
    return Promise.reject(new Error('a dead server’s directory is never written to'));
  }

  async close(): Promise<void> {}
}

function reader(store: ReadOnlyStore, close: () => Promise<void>): StoreReader {
  const { nextCopy: _, ...server } = store.server();
  const status = { ...server, incarnation: NO_INCARNATION, software: 'data directory' };
  return {
    status,
    inventory: (query = {}) => listInventory(store, status, query),
    read: async (request) => read(store, request),
    close,
  };
}

/** Who holds a store: a process by pid and start time, so that a reused pid never keeps it. */
export const owner: Pick<Ownership, 'isAlive'> = {
  isAlive: async (text) => {
    const identity = JSON.parse(text) as ProcessIdentity;
    return await isAlive(identity);
  },
};

export async function ownership(): Promise<Ownership> {
  return { ...owner, self: JSON.stringify(await identifySelf()) };
}
