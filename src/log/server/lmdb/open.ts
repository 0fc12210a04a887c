import { appendFileSync, closeSync, existsSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { chmod, mkdtemp, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { open } from 'lmdb';
import type { Entry } from '../../../core/chain.ts';
import { DrError, messageOf, UnknownVersion } from '../../../core/errors.ts';
import {
  type ClusterId,
  incarnation,
  type LogId,
  type LogletId,
  type Position,
  type ServerId,
  storeId,
} from '../../../core/ids.ts';
import type { ServerStatus } from '../../../core/logletState.ts';
import { makeDirectory } from '../../../system/durableFile.ts';
import type { Random } from '../../../system/ports.ts';
import { identifySelf, isAlive, type ProcessIdentity } from '../../../system/processes.ts';
import type { InventoryItem, LogServer } from '../../logServer.ts';
import { listInventory } from '../inventory.ts';
import { type ReadRequest, read } from '../machine/read.ts';
import type { LogletRecord, LogStore, ServerRecord } from '../store.ts';
import { Backlog } from './backlog.ts';
import { JournaledStore } from './journaledStore.ts';
import { readOwner, swapOwner } from './owner.ts';
import {
  assertKnownRecords,
  type Databases,
  decodeRecord,
  encodeServer,
  KEYS,
  LmdbView,
  serverRecordSchema,
} from './records.ts';
import { type LmdbLogStore, Reserve } from './store.ts';

/**
 * Identifies the process that owns a store. The owner string is opaque to everything but this interface's
 * implementation.
 */
export interface Ownership {
  /** Identifies this process uniquely, even against a later process with the same pid. */
  readonly self: string;
  isAlive(owner: string): Promise<boolean>;
}

export interface StoreOptions {
  readonly dataDir: string;
  readonly serverId: ServerId;
  readonly clusterId: ClusterId;
  /** `region/zone/rack`. */
  readonly location: string;
  /** Creates an empty store if none exists. An existing store is never reformatted. */
  readonly format: boolean;
  readonly owner: Ownership;
  readonly random: Random;
}

/** The size of the virtual memory map. The file itself grows as needed. */
const MAP_BYTES = 2 ** 40;

/** Besides the map, Node reserves address space for its heap and about 10 GiB for each WebAssembly memory. */
const NEEDED_ADDRESS_BYTES = MAP_BYTES + 2 ** 36;

/**
 * LMDB crashes the process if it cannot create its map, so the limit is checked first. Only Linux reports it.
 */
function assertAddressSpace(): void {
  const limits = existsSync('/proc/self/limits') ? readFileSync('/proc/self/limits', 'utf8') : '';
  const limit = /^Max address space\s+(\d+)/m.exec(limits)?.[1];
  if (limit === undefined || Number(limit) >= NEEDED_ADDRESS_BYTES) return;
  throw new DrError('E_CONFIG', {
    message:
      `The address space of this process is limited to ${Math.round(Number(limit) / 2 ** 20)} MiB ` +
      '(`ulimit -v`, or LimitAS in systemd). A store reserves 1 TiB of addresses, which uses no memory. ' +
      'The store was not opened.',
    hint: 'Remove the limit. To limit memory, use a cgroup, such as MemoryMax in systemd.',
  });
}

export function dataFile(dataDir: string): string {
  return join(dataDir, 'data.mdb');
}

export function openDatabases(path: string, readOnly: boolean): Databases {
  assertLmdb(path);
  assertAddressSpace();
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
 * Opens and locks this server's store, and refuses the store of any other server. Throws
 * `E_STORE_UNFORMATTED`, `E_WRONG_STORE`, `E_STORE_LOCKED`, `E_UNKNOWN_VERSION`, `E_CORRUPT` or `E_DISK`.
 */
export async function openStore(options: StoreOptions): Promise<LmdbLogStore> {
  const { dataDir } = options;
  const path = dataFile(dataDir);
  if (!existsSync(path) && !options.format) throw unformatted(dataDir);
  let databases: Databases | undefined;
  try {
    await makeDirectory(dataDir);
    databases = openDatabases(path, false);
    // LMDB creates the file world-readable.
    await chmod(path, 0o600);
    await takeOwnership(databases, options);
  } catch (error) {
    await databases?.root.close();
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
  return await opened(databases, path, options);
}

async function opened(databases: Databases, path: string, options: StoreOptions): Promise<LmdbLogStore> {
  const { dataDir } = options;
  const { self } = options.owner;
  const release = async (): Promise<void> => {
    swapOwner(databases, self, undefined);
    await databases.root.close();
  };
  let store: JournaledStore | undefined;
  try {
    assertKnownRecords(databases);
    identify(databases, options);
    const backlog = Backlog.read(dataDir, readOwner(databases).journal);
    store = new JournaledStore(databases, { dataDir, owner: self, reserve: new Reserve(path), release });
    await store.recover(backlog);
    return store;
  } catch (error) {
    await (store?.close() ?? release());
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
}

/**
 *   1. Read the store's owner.
 *   2. If that process is alive, refuse.
 *   3. In one write transaction, become the owner if the owner is still the one that was found dead.
 *
 * LMDB allows one writer at a time, so two processes that start together cannot both pass step 3.
 */
async function takeOwnership(databases: Databases, options: StoreOptions): Promise<void> {
  const { owner: holder } = readOwner(databases);
  if (holder !== undefined && (await options.owner.isAlive(holder))) throw locked(options.dataDir);
  if (!swapOwner(databases, holder, options.owner.self)) throw locked(options.dataDir);
}

/**
 * Checks that the store belongs to this server and cluster, or formats it if it is new and `format` is set.
 */
function identify({ root, records }: Databases, options: StoreOptions): void {
  const stored = records.getBinary(KEYS.server);
  const { serverId, clusterId, location, dataDir } = options;
  const write = (record: ServerRecord): void =>
    root.transactionSync(() => void records.putSync(KEYS.server, encodeServer(record)));
  if (stored === undefined) {
    if (!options.format) throw unformatted(dataDir);
    const record = { serverId, clusterId, location, storeId: storeId(options.random.uuid()) };
    write({ ...record, retired: false, pledged: 0, nextCopy: 1 });
    return;
  }
  const held = decodeRecord(KEYS.server, stored, serverRecordSchema);
  if (held.serverId !== serverId || held.clusterId !== clusterId) throw wrongStore(dataDir, held, options);
  const { format: _, ...record } = held;
  if (held.location !== location) write({ ...record, location });
}

function unformatted(dataDir: string): DrError {
  return new DrError('E_STORE_UNFORMATTED', {
    message:
      `There is no formatted store in ${dataDir}; nothing was written. ` +
      'If a disk was replaced, the new one must be formatted and admitted.',
    hint:
      'Check the directory. For a new store, start the server with `--format` once, ' +
      'and then run `vlog-dr assess` to see how to admit it.',
    context: { dataDir },
  });
}

export function locked(dataDir: string): DrError {
  return new DrError('E_STORE_LOCKED', {
    message: `A running process has locked the store in ${dataDir}. The store was not changed.`,
    context: { dataDir },
  });
}

function wrongStore(dataDir: string, held: ServerRecord, wanted: StoreOptions): DrError {
  return new DrError('E_WRONG_STORE', {
    message:
      `The store in ${dataDir} belongs to server ${held.serverId} of cluster ${held.clusterId}, ` +
      `not to server ${wanted.serverId} of cluster ${wanted.clusterId}. It was not changed.`,
    context: { dataDir, serverId: held.serverId, clusterId: held.clusterId },
  });
}

/**
 * Converts a failure to open a store into a `DrError`: a newer format, a file system error, or corrupt data.
 */
export function unusable(dataDir: string, cause: unknown): DrError {
  const message = messageOf(cause);
  if (cause instanceof UnknownVersion)
    return new DrError('E_UNKNOWN_VERSION', {
      message:
        `The store in ${dataDir} was written by a newer version of vlog-dr (${cause.subject}). ` +
        'Its data was not changed.',
      context: { dataDir },
      cause,
    });
  if (cause instanceof Error && 'syscall' in cause)
    return new DrError('E_DISK', { message: `Cannot open the store in ${dataDir}: ${message}.`, cause });
  return new DrError('E_CORRUPT', {
    message: `The store in ${dataDir} cannot be read: ${message}. Nothing was changed in it.`,
    hint:
      'Keep a copy of the directory, and treat the disk as lost. ' +
      'Format a new store, and then run `vlog-dr assess` to see how to admit it.',
    cause,
  });
}

/** An LMDB file starts with two meta pages that have this layout. Commits write them alternately. */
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

/** A commit may count pages that it never writes, but they never add up to this many bytes. */
const UNWRITTEN_BYTES = 16 * 1024 * 1024;

/**
 * Checks the file before LMDB memory-maps it. A file of another type, or a truncated one, would kill the
 * process with a signal and no error message.
 */
function assertLmdb(path: string): void {
  if (!existsSync(path)) return;
  const file = openSync(path, 'r');
  try {
    const { size } = fstatSync(file);
    // The file is new.
    if (size === 0) return;
    const first = readHead(file, 0);
    if (first === undefined) throw new Error(`${path} is not an LMDB file`);
    const pageBytes = first.readUInt32LE(AT.pageBytes);
    const second = readHead(file, pageBytes);
    const newest = second && commitOf(second) > commitOf(first) ? second : first;
    const endOf = (page: bigint) => (page === NO_PAGE ? 0 : (Number(page) + 1) * pageBytes);
    const needed = Math.max(...[AT.freeRoot, AT.root].map((at) => endOf(newest.readBigUInt64LE(at))));
    const missing = endOf(newest.readBigUInt64LE(AT.lastPage)) - size;
    if (second === undefined || needed > size || missing > UNWRITTEN_BYTES)
      throw new Error(`${path} is truncated: only ${size} bytes remain`);
    // An intact file can lack a few trailing pages that a commit counted but did not need, so pad it with
    // zeros. If the pages were needed, LMDB reports them as damaged. Only append, because another process may
    // have the file open and extend it.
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

/** Read access to the data directory of a server that is not running. */
export interface StoreReader {
  readonly status: ServerStatus;
  inventory(query?: { readonly logId?: LogId }): AsyncIterable<InventoryItem>;
  read(request: ReadRequest): ReturnType<LogServer['read']>;
  close(): Promise<void>;
}

/** An incarnation that no process has, so it never matches a running sequencer. */
const NO_INCARNATION = incarnation('00000000-0000-0000-0000-000000000000');

/**
 * Opens the data directory of a stopped server without writing to it. The data file is symlinked into a
 * temporary directory, so that LMDB creates its lock file there. Refuses if a running process owns the store.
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
    const { owner: holder, journal } = readOwner(databases);
    if (holder !== undefined && (await owner.isAlive(holder))) throw locked(dataDir);
    if (databases.records.getBinary(KEYS.server) === undefined) throw unformatted(dataDir);
    assertKnownRecords(databases);
    return reader(new ReadOnlyStore(databases, Backlog.read(dataDir, journal)), close);
  } catch (error) {
    await close();
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
}

class ReadOnlyStore extends LmdbView implements LogStore {
  readonly #backlog: Backlog;

  constructor(databases: Databases, backlog: Backlog) {
    super(databases);
    this.#backlog = backlog;
  }

  override loglet(logletId: LogletId): LogletRecord | undefined {
    return this.#backlog.loglet(logletId) ?? super.loglet(logletId);
  }

  override entry(copy: number, position: Position): Entry | undefined {
    return this.#backlog.entry(copy, position) ?? super.entry(copy, position);
  }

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

/** Identifies a store's owner by pid and start time, so that a reused pid never keeps the store locked. */
export const owner: Pick<Ownership, 'isAlive'> = {
  isAlive: async (text) => {
    const identity = JSON.parse(text) as ProcessIdentity;
    return await isAlive(identity);
  },
};

export async function ownership(): Promise<Ownership> {
  return { ...owner, self: JSON.stringify(await identifySelf()) };
}
