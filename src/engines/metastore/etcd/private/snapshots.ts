import { createHash } from 'node:crypto';
import { open, rm, stat } from 'node:fs/promises';
import { PortError } from '../../../../core/errors.ts';
import { translate } from '../../../../log/metastore/etcd/failures.ts';
import { flush, handOver, move } from '../../../../system/durableFile.ts';
import { replaceFile } from '../../../../system/files.ts';
import { damagedSnapshot } from './boltFile.ts';
import { allowTimeFor, type Installation, runRestore } from './programs.ts';
import type { NewMember, PrivateContext } from './server.ts';

/** Restores a snapshot into a new, durable data directory. etcd verifies the checksum, if the file has one. */
export async function restoreSnapshot(
  { installation, signal }: { readonly installation: Installation; readonly signal?: AbortSignal },
  file: string,
  to: NewMember,
): Promise<void> {
  await rm(to.dataDir, { recursive: true, force: true });
  const { size } = await stat(file);
  const flags = [
    ...['--data-dir', to.dataDir, '--name', to.name, '--initial-cluster', `${to.name}=${to.peerUrl}`],
    ...['--initial-cluster-token', to.token, '--initial-advertise-peer-urls', to.peerUrl],
    ...(hasChecksum(size) ? [] : ['--skip-hash-check']),
  ];
  await runRestore(installation, [file, ...flags], { signal, timeoutMs: allowTimeFor(size) });
  await handOver(to.dataDir);
  await flush(to.dataDir);
}

/** Saves a snapshot of a member, and returns its checksum. This works even without a majority. */
export async function saveSnapshot(
  context: PrivateContext,
  clientUrl: string,
  path: string,
): Promise<string | undefined> {
  const subject = `the snapshot of ${clientUrl}`;
  const unchecked = `${path}.new`;
  async function* download(): AsyncIterable<Uint8Array> {
    try {
      yield* context.streamSnapshot(clientUrl, context.signal);
    } catch (error) {
      throw translate(subject, error);
    }
  }
  await replaceFile(unchecked, download());
  // A stream that ends early says nothing about the member's data.
  if (!hasChecksum((await stat(unchecked)).size))
    throw new PortError('unavailable', { subject, message: 'it ended before its checksum' });
  const checksum = await checkSnapshotFile(unchecked);
  await move(unchecked, path);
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
