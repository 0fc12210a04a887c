import { createHash } from 'node:crypto';
import { open, rename, rm, stat } from 'node:fs/promises';
import { damagedSnapshot } from './boltFile.ts';
import { type Installation, runSnapshotCommand } from './programs.ts';
import type { NewMember, PrivateContext } from './server.ts';

/** Restores a snapshot into a new data directory. etcd verifies the checksum, if the file has one. */
export async function restoreSnapshot(
  { installation, signal }: { readonly installation: Installation; readonly signal?: AbortSignal },
  file: string,
  to: NewMember,
): Promise<void> {
  await rm(to.dataDir, { recursive: true, force: true });
  const flags = [
    ...['--data-dir', to.dataDir, '--name', to.name, '--initial-cluster', `${to.name}=${to.peerUrl}`],
    ...['--initial-cluster-token', to.token, '--initial-advertise-peer-urls', to.peerUrl],
    ...(hasChecksum((await stat(file)).size) ? [] : ['--skip-hash-check']),
  ];
  await runSnapshotCommand(installation, 'restore', [file, ...flags], { signal });
}

/** Saves a snapshot of a member, and returns its checksum. This works even without a majority. */
export async function saveSnapshot(
  { installation, credentials, user, signal }: PrivateContext,
  clientUrl: string,
  path: string,
): Promise<string | undefined> {
  // A copy on loopback has no certificates, but it has the users of the original.
  const env = {
    ...(clientUrl.startsWith('https:') && credentials),
    ...(user && { ETCDCTL_USER: `${user.name}:${user.password}` }),
  };
  await runSnapshotCommand(installation, 'save', ['--endpoints', clientUrl, `${path}.new`], { env, signal });
  const checksum = await checkSnapshotFile(`${path}.new`);
  await rename(`${path}.new`, path);
  return checksum;
}

export function hasChecksum(sizeBytes: number): boolean {
  return sizeBytes % PAGE_BYTES === DIGEST_BYTES;
}

const PAGE_BYTES = 512;
const DIGEST_BYTES = 32;
const CHUNK_BYTES = 1024 * 1024;

/**
 * Recomputes the digest that etcd appends to a snapshot, because `etcdctl snapshot status` does not detect a
 * flipped byte. Returns the digest, or `undefined` if the file has none (a plain copy of `member/snap/db`), so that its
 * integrity cannot be checked.
 */
export async function checkSnapshotFile(path: string): Promise<string | undefined> {
  const handle = await open(path, 'r');
  try {
    const { size } = await handle.stat();
    if (size > 0 && size % PAGE_BYTES === 0) return undefined;
    if (!hasChecksum(size)) throw damagedSnapshot(path, 'its size is not valid for a snapshot');
    const hash = createHash('sha256');
    const buffer = Buffer.alloc(CHUNK_BYTES);
    for (let at = 0; at < size - DIGEST_BYTES; ) {
      const { bytesRead } = await handle.read(buffer, 0, Math.min(CHUNK_BYTES, size - DIGEST_BYTES - at), at);
      if (bytesRead === 0) throw damagedSnapshot(path, 'it is truncated');
      hash.update(buffer.subarray(0, bytesRead));
      at += bytesRead;
    }
    const saved = Buffer.alloc(DIGEST_BYTES);
    await handle.read(saved, 0, DIGEST_BYTES, size - DIGEST_BYTES);
    if (!hash.digest().equals(saved)) throw damagedSnapshot(path, 'its checksum does not match');
    return saved.toString('hex');
  } finally {
    await handle.close();
  }
}
