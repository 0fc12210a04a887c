import { promisify } from 'node:util';
import {
  type BrotliOptions,
  brotliCompress,
  brotliCompressSync,
  brotliDecompress,
  brotliDecompressSync,
  constants,
} from 'node:zlib';

/** On JSON, quality 4 saves another 12%, but takes six times as long. */
const QUALITY = 1;
/** Compression is used only if it leaves at most this share of the size. */
const MAX_RATIO = 0.9;
const MIN_BYTES = 256;
/** From this size on, the work is done in the thread pool, so that transfers continue meanwhile. */
const LARGE_BYTES = 256 * 1024;
const SAMPLES = 8;
const SAMPLE_BYTES = 16 * 1024;

/**
 * Returns a Brotli stream of the bytes, or `undefined` if they do not shrink enough. `prepare` may return other bytes
 * of the same length that compress better.
 */
export async function compress(
  bytes: Buffer,
  prepare: (bytes: Buffer) => Buffer = (same) => same,
): Promise<Buffer | undefined> {
  const isLarge = bytes.length >= LARGE_BYTES;
  if (bytes.length < MIN_BYTES || (isLarge && !looksCompressible(bytes))) return undefined;
  const run = isLarge ? promisify(brotliCompress) : brotliCompressSync;
  const stream = await run(prepare(bytes), compressorOptions(bytes));
  return hasShrunk(bytes, stream) ? stream : undefined;
}

/** Throws if the stream is invalid, or as soon as it yields more than `mostBytes`. */
export async function decompress(
  stream: Buffer,
  mostBytes: number,
  expectedBytes: number = mostBytes,
): Promise<Buffer> {
  const run = expectedBytes >= LARGE_BYTES ? promisify(brotliDecompress) : brotliDecompressSync;
  // With room to spare in its buffer, zlib finishes in one step.
  return await run(stream, { maxOutputLength: mostBytes, chunkSize: expectedBytes + constants.Z_MIN_CHUNK });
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

/** Whether `compress` can return a stream of this size for this many bytes. */
export function mayCompressTo(bytes: number, streamBytes: number): boolean {
  return bytes >= MIN_BYTES && streamBytes > 0 && streamBytes <= bytes * MAX_RATIO;
}

function hasShrunk(input: Buffer, output: Buffer): boolean {
  return output.length <= input.length * MAX_RATIO;
}
