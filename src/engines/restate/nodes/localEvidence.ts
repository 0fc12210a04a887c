import { stat } from 'node:fs/promises';
import { connect } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { hostName, socketPath } from '../../../config/restateAddresses.ts';
import { exists } from '../../../system/durableFile.ts';
import { readText } from '../../../system/input.ts';
import { errorCodes, isLoopback } from '../../../system/network.ts';
import type { NodeLocation } from '../cluster.ts';
import { CLUSTER_MARK, listOrEmpty, ownDirectory } from './dataLayout.ts';

/** Decides from this machine's files whether a node on this machine is running. No database is opened. */

const CONNECT_MS = 1_000;

/** Opens a connection and closes it again. Neither outcome says anything about a node behind a proxy. */
export function connectTo(address: string): Promise<'accepted' | 'refused' | 'failed'> {
  const path = socketPath(address);
  const port = (): number => Number(new URL(address).port || (address.startsWith('https:') ? 443 : 80));
  const socket = path === undefined ? connect({ host: hostName(address), port: port() }) : connect({ path });
  return new Promise((resolve) => {
    const end = (outcome: 'accepted' | 'refused' | 'failed'): void => {
      socket.destroy();
      resolve(outcome);
    };
    socket.setTimeout(CONNECT_MS, () => end('failed'));
    socket.once('connect', () => end('accepted'));
    socket.once('error', (error) =>
      end(errorCodes(error).some((code) => ['ECONNREFUSED', 'ENOENT'].includes(code)) ? 'refused' : 'failed'),
    );
  });
}

/**
 * A running node holds a lock on the `LOCK` file of each of its databases, even while it is frozen or
 * shutting down. Returns the pid of a holder, `none` if there is none, and `unknown` if this system does not
 * list its locks.
 */
export async function findLockHolder(nodeDir: string): Promise<number | 'none' | 'unknown'> {
  const table = await readText('/proc/locks').catch(() => undefined);
  if (table === undefined) return 'unknown';
  // The stores that were set aside are included: a process that still uses one is a running node.
  const files = await Promise.all(
    (await listOrEmpty(nodeDir)).map((name) =>
      stat(join(nodeDir, name, 'LOCK'), { bigint: true }).catch(() => undefined),
    ),
  );
  // Some file systems list another device than `stat` reports, so only inodes are compared. A false match is
  // safe.
  const inodes = new Set(files.flatMap((file) => file?.ino.toString() ?? []));
  for (const [, pid, inode = ''] of table.matchAll(/ WRITE +(-?\d+) +\w+:\w+:(\d+) /g))
    if (inodes.has(inode)) return Number(pid);
  return 'none';
}

/**
 * Whether the address names this machine. A loopback address does, although it may also be a port-forward.
 */
export function isOwnAddress(address: string): boolean {
  const host = hostName(address);
  if (host === undefined) return socketPath(address) !== undefined;
  const own = Object.values(networkInterfaces()).flatMap((list) => (list ?? []).map((one) => one.address));
  return isLoopback(host) || host === hostname() || own.includes(host);
}

function directoryOf({ name, dataDir }: NodeLocation): string | undefined {
  return dataDir && ownDirectory(dataDir, name);
}

async function hasDirectoryHere(node: NodeLocation): Promise<boolean> {
  const directory = directoryOf(node);
  return directory !== undefined && (await listOrEmpty(directory)).includes(CLUSTER_MARK);
}

/** Whether a process on this machine uses the node's directory. */
export async function readDirectoryUse(node: NodeLocation): Promise<'used' | 'unused' | 'unknown'> {
  const directory = directoryOf(node);
  if (directory === undefined) return 'unknown';
  const holder = await findLockHolder(directory);
  if (typeof holder === 'number') return 'used';
  // The locks of another container are not listed, but the socket in its directory accepts connections.
  if ((await connectTo(`unix:${join(directory, 'fabric.sock')}`)) === 'accepted') return 'used';
  return holder === 'none' ? 'unused' : 'unknown';
}

/**
 * Whether the node would run on this machine. If not, a directory here may be a copy, or a mount whose locks
 * are held on another host.
 */
export async function belongsHere(node: NodeLocation, locations: readonly NodeLocation[]): Promise<boolean> {
  const directory = directoryOf(node);
  if (directory === undefined || !isOwnAddress(node.address)) return false;
  return (await hasDirectoryHere(node)) || (await hasLostDirectoryHere(node, directory, locations));
}

/**
 * Whether a node that has no data belongs on this machine. It does if its empty directory is here, or if the
 * directory of another node with the same host name is here.
 */
async function hasLostDirectoryHere(
  node: NodeLocation,
  directory: string,
  locations: readonly NodeLocation[],
): Promise<boolean> {
  const failure = await stat(join(directory, CLUSTER_MARK)).then((): string[] => [], errorCodes);
  if (!failure.includes('ENOENT')) return false;
  if (await exists(directory)) return true;
  const neighbours = locations.filter(({ address }) => hostName(address) === hostName(node.address));
  return (await Promise.all(neighbours.map(hasDirectoryHere))).includes(true);
}
