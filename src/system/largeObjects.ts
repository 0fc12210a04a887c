import { Semaphore } from './concurrency.ts';

const LARGE_BYTES = 16 * 1024 * 1024;
const largeTurn = new Semaphore(1);

/** Like `Buffer.concat`, but a single piece is not copied. */
export function joinBuffers(pieces: readonly Uint8Array[]): Uint8Array {
  return pieces.length === 1 && pieces[0] !== undefined ? pieces[0] : Buffer.concat(pieces);
}

/**
 * Runs work that holds several copies of an object of at most `size` bytes. The whole process works on one
 * large object at a time, so calls must not be nested.
 */
export function withRoomFor<T>(size: number, work: () => Promise<T>): Promise<T> {
  return size < LARGE_BYTES ? work() : largeTurn.take(work);
}
