import { closeSync, openSync, readSync } from 'node:fs';
import { MIB } from '../core/quantities.ts';

/** This is many times the size of a system's whole bundle of CA certificates. */
export const SECRET_FILE_BYTES = 4 * MIB;
const CHUNK_BYTES = 16 * 1024;

/**
 * Reads a token, password, certificate or key. A mistyped path may name a database or a device, so reading
 * stops at a limit. The caller's error should name the file, and give this function's error as the reason.
 */
export function readSecretFile(file: string): string {
  const descriptor = openSync(file, 'r');
  try {
    const chunks: Buffer[] = [];
    for (let total = 0; total <= SECRET_FILE_BYTES; ) {
      const chunk = Buffer.alloc(CHUNK_BYTES);
      const length = readSync(descriptor, chunk);
      if (length === 0) return Buffer.concat(chunks).toString();
      chunks.push(chunk.subarray(0, length));
      total += length;
    }
    throw new Error(`it is larger than ${SECRET_FILE_BYTES / MIB} MiB`);
  } finally {
    closeSync(descriptor);
  }
}
