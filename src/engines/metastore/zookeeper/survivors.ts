import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { shellText } from '../../../core/commandLine.ts';
import { attempt, isPortError, PortError, reasonOf, refusal } from '../../../core/errors.ts';
import { logsText } from '../../../core/text.ts';
import { ROOT as STORE_ROOT } from '../../../log/loglets/zookeeper/znodes.ts';
import { PATHS, ZooKeeperRegisters } from '../../../log/metastore/zookeeper/registers.ts';
import { dropUnconfirmedWrites } from '../../../log/metastore/zookeeper/unconfirmed.ts';
import {
  ZooKeeperMetaStore,
  type ZooKeeperMetaStoreOptions,
} from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { formatZooKeeperUrl, parseZooKeeperUrl } from '../../../log/zookeeper/address.ts';
import { ZooKeeperSession } from '../../../log/zookeeper/session.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { exists } from '../../../system/durableFile.ts';
import { currentValue } from '../../../system/files.ts';
import type { SurvivorContents } from '../admin.ts';
import { chainsIn } from '../etcd/options.ts';
import { createVersionDir, listStateFiles, parseStateFiles, VERSION_DIR } from './dataDirectory.ts';
import type { PrivateServer } from './privateServer.ts';

const LISTINGS_AT_ONCE = 64;

const ONE_DIRECTORY = `If the member has a separate \`dataLogDir\`, copy the files of both ${VERSION_DIR} directories into one.`;

/**
 * Copies the snapshots and transaction logs of a data directory, unless the copy already exists. `logDir` is
 * the member's separate directory of transaction logs.
 */
export async function copyDataDirectory(source: string, copy: string, logDir?: string): Promise<void> {
  if (await exists(join(copy, VERSION_DIR))) return;
  const files = [
    ...(await listStateFiles(source)),
    ...(logDir === undefined ? [] : await listStateFiles(logDir)),
  ];
  if (files.some(({ kind }) => kind === 'snapshot')) return await createVersionDir(copy, files);
  const listing = await readdir(source).catch((error: unknown) => reasonOf(error));
  throw refusal('E_USAGE', {
    message:
      `${source} ` +
      `${typeof listing === 'string' ? `cannot be read: ${listing}` : 'holds no ZooKeeper snapshot.'}`,
    hint: `Pass a member's \`dataDir\`, which contains \`${VERSION_DIR}\`. ${ONE_DIRECTORY}`,
  });
}

/**
 * ZooKeeper starts from a snapshot alone without complaint, although the snapshot may be as old as the
 * ensemble. An operator who copies only the `dataDir` of a member with a `dataLogDir` would lose all later
 * writes.
 */
export async function assertHasLog(source: string): Promise<void> {
  const files = await listStateFiles(source);
  const newest = files.at(-1);
  if (newest === undefined || files.some(({ kind }) => kind === 'log')) return;
  throw refusal('E_USAGE', {
    message: `${source} holds no transaction log, so it lacks every write since its last snapshot.`,
    hint: `${ONE_DIRECTORY} If the log is lost, pass \`${shellText(['--snapshot', newest.path])}\` instead.`,
  });
}

/** Copies a snapshot that the operator has chosen to use without its transaction log. */
export async function copySnapshot(path: string, copy: string): Promise<void> {
  if (await exists(join(copy, VERSION_DIR))) return;
  const files = parseStateFiles([path]).filter(({ kind }) => kind === 'snapshot');
  if (files.length > 0 && (await exists(path))) return await createVersionDir(copy, files);
  throw refusal('E_USAGE', {
    message: `${path} is not a ZooKeeper snapshot, which is a file named snapshot.ZXID.`,
    hint: "Pass a copy of a member's data directory with --data-dir.",
  });
}

