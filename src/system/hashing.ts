import { subtle } from 'node:crypto';
import { sha256 } from '../core/canonical.ts';

/** Below this size, handing the work to another thread costs more than it saves. */
const LARGE_BYTES = 512 * 1024;
/** The thread pool works on a copy, which for a larger input would count against the memory limits. */
const COPIED_BYTES = 16 * 1024 * 1024;

/** Like `sha256`, but hashes a large input in the thread pool, so that transfers continue meanwhile. */
export async function sha256InBackground(bytes: Uint8Array): Promise<string> {
  if (bytes.length < LARGE_BYTES || bytes.length >= COPIED_BYTES) return sha256(bytes);
  return Buffer.from(await subtle.digest('SHA-256', bytes)).toString('hex');
}
