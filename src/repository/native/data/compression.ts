import { crc32c } from '../../../core/codec/common.ts';
import { messageOf } from '../../../core/errors.ts';
import { INPUT_LIMITS } from '../../../core/limits.ts';
import { compress, decompress, mayCompressTo } from '../../../system/compression.ts';
import { broken, replaceChecksums } from './dataObject.ts';

/**
 * The compressed form of a data object is "VLDB", followed by a Brotli stream of the object in which the
 * checksum of every entry is zero. Checksums do not compress, so the reader computes them again.
 *
 * The size and the SHA-256 in an object's name describe the uncompressed object, including its checksums. The
 * name therefore does not depend on the version of the compressor, and either form can replace the other.
 */
const MAGIC = Buffer.from('VLDB');

/** No larger object is compressed, so that a reader can bound its memory even if a name is wrong. */
const MAX_BYTES = INPUT_LIMITS.inflatedDataBytes;

/** Returns the compressed form of an encoded object, or the object itself if it does not shrink enough. */
export async function compressObject(bytes: Buffer): Promise<Buffer> {
  const stream = bytes.length > MAX_BYTES ? undefined : await compress(bytes, withoutChecksums);
  return stream === undefined ? bytes : Buffer.concat([MAGIC, stream]);
}

function withoutChecksums(bytes: Buffer): Buffer {
  const copy = Buffer.from(bytes);
  replaceChecksums(copy);
  return copy;
}

/** Whether an object can have this size in the repository. The exact size of the compressed form is not recorded. */
export function isPossibleSize(sizeBytes: number, storedBytes: number): boolean {
  return storedBytes === sizeBytes || mayCompressTo(sizeBytes, storedBytes - MAGIC.length);
}

export function isCompressed(stored: Uint8Array): boolean {
  return MAGIC.equals(stored.subarray(0, MAGIC.length));
}

/**
 * Returns the uncompressed form of a stored object, whose digest the caller must still check. Throws
 * `PortError` `corrupt` if the stream is invalid, or as soon as it yields more than `sizeBytes`.
 */
export async function expandObject(stored: Buffer, sizeBytes: number): Promise<Buffer> {
  if (!isCompressed(stored)) return stored;
  if (sizeBytes > MAX_BYTES) throw broken(`a compressed object cannot hold ${sizeBytes} bytes`);
  const bytes = await decompress(stored.subarray(MAGIC.length), sizeBytes).catch((error: unknown) => {
    throw broken(`it cannot be decompressed to ${sizeBytes} bytes: ${messageOf(error)}`);
  });
  replaceChecksums(bytes, crc32c);
  return bytes;
}
