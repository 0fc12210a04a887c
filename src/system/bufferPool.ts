/**
 * Reuses the memory of large objects. V8 frees a buffer that has outlived two minor collections only after it
 * has marked the whole heap, and new memory costs a page fault for every 4 KiB.
 */
const POOLED_BYTES = { least: 1024 * 1024, most: 16 * 1024 * 1024 } as const;
/** Sizes are rounded up to a multiple of this, so that objects of nearly the same size fit the same buffer. */
const STEP_BYTES = 256 * 1024;
const MOST_SPARE = 4;
/**
 * glibc puts a large block 16 bytes after a page boundary. On AMD Zen 3, the kernel needs three times as long
 * to read a file to that address as to the next cache line.
 */
const OFFSET = 48;

/** The references are weak, so an idle process gives the memory back. */
let spare: WeakRef<ArrayBuffer>[] = [];

/** Returns an uninitialised buffer that shares its allocation with no other. */
export function takeBuffer(size: number): Buffer {
  if (!isPooled(size)) return Buffer.allocUnsafeSlow(size);
  const capacity = OFFSET + Math.ceil(size / STEP_BYTES) * STEP_BYTES;
  const index = spare.findLastIndex((one) => one.deref()?.byteLength === capacity);
  const reused = index < 0 ? undefined : spare.splice(index, 1)[0]?.deref();
  return Buffer.from(reused ?? Buffer.allocUnsafeSlow(capacity).buffer, OFFSET, size);
}

/**
 * Offers a buffer's memory to `takeBuffer`. Every view of it becomes empty, so none can show another object's
 * bytes. The caller must own the whole allocation, and no I/O may be using it.
 */
export function recycleBuffer({ buffer, length }: Uint8Array): void {
  if (!isPooled(length) || !(buffer instanceof ArrayBuffer)) return;
  spare = [...spare, new WeakRef(structuredClone(buffer, { transfer: [buffer] }))].slice(-MOST_SPARE);
}

function isPooled(size: number): boolean {
  return size >= POOLED_BYTES.least && size < POOLED_BYTES.most;
}
