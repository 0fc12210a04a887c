import { promisify } from 'node:util';
import {
  type BrotliOptions,
  brotliCompress,
  brotliCompressSync,
  brotliDecompress,
  brotliDecompressSync,
  constants,
} from 'node:zlib';
import { crc32c } from '../../../core/codec/common.ts';
import { messageOf } from '../../../core/errors.ts';
import { broken, replaceChecksums } from './dataObject.ts';

/**
 * The compressed form of a data object is "VLDB", followed by a Brotli stream of the object in which the
 * checksum of every entry is zero. Checksums do not compress, so the reader computes them again.
 *
 * The size and the SHA-256 in an object's name describe the uncompressed object, including its checksums. The
 * name therefore does not depend on the version of the compressor, and either form can replace the other.
 */
const MAGIC = Buffer.from('VLDB');

/** On JSON, quality 4 saves another 12%, but takes six times as long. */
const QUALITY = 1;
/** Compression is used only if it leaves at most this share of the size. */
const MAX_RATIO = 0.9;
const MIN_BYTES = 256;
/** No larger object is compressed, so that a reader can bound its memory even if a name is wrong. */
const MAX_BYTES = 32 * 1024 * 1024;
/** From this size on, the work is done in the thread pool, so that transfers continue meanwhile. */
const LARGE_BYTES = 256 * 1024;
const SAMPLES = 8;
const SAMPLE_BYTES = 16 * 1024;

/** Returns the compressed form of an encoded object, or the object itself if it does not shrink enough. */
export async function compressObject(bytes: Buffer): Promise<Buffer> {
  if (bytes.length < MIN_BYTES || bytes.length > MAX_BYTES) return bytes;
  const isLarge = bytes.length >= LARGE_BYTES;
  if (isLarge && !looksCompressible(bytes)) return bytes;
  const input = Buffer.from(bytes);
  replaceChecksums(input);
  const compress = isLarge ? promisify(brotliCompress) : brotliCompressSync;
  const stream = await compress(input, compressorOptions(input));
  return hasShrunk(bytes, stream) ? Buffer.concat([MAGIC, stream]) : bytes;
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
  const bytes = await decompress(stored.subarray(MAGIC.length), sizeBytes);
  replaceChecksums(bytes, crc32c);
  return bytes;
}

async function decompress(stream: Buffer, sizeBytes: number): Promise<Buffer> {
  const run = sizeBytes >= LARGE_BYTES ? promisify(brotliDecompress) : brotliDecompressSync;
  try {
    // With room to spare in its buffer, zlib finishes in one step.
    return await run(stream, { maxOutputLength: sizeBytes, chunkSize: sizeBytes + constants.Z_MIN_CHUNK });
  } catch (error) {
    throw broken(`it cannot be decompressed to ${sizeBytes} bytes: ${messageOf(error)}`);
  }
}

/** Compresses a sample, so that entries which the application has compressed or encrypted cost little time. */
function looksCompressible(bytes: Buffer): boolean {
  const step = Math.floor(bytes.length / SAMPLES);
  const sample = Buffer.concat(
    Array.from({ length: SAMPLES }, (_, index) => bytes.subarray(index * step, index * step + SAMPLE_BYTES)),
  );
  return hasShrunk(sample, brotliCompressSync(sample, compressorOptions(sample)));
}

function compressorOptions({ length }: Buffer): BrotliOptions {
  return { params: { [constants.BROTLI_PARAM_QUALITY]: QUALITY }, chunkSize: Math.min(length, LARGE_BYTES) };
}

function hasShrunk(input: Buffer, output: Buffer): boolean {
  return output.length <= input.length * MAX_RATIO;
}
