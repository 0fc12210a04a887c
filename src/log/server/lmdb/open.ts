import { accessSync, constants, existsSync } from 'node:fs';
import { chmod, mkdtemp, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { open, type RootDatabase } from 'lmdb';
import { DrError } from '../../../core/errors.ts';
import {
  type ClusterId,
  incarnation,
  type LogId,
  type LogletId,
  type Position,
  type ServerId,
  storeId,
} from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { ServerStatus } from '../../../core/native/logletState.ts';
import { makeDirectory, syncDirectory } from '../../../system/durableFile.ts';
import { readTextSync } from '../../../system/input.ts';
import type { Random } from '../../../system/ports.ts';
import { identifySelf } from '../../../system/processes.ts';
import type { InventoryItem, LogServer } from '../../logServer.ts';
import { listInventory } from '../inventory.ts';
import { type ReadRequest, read } from '../machine/read.ts';
import type { LogletRecord, ServerRecord, View } from '../store.ts';
import type { Backlog } from './backlog.ts';
import { locked, unformatted, unusable, wrongStore } from './errors.ts';
import { JournaledStore } from './journaledStore.ts';
import { journalPath, removeJournal } from './journalFile.ts';
import { isOwnerAlive, listReaders, type Ownership } from './lock.ts';
import { readOwner, swapOwner } from './owner.ts';
import { assertLmdb, readCommit } from './pages.ts';
import {
  assertKnownRecords,
  type Databases,
  decodeRecord,
  encodeServer,
  KEYS,
  LmdbView,
  serverRecordSchema,
} from './records.ts';
import { recoverJournal } from './recovery.ts';
import { Reserve } from './reserve.ts';
import type { LmdbLogStore } from './store.ts';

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
  /** Receives a warning if the store opens without some of its data. */
  readonly warn?: (message: string) => void;
}

/** The size of the virtual memory map. The file itself grows as needed. */
const MAP_BYTES = 2 ** 40;

/** Besides the map, Node reserves address space for its heap and about 10 GiB for each WebAssembly memory. */
const NEEDED_ADDRESS_BYTES = MAP_BYTES + 2 ** 36;

/**
 * LMDB crashes the process if it cannot create its map, so the limit is checked first. Only Linux reports it.
 */
