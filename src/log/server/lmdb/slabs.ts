const SLAB_BYTES = 256 * 1024;
const LARGEST_SHARED = SLAB_BYTES / 8;

let slab = Buffer.alloc(0);
let used = 0;

/**
 * Copies a value out of the buffer that LMDB reuses. Consecutive copies share an allocation, because a separate
 * one costs more than reading the value. Node's own pool does this only below 4 KiB. A copy that is kept
 * retains its whole slab.
 */
export function copyValue(borrowed: Uint8Array): Buffer {
  // The `length` of LMDB's buffer is that of the value, and may be less than its size.
  const value = borrowed.subarray(0, borrowed.length);
  if (value.length > LARGEST_SHARED) return Buffer.from(value);
  if (used + value.length > slab.length) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
    used = 0;
  }
  slab.set(value, used);
  used += value.length;
  return slab.subarray(used - value.length, used);
}
