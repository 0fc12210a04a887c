import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Semaphore } from './concurrency.ts';
import { ownsProcess } from './ownProcess.ts';

type Collector = (options?: { readonly type: 'minor' }) => void;

const GROWTH_BYTES = 36 * 1024 * 1024;
const CHECK_MS = 50;
const LARGE_BYTES = 16 * 1024 * 1024;
/**
 * glibc maps a block of this size separately, and returns it to the operating system when it is freed.
 * Smaller blocks leave holes in its heap. The pages of a block that are never written take no memory.
 */
const MAPPED_BYTES = 32 * 1024 * 1024;

const largeTurn = new Semaphore(1);
let timer: NodeJS.Timeout | undefined;
let collector: Collector | undefined;
/** The smallest size of all buffers since the last collection. */
let lowest = 0;

/**
 * From now on, collects garbage whenever buffers have grown by 36 MiB. V8 by itself lets well over 100 MB of
 * dead buffers pile up, and every large record leaves several behind.
 */
export function collectBuffersPromptly(): void {
  if (timer !== undefined || !ownsProcess()) return;
  timer = setInterval(() => {
    if (measureGrowth() < GROWTH_BYTES / 4) return;
    sweepInForeground();
    // The pieces of a transfer die young, and collecting only young objects is much cheaper.
    loadCollector()({ type: 'minor' });
    if (measureGrowth() >= GROWTH_BYTES) collect();
  }, CHECK_MS).unref();
}

/**
 * Returns an uninitialised buffer. Dead buffers are freed before a large one is filled, so that the earlier
 * copies of a large record do not add to the peak memory.
 */
export function allocateBuffer(size: number): Buffer {
  if (size < LARGE_BYTES || !ownsProcess()) return Buffer.allocUnsafeSlow(size);
  const buffer = Buffer.allocUnsafeSlow(Math.max(size, MAPPED_BYTES));
  collect();
  return buffer.subarray(0, size);
}

/** Like `Buffer.concat`, into a buffer from `allocateBuffer`. A single piece is not copied. */
export function joinBuffers(pieces: readonly Uint8Array[]): Uint8Array {
  if (pieces.length === 1 && pieces[0] !== undefined) return pieces[0];
  const joined = allocateBuffer(pieces.reduce((sum, { length }) => sum + length, 0));
  let end = 0;
  for (const piece of pieces) {
    joined.set(piece, end);
    end += piece.length;
  }
  return joined;
}

/**
 * Runs work that holds several copies of an object of at most `size` bytes. The whole process works on one
 * large object at a time, so calls must not be nested.
 */
export function withRoomFor<T>(size: number, work: () => Promise<T>): Promise<T> {
  return size < LARGE_BYTES ? work() : largeTurn.take(work);
}

function measureGrowth(): number {
  const size = getHeapStatistics().external_memory;
  lowest = Math.min(lowest, size);
  return size - lowest;
}

/** A background thread would free the buffers too late if all cores are busy. */
function sweepInForeground(): void {
  setFlagsFromString('--no-concurrent-array-buffer-sweeping');
}

function collect(): void {
  sweepInForeground();
  loadCollector()();
  lowest = getHeapStatistics().external_memory;
}

function loadCollector(): Collector {
  collector ??= runInNewContext('globalThis.gc') as Collector | undefined;
  if (collector === undefined) {
    setFlagsFromString('--expose-gc');
    collector = runInNewContext('gc') as Collector;
    // V8 rejects cached code if its flags differ, and the process may be a user's application.
    setFlagsFromString('--no-expose-gc');
  }
  return collector;
}
