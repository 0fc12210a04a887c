import { finished } from 'node:stream/promises';
import { constants, createDeflateRaw, deflateRawSync, inflateRawSync } from 'node:zlib';
import { sumBy } from '../../../core/compare.ts';
import { continueFrom, type Run } from './runs.ts';

/**
 * A run that waits for its chunk. Compression takes most of a follower's time, so a large run is retained as
 * the deflate blocks of its batch, and the chunk copies them. Those blocks refer to no earlier data and end
 * on a byte boundary, so they can be part of any deflate stream.
 */
export interface PackedRun extends Omit<Run, 'bytes'> {
  /** The size of the records without compression. */
  readonly sizeBytes: number;
  readonly isDeflated: boolean;
  readonly content: Buffer;
}

const UNFINISHED = { finishFlush: constants.Z_SYNC_FLUSH };
/** The fastest level already removes most of the repetition in Restate's records. */
const DEFLATE = { ...UNFINISHED, level: 1 };
const EMPTY_LAST_BLOCK = Buffer.of(3, 0);
/**
 * Smaller content is compressed in about a millisecond, which is less than the hand-offs to another thread
 * cost. It also compresses better together with its neighbours.
 */
const SMALL_BYTES = 256 * 1024;

export function packRun({ bytes, ...span }: Run): PackedRun {
  return { ...span, sizeBytes: bytes.length, isDeflated: false, content: bytes };
}

export function unpackRun({ sizeBytes, isDeflated, content, ...span }: PackedRun): Run {
  const options = { ...UNFINISHED, chunkSize: sizeBytes + constants.Z_MIN_CHUNK };
  return { ...span, bytes: isDeflated ? inflateRawSync(content, options) : content };
}

/** Removes the records below the LSN `next` from consecutive runs. */
export function dropBelow(runs: readonly PackedRun[], next: bigint): PackedRun[] {
  return runs.flatMap((run) => {
    if (run.to <= next) return [];
    if (run.from >= next) return [run];
    return continueFrom([unpackRun(run)], next).map(packRun);
  });
}

/**
 * Splits consecutive runs into groups. A group ends after the run that brings it to `bytes`, and a larger run
 * is alone.
 */
export function groupRuns(runs: readonly PackedRun[], bytes: number): PackedRun[][] {
  const groups: PackedRun[][] = [];
  let size = bytes;
  for (const run of runs) {
    if (size >= bytes || run.sizeBytes >= bytes) {
      groups.push([]);
      size = 0;
    }
    groups.at(-1)?.push(run);
    size += run.sizeBytes;
  }
  return groups;
}

/** The most that `deflateInto` writes. Deflate grows its input by less than an eighth. */
export function deflatedBound(head: Buffer, runs: readonly PackedRun[]): number {
  const parts = [head, ...runs.map(({ content }) => content)];
  return sumBy(parts, ({ length }) => length + (length >> 3) + 64);
}

/**
 * Writes the head and the runs as one deflate stream. Returns its size, and the runs, of which the large ones
 * are now deflated parts of `target`.
 */
export async function deflateInto(
  target: Buffer,
  head: Buffer,
  runs: readonly PackedRun[],
): Promise<{ readonly size: number; readonly packed: PackedRun[] }> {
  let size = 0;
  const write = (bytes: Buffer): void => {
    target.set(bytes, size);
    size += bytes.length;
  };
  const small = [head];
  const packed: PackedRun[] = [];
  for (const run of runs) {
    if (run.sizeBytes < SMALL_BYTES) {
      small.push(run.content);
      packed.push(run);
      continue;
    }
    await deflateBlocks(small.splice(0), write);
    const start = size;
    if (run.isDeflated) write(run.content);
    else await deflateBlocks([run.content], write);
    packed.push({ ...run, isDeflated: true, content: target.subarray(start, size) });
  }
  await deflateBlocks(small, write);
  write(EMPTY_LAST_BLOCK);
  return { size, packed };
}

async function deflateBlocks(parts: readonly Buffer[], write: (bytes: Buffer) => void): Promise<void> {
  const input = parts.length > 1 ? Buffer.concat(parts) : parts[0];
  if (input === undefined) return;
  if (input.length < SMALL_BYTES) return write(deflateRawSync(input, DEFLATE));
  const deflate = createDeflateRaw({ ...DEFLATE, chunkSize: SMALL_BYTES }).on('data', write);
  await finished(deflate.end(input));
}
