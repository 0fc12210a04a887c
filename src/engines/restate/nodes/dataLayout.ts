import { readdir } from 'node:fs/promises';
import { basename, isAbsolute, join } from 'node:path';
import { causeOf, DrError } from '../../../core/errors.ts';
import { isFileError } from '../../../system/durableFile.ts';
import { readText } from '../../../system/input.ts';

/** Finds the stores of a Restate node by looking at its directory. No database is opened. */

export const CLUSTER_MARK = '.cluster-marker';
export const LOG_STORE = 'log-store';
/** The subdirectory that holds a node's part of the built-in metadata store. */
export const METADATA_DIRECTORY = 'replicated-metadata-server';

/**
 * The state of all partitions is in `db`, or with `worker.use-multi-db-layout` that of each one in `db-N`.
 */
const PARTITION_STORE = /^db(-\d+)?$/;
/**
 * The same as shell globs. These patterns also match the stores that were set aside, whose names end in
 * `.old`.
 */
export const PARTITION_STORE_PATTERNS = 'db db-[0-9]*';

/**
 * The node's own directory, given either that or its `base-dir`. Several nodes may share a `base-dir`;
 * `nodeName` then selects one. Throws `E_USAGE`.
 */
export async function nodeDirectory(directory: string, nodeName?: string): Promise<string> {
  const entries = await readdir(directory).catch((cause: unknown) => {
    throw isMissing(cause) ? noNode(directory, cause) : unreadable(directory, cause);
  });
  const isNode = (names: readonly string[]): boolean =>
    names.includes(CLUSTER_MARK) || names.includes(LOG_STORE);
  if (isNode(entries)) return directory;
  const nodes: string[] = [];
  // A volume may have entries that we cannot list, such as `lost+found`.
  for (const name of entries) if (isNode(await listOrEmpty(join(directory, name)))) nodes.push(name);
  const chosen = nodes.length === 1 ? nodes[0] : nodes.find((name) => name === nodeName);
  if (chosen !== undefined) return join(directory, chosen);
  if (nodeName !== undefined && entries.includes(nodeName))
    await readdir(join(directory, nodeName)).catch((cause: unknown) => {
      if (!isMissing(cause)) throw unreadable(join(directory, nodeName), cause);
    });
  if (nodes.length === 0) throw noNode(directory);
  throw new DrError('E_USAGE', {
    message:
      `${directory} holds the data of several Restate nodes (${nodes.join(', ')}). ` +
      'Nothing was read or changed.',
    hint: `Specify the directory of one node, such as ${join(directory, nodes[0] ?? '')}.`,
    context: { directory },
  });
}

/**
 * The node's own directory, by its path alone. The configuration may name either that directory or its
 * `base-dir`.
 */
export function ownDirectory(dataDir: string, nodeName: string): string {
  return basename(dataDir) === nodeName ? dataDir : join(dataDir, nodeName);
}

/** Whether an error of `nodeDirectory` shows that the directory lacks the node. An unreadable one may hold it. */
export function showsNoNode(error: DrError): boolean {
  return error.code === 'E_USAGE' && error.context.isUnreadable !== true;
}

function isMissing(error: unknown): boolean {
  return isFileError(error, 'ENOENT', 'ENOTDIR');
}

function unreadable(directory: string, cause: unknown): DrError {
  return new DrError('E_USAGE', {
    message: `Cannot list ${directory}: ${causeOf(cause)} Nothing was read or changed.`,
    hint: 'Run the command as a user who may read the data of the node.',
    context: { directory, isUnreadable: true },
    cause,
  });
}

function noNode(directory: string, cause?: unknown): DrError {
  return new DrError('E_USAGE', {
    message: `${directory} is not the data directory of a Restate node. Nothing was read or changed.`,
    hint: "Specify the node's `base-dir`, or its subdirectory that is named after the node.",
    context: { directory },
    ...(cause === undefined ? {} : { cause }),
  });
}

export async function listPartitionStores(nodeDir: string): Promise<string[]> {
  const names = await readdir(nodeDir);
  return names.filter((name) => PARTITION_STORE.test(name)).map((name) => join(nodeDir, name));
}

/** RocksDB lists the column families in its options file. Each partition has one. */
const PARTITION = /^\[CFOptions "data-(\d{1,9})"\]$/gm;

/** The partitions whose state the node holds; `undefined` if that cannot be read. */
export async function listStoredPartitions(nodeDir: string): Promise<readonly number[] | undefined> {
  const options = await Promise.all((await listPartitionStores(nodeDir)).map(readOptions));
  if (options.length === 0 || options.includes(undefined)) return undefined;
  return [...options.join('\n').matchAll(PARTITION)].map(([, id]) => Number(id)).sort((a, b) => a - b);
}

/**
 * Returns the directory of the log-server's write-ahead log if `log-server.rocksdb-wal-dir` has moved it, and
 * `undefined` otherwise.
 */
export async function findSeparateWal(nodeDir: string): Promise<string | undefined> {
  const [, directory = ''] =
    /^\s*wal_dir=(.*)$/m.exec((await readOptions(join(nodeDir, LOG_STORE))) ?? '') ?? [];
  // By default this is the node's own log-store. In a copied directory, the path still points to the
  // original.
  return isAbsolute(directory) && !directory.endsWith(`/${basename(nodeDir)}/${LOG_STORE}`)
    ? directory
    : undefined;
}

async function readOptions(database: string): Promise<string | undefined> {
  const newest = (await listOrEmpty(database))
    .filter((name) => /^OPTIONS-\d+$/.test(name))
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .at(-1);
  // A running node may replace the file at this moment.
  return newest && (await readText(join(database, newest)).catch(() => undefined));
}

export function listOrEmpty(directory: string): Promise<string[]> {
  return readdir(directory).catch((): string[] => []);
}
