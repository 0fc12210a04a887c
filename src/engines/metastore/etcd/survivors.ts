import { createHash } from 'node:crypto';
import { cp, open, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { DrError, NOTHING_CHANGED, refusal } from '../../../core/errors.ts';
import { exists, makeDirectory } from '../../../system/durableFile.ts';
import type { SurvivorCopy, SurvivorSource } from '../admin.ts';
import { findMember } from '../hosts/memberHosts.ts';
import type { EtcdCalls } from './cluster.ts';
import { etcdctl, type NewMember, restoreSnapshot, withIsolated } from './isolated.ts';
import type { Closable, Engine, EtcdAdminOptions } from './options.ts';

/** The identity of a temporary copy. No real cluster ever uses it. */
const COPY = { name: 'copy', peerUrl: 'http://127.0.0.1:1', token: 'a-copy-to-look-at' } as const;

interface CopyOptions {
  readonly mayBeFile: boolean;
  /** Copies the data directory from the host of a member that cannot serve a snapshot. */
  readonly fetch?: ((to: string) => Promise<void>) | undefined;
}

/**
 * Copies a survivor into `dir`, as a snapshot (`survivor.db`) or, for a `file` MetaStore, as a directory
 * (`survivor`). The copy gets its final name last, so a copy with that name is complete.
 */
export async function copySurvivor(
  options: EtcdAdminOptions,
  calls: EtcdCalls,
  { origin, name, mayBeFile, fetch }: SurvivorSource & CopyOptions,
  dir: string,
): Promise<void> {
  if ((await kindOfCopy(dir)) !== undefined) return;
  await makeDirectory(dir);
  const dataDir = join(dir, 'member');
  if (origin === 'member' && fetch !== undefined) {
    await rm(dataDir, { recursive: true, force: true });
    await fetch(dataDir);
    return await saveDirectory(options, calls, dataDir, dir);
  }
  if (origin === 'member') {
    const { clientUrl } = findMember(options.members, name);
    await calls.assertServesSnapshots({ clientUrl });
    return await saveFrom(clientUrl, dir, options.credentials);
  }
  await assertReadable(name);
  if (origin === 'snapshot') {
    await checkSnapshotFile(name);
    return await copyDirectory(name, join(dir, 'survivor.db'));
  }
  if (mayBeFile && (await isFileMetaStore(name))) return await copyDirectory(name, join(dir, 'survivor'));
  await assertEtcdData(name);
  await assertNotOpen(name);
  await rm(dataDir, { recursive: true, force: true });
  await copyDirectory(name, dataDir);
  await saveDirectory(options, calls, dataDir, dir);
}

/** Turns a private copy of a member's data directory into a snapshot in `dir`. */
async function saveDirectory(
  options: EtcdAdminOptions,
  calls: EtcdCalls,
  dataDir: string,
  dir: string,
): Promise<void> {
  await withIsolated(options, calls, { ...COPY, dataDir, forced: true }, ({ clientUrl }) =>
    saveFrom(clientUrl, dir, options.credentials),
  );
  await rm(dataDir, { recursive: true, force: true });
}

/**
 * Reads the copy in `dir`. An etcd snapshot is restored into a temporary directory and queried there, so the
 * copy is not modified.
 */
export async function readCopy<Registers extends Closable, Held extends object>(
  options: EtcdAdminOptions,
  calls: EtcdCalls,
  engine: Engine<Registers, Held>,
  dir: string,
): Promise<SurvivorCopy & Held> {
  const readAndClose = (registers: Registers) => engine.read(registers).finally(() => registers.close());
  if (engine.openFile !== undefined && (await kindOfCopy(dir)) === 'file') {
    const { held, problems } = await readAndClose(await engine.openFile(join(dir, 'survivor')));
    return { engine: 'file', otherKeys: 0, sound: problems.length === 0, problems, ...held };
  }
  const digest = await checkSnapshotFile(join(dir, 'survivor.db'));
  const dataDir = join(dir, 'looked-at');
  await restore(join(dir, 'survivor.db'), { ...COPY, dataDir });
  return await withIsolated(options, calls, { ...COPY, dataDir }, async (etcd) => {
    const registers = engine.openRegisters([etcd.clientUrl]);
    const { held, problems, keys = 0 } = await readAndClose(registers);
    const [{ revision }, all, ours] = await Promise.all([
      calls.status(etcd),
      calls.countAll(etcd),
      engine.prefix === undefined ? keys : calls.countUnder(etcd, engine.prefix),
    ]);
    const unchecked =
      digest !== undefined ? [] : ['It has no checksum, so its integrity cannot be verified.'];
    return {
      engine: 'etcd' as const,
      revision,
      sound: problems.length === 0,
      otherKeys: all - ours,
      problems: [...unchecked, ...problems],
      ...held,
    };
  }).finally(() => rm(dataDir, { recursive: true, force: true }));
}

/** Restores a snapshot into an empty directory. */
export async function restore(file: string, to: NewMember): Promise<void> {
  await rm(to.dataDir, { recursive: true, force: true });
  const skip = (await checkSnapshotFile(file)) === undefined ? ['--skip-hash-check'] : [];
  const flags = [
    ...['--data-dir', to.dataDir, '--name', to.name, '--initial-cluster', `${to.name}=${to.peerUrl}`],
    ...['--initial-cluster-token', to.token, '--initial-advertise-peer-urls', to.peerUrl],
  ];
  await restoreSnapshot([file, ...flags, ...skip]);
}

/** Saves a snapshot of a member. This works even without a majority. */
export async function saveFrom(
  clientUrl: string,
  dir: string,
  credentials: Readonly<Record<string, string>>,
  name = 'survivor.db',
): Promise<void> {
  const path = join(dir, name);
  // A copy on loopback has no certificates, but it has the users of the original.
  const { ETCDCTL_USER } = credentials;
  const userOnly: Record<string, string> = ETCDCTL_USER === undefined ? {} : { ETCDCTL_USER };
  const known = clientUrl.startsWith('https:') ? credentials : userOnly;
  await etcdctl(['--endpoints', clientUrl, 'snapshot', 'save', `${path}.new`], known);
  await checkSnapshotFile(`${path}.new`);
  await rename(`${path}.new`, path);
}

export async function kindOfCopy(dir: string): Promise<'etcd' | 'file' | undefined> {
  if (await exists(join(dir, 'survivor.db'))) return 'etcd';
  return (await exists(join(dir, 'survivor'))) ? 'file' : undefined;
}

/** Returns the digest with which the snapshot in `dir` ends, after checking it. Other copies have none. */
export async function digestCopy(dir: string): Promise<string | undefined> {
  return (await kindOfCopy(dir)) === 'etcd' ? await checkSnapshotFile(join(dir, 'survivor.db')) : undefined;
}

async function copyDirectory(from: string, to: string): Promise<void> {
  const half = `${to}.new`;
  await rm(half, { recursive: true, force: true });
  try {
    await cp(from, half, { recursive: true, preserveTimestamps: true, errorOnExist: true });
  } catch (cause) {
    throw new DrError('E_DISK', {
      message: `Could not copy ${from} to ${half}. The original is intact.`,
      effect: NOTHING_CHANGED,
      cause,
    });
  }
  await rename(half, to);
}

async function isFileMetaStore(path: string): Promise<boolean> {
  return (await exists(join(path, 'metastore.json'))) || (await exists(join(path, 'logs')));
}

async function assertReadable(path: string): Promise<void> {
  if (await exists(path)) return;
  throw new DrError('E_USAGE', {
    message: `Cannot read ${path}. Nothing was done.`,
    hint: 'Check the path.',
  });
}

async function assertEtcdData(path: string): Promise<void> {
  if ((await exists(join(path, 'member', 'snap', 'db'))) && (await exists(join(path, 'member', 'wal'))))
    return;
  throw new DrError('E_USAGE', {
    message:
      `${path} is not the data directory of an etcd member (with member/snap and member/wal) ` +
      'or of a file MetaStore. Nothing was done.',
    hint:
      'If the member has a separate --wal-dir, copy that directory to member/wal. ' +
      'Use --snapshot for a file made by `etcdctl snapshot save`, or for a single member/snap/db file.',
  });
}

/** A copy of a directory that etcd is writing to would be inconsistent. */
async function assertNotOpen(path: string): Promise<void> {
  const [{ ino }, locks] = await Promise.all([
    stat(join(path, 'member', 'snap', 'db')),
    readFile('/proc/locks', 'utf8').catch(() => ''),
  ]);
  if (!locks.split('\n').some((line) => line.includes(`:${ino} `) && line.includes('WRITE'))) return;
  throw new DrError('E_STORE_LOCKED', {
    message: `An etcd process is running on ${path}, so a copy would be inconsistent. Nothing was done.`,
    hint:
      'A member that responds is read through its address. ' +
      'If a member does not respond because it is waiting for a majority, stop it first.',
  });
}

const PAGE_BYTES = 512;
const DIGEST_BYTES = 32;
const CHUNK_BYTES = 1024 * 1024;

/**
 * Recomputes the digest that etcd appends to a snapshot, because `etcdctl snapshot status` does not detect a
 * flipped byte. Returns the digest, or `undefined` if the file has none (a plain copy of `member/snap/db`), so that its
 * integrity cannot be checked.
 */
async function checkSnapshotFile(path: string): Promise<string | undefined> {
  const handle = await open(path, 'r');
  try {
    const { size } = await handle.stat();
    if (size > 0 && size % PAGE_BYTES === 0) return undefined;
    if (size % PAGE_BYTES !== DIGEST_BYTES) throw damaged(path, 'its size is not valid for a snapshot');
    const hash = createHash('sha256');
    const buffer = Buffer.alloc(CHUNK_BYTES);
    for (let at = 0; at < size - DIGEST_BYTES; ) {
      const { bytesRead } = await handle.read(buffer, 0, Math.min(CHUNK_BYTES, size - DIGEST_BYTES - at), at);
      if (bytesRead === 0) throw damaged(path, 'it is truncated');
      hash.update(buffer.subarray(0, bytesRead));
      at += bytesRead;
    }
    const saved = Buffer.alloc(DIGEST_BYTES);
    await handle.read(saved, 0, DIGEST_BYTES, size - DIGEST_BYTES);
    if (!hash.digest().equals(saved)) throw damaged(path, 'its checksum does not match');
    return saved.toString('hex');
  } finally {
    await handle.close();
  }
}

function damaged(path: string, why: string): DrError {
  return refusal('E_BAD_SNAPSHOT', {
    message: `${path} is not a valid etcd snapshot: ${why}.`,
    hint: 'Use another snapshot, or omit it: the chain can also be rebuilt from the loglets.',
    context: { path },
  });
}
