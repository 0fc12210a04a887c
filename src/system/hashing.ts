import { subtle } from 'node:crypto';
import { sha256 } from '../core/canonical.ts';
import { Semaphore } from './concurrency.ts';
import { type Hashed, HashWorker } from './hashWorker.ts';

/** Below this size, handing the work to another thread costs more than it saves. */
const LARGE_BYTES = 512 * 1024;
/** The thread pool works on a copy, which for a larger input would count against the memory limits. */
const COPIED_BYTES = 16 * 1024 * 1024;

/** Like `sha256`, but hashes a large input in the thread pool, so that transfers continue meanwhile. */
export async function sha256InBackground(bytes: Uint8Array): Promise<string> {
  if (bytes.length < LARGE_BYTES || bytes.length >= COPIED_BYTES) return sha256(bytes);
  return Buffer.from(await subtle.digest('SHA-256', bytes)).toString('hex');
}

/** A command that reads only a few objects does not start a thread. */
const WORKER_AFTER_BYTES = 24 * 1024 * 1024;

/** V8 counts a returning buffer as a new one, and several at once would trigger a full garbage collection. */
const workerTurn = new Semaphore(1);
let worker: HashWorker | undefined;
let hashedBytes = 0;

/**
 * Like `sha256InBackground`, but saves the copy. The caller must own the whole allocation, and must continue
 * with the bytes of the result.
 */
export async function sha256OfOwned(bytes: Uint8Array): Promise<Hashed> {
  const hashHere = (): Hashed => ({ bytes, digest: sha256(bytes) });
  hashedBytes += bytes.length;
  if (bytes.length < LARGE_BYTES || hashedBytes <= WORKER_AFTER_BYTES) return hashHere();
  return await workerTurn.take(async () => {
    if (worker === undefined || worker.state === 'stopped') worker = new HashWorker();
    return worker.state === 'ready' ? await worker.hash(bytes) : hashHere();
  });
}