function assertAddressSpace(): void {
  const limits = existsSync('/proc/self/limits') ? readTextSync('/proc/self/limits') : '';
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

function openRoot(path: string, readOnly: boolean): RootDatabase<Buffer, string> {
  assertLmdb(path);
  assertAddressSpace();
  return open<Buffer, string>({
    path,
    noSubdir: true,
    encoding: 'binary',
    mapSize: MAP_BYTES,
    maxDbs: 4,
    // A commit must not be seen by readers before it is on the disk.
    overlappingSync: false,
    eventTurnBatching: false,
    // By default, the writing thread starts after five puts, and then has to be woken for the others.
    ...{ txnStartThreshold: 1_024 },
    ...(readOnly && { readOnly }),
  });
}

export function openDatabases(path: string, readOnly: boolean): Databases {
  const root = openRoot(path, readOnly);
  const binary = { encoding: 'binary', keyEncoding: 'binary' } as const;
  return {
    root,
    records: root.openDB<Buffer, string>({ name: 'records', encoding: 'binary' }),
    entries: root.openDB<Buffer, Buffer>({ name: 'entries', ...binary }),
    checksums: root.openDB<Buffer, Buffer>({ name: 'checksums', ...binary }),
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
    await identify(databases, options);
    const recovered = recoverJournal(databases, dataDir);
    store = new JournaledStore(databases, { dataDir, owner: self, reserve: new Reserve(path), release });
    await store.recover(recovered);
    if (recovered.damage !== undefined)
      options.warn?.(
        `${journalPath(dataDir)} ${recovered.damage}, so the newest entries of the open loglets may be missing. ` +
          'The server serves all other entries, but does not count toward a quorum of those loglets. ' +
          'Run `vlog-dr assess` to see how to repair them.',
      );
    return store;
  } catch (error) {
    await (store?.close() ?? release());
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
}

/**
 *   1. Read the store's owner, and list the processes that have the store open.
 *   2. If the owner is alive, refuse.
 *   3. Join that list, by reading.
 *   4. In one write transaction, become the owner if the owner is still the one that was found dead.
 *
 * LMDB allows one writer at a time, so two processes that start together cannot both pass step 4.
 */
async function takeOwnership(databases: Databases, options: StoreOptions): Promise<void> {
  const { root } = databases;
  const { dataDir, owner } = options;
  // Reading inside a write transaction does not add this process to the list.
  const { holder, readers } = root.transactionSync(() => ({
    holder: readOwner(databases).owner,
    readers: listReaders(root),
  }));
  if (holder !== undefined && (await owner.isAlive(holder, { path: dataFile(dataDir), readers })))
    throw locked(dataDir);
  readOwner(databases);
  if (!swapOwner(databases, holder, owner.self)) throw locked(dataDir);
}

/**
 * Checks that the store belongs to this server and cluster, or formats it if it is new and `format` is set.
 */
async function identify({ root, records }: Databases, options: StoreOptions): Promise<void> {
  const stored = records.getBinary(KEYS.server);
  const { serverId, clusterId, location, dataDir } = options;
  const write = (record: ServerRecord): void =>
    root.transactionSync(() => void records.putSync(KEYS.server, encodeServer(record)));
  if (stored === undefined) {
    if (!options.format) throw unformatted(dataDir);
    // The journal of a previous store in this directory would look newer than the new store.
    await removeJournal(dataDir);
    await syncDirectory(dataDir);
    const record = { serverId, clusterId, location, storeId: storeId(options.random.uuid()) };
    write({ ...record, retired: false, pledged: 0, nextCopy: 1 });
    return;
  }
  const held = decodeRecord(KEYS.server, stored, serverRecordSchema);
  const clusterIds = [held.clusterId, ...(held.formerClusterIds ?? [])];
  if (held.serverId !== serverId || !clusterIds.includes(clusterId)) throw wrongStore(dataDir, held, options);
  const { format: _, ...record } = held;
  if (held.location !== location) write({ ...record, location });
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
 * Opens the data directory of a stopped server without changing its data. The data file is symlinked into a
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
    const commit = readCommit(path);
    // A server can start at any time, and the lock of a running one is not visible on a read-only mount.
    const assertUnchanged = (): void => {
      if (readCommit(path) !== commit) throw locked(dataDir);
    };
    databases = openDatabases(linked, true);
    const { owner: holder } = readOwner(databases);
    if (holder !== undefined) {
      // Consulting the lock file waits for a commit in progress, which a suspended server never finishes.
      if (await owner.isAlive(holder, { path, readers: [] })) throw locked(dataDir);
      // A process can have an LMDB file open with only one lock file at a time.
      await databases.root.close();
      databases = undefined;
      if (await owner.isAlive(holder, { path, readers: await findReaders(path) })) throw locked(dataDir);
      databases = openDatabases(linked, true);
    }
    if (databases.records.getBinary(KEYS.server) === undefined) throw unformatted(dataDir);
    assertKnownRecords(databases);
    const { backlog } = recoverJournal(databases, dataDir);
    assertUnchanged();
    return reader(new ReadOnlyStore(databases, backlog), { assertUnchanged, close });
  } catch (error) {
    await close();
    throw error instanceof DrError ? error : unusable(dataDir, error);
  }
}

/** Consults the store's own lock file, if it exists and LMDB can open it. This commits nothing. */
async function findReaders(path: string): Promise<number[]> {
  try {
    for (const file of [path, `${path}-lock`]) accessSync(file, constants.R_OK | constants.W_OK);
  } catch {
    return [];
  }
  const root = openRoot(path, false);
  try {
    return listReaders(root);
  } finally {
    await root.close();
  }
}

class ReadOnlyStore extends LmdbView {
  readonly #backlog: Backlog;

  constructor(databases: Databases, backlog: Backlog) {
    super(databases);
    this.#backlog = backlog;
  }

  override storedLoglet(logletId: LogletId): LogletRecord | undefined {
    return this.#backlog.loglet(logletId) ?? super.storedLoglet(logletId);
  }

  override entry(copy: number, position: Position): Entry | undefined {
    return this.#backlog.entry(copy, position) ?? super.entry(copy, position);
  }
}

function reader(
  store: ReadOnlyStore,
  { assertUnchanged, close }: { readonly assertUnchanged: () => void; readonly close: () => Promise<void> },
): StoreReader {
  const { nextCopy: _, formerClusterIds: __, ...server } = store.server();
  const status = { ...server, incarnation: NO_INCARNATION, software: 'data directory' };
  return {
    status,
    async *inventory(query = {}) {
      for await (const item of listInventory(store, status, query)) {
        if (item.item === 'end') assertUnchanged();
        yield item;
      }
    },
    async read(request) {
      const answer = read(withPartialCopies(store), request);
      assertUnchanged();
      return answer;
    },
    close,
  };
}

/** The entries of a partial copy are valid, so reads may see it. */
function withPartialCopies(store: ReadOnlyStore): View {
  return {
    server: () => store.server(),
    trim: (logId) => store.trim(logId),
    loglet: (logletId) => store.storedLoglet(logletId),
    descriptor: (logletId) => store.descriptor(logletId),
    logletsOf: (logId) => store.logletsOf(logId),
    entry: (copy, position) => store.entry(copy, position),
  };
}

/** Decides whether the recorded owner of a store is still running. */
export const owner: Pick<Ownership, 'isAlive'> = { isAlive: isOwnerAlive };

export async function ownership(): Promise<Ownership> {
  return { ...owner, self: JSON.stringify(await identifySelf()) };
}