/** Returns the driver's options for the same path on a private server. */
export function optionsForCopy(
  options: ZooKeeperMetaStoreOptions,
  { address, tls, digestAlgorithm }: PrivateServer,
): ZooKeeperMetaStoreOptions {
  const { root } = parseZooKeeperUrl(options.url);
  const url = formatZooKeeperUrl({ servers: [address], root, usesTls: true });
  // The ACLs become those of the new ensemble, so they must not name the private server's certificate.
  return { ...options, url, tls, aclAlgorithm: digestAlgorithm };
}

/** Runs `use` with a session of its own. `root` replaces the path of the URL. */
export function withSession<T>(
  options: ZooKeeperMetaStoreOptions,
  use: (session: ZooKeeperSession) => Promise<T>,
  root = parseZooKeeperUrl(options.url).root,
): Promise<T> {
  const url = formatZooKeeperUrl({ ...parseZooKeeperUrl(options.url), root });
  const session = new ZooKeeperSession({ ...options, url });
  return use(session).finally(() => session.close());
}

/**
 * Reverts the writes in a private copy that may never have been committed. Returns a sentence about them, if
 * any.
 */
export function revertUnconfirmed(options: ZooKeeperMetaStoreOptions): Promise<string[]> {
  return withSession(options, async (session) => {
    const registers = new ZooKeeperRegisters(session, options.clusterId);
    await registers.checkOwner();
    const dropped = await dropUnconfirmedWrites(registers, session.maxRequestBytes / 2);
    if (dropped.length === 0) return [];
    return [`The last write to ${logsText(dropped)} may not have been committed, so it is ignored.`];
  });
}

/** Reads the chains of a server, and counts the znodes of other applications. */
export async function readContents(
  options: ZooKeeperMetaStoreOptions,
  zxid: bigint,
): Promise<SurvivorContents> {
  const { root } = parseZooKeeperUrl(options.url);
  const store = new ZooKeeperMetaStore(options);
  const { chains, problems } = await chainsIn(store).finally(() => store.close());
  const otherKeys = await withSession(options, (session) => countOtherZnodes(session, root), '');
  const sound = problems.length === 0;
  return { engine: 'zookeeper', revision: String(zxid), sound, otherKeys, problems, chains };
}

/** A znode that this user may not list counts as one. */
async function countOtherZnodes(session: ZooKeeperSession, root: string): Promise<number> {
  let count = 0;
  for (let level = ['/']; level.length > 0; ) {
    const next: string[] = [];
    await TaskPool.each(level, LISTINGS_AT_ONCE, async (path) => {
      const names = await attempt(() => session.children(path), 'denied');
      if (isPortError(names)) return;
      for (const name of names ?? []) next.push(path === '/' ? `/${name}` : `${path}/${name}`);
    });
    level = next.filter((path) => path !== root && path !== '/zookeeper');
    count += level.filter((path) => !root.startsWith(`${path}/`)).length;
  }
  return count;
}

/**
 * Checks whether a copy also holds the store of the ZooKeeper loglets. Such a copy must not seed a new
 * ensemble: it may lack acknowledged entries, seals and fences, and would still answer under the identity of
 * the complete store.
 */
export async function holdsLoglets(
  options: ZooKeeperMetaStoreOptions,
  logletUrl: string | undefined,
): Promise<boolean> {
  if (logletUrl === undefined) return false;
  const findStore = (session: ZooKeeperSession) => attempt(() => session.stat(STORE_ROOT), 'denied');
  return (await withSession(options, findStore, parseZooKeeperUrl(logletUrl).root)) !== undefined;
}

export function unreadableMember(name: string): PortError {
  return new PortError('unavailable', {
    subject: `ZooKeeper member ${name}`,
    message:
      'it serves no reads without a quorum. ' +
      'To use its data, copy its `dataDir` and any `dataLogDir` to this machine and pass the copy with --data-dir',
  });
}

/** Whether the ACL of the registers' path denies the configured user. */
export async function rejectsPassword(options: ZooKeeperMetaStoreOptions): Promise<boolean> {
  if (currentValue(options.auth) === undefined) return false;
  return isPortError(
    await attempt(() => withSession(options, (session) => session.get(PATHS.logs)), 'denied'),
  );
}
