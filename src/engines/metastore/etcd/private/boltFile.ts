import { type FileHandle, open } from 'node:fs/promises';
import { type DrError, refusal } from '../../../../core/errors.ts';

/**
 * Reads bbolt, the file format of etcd's database and snapshots. The file is a B+tree of buckets, and each
 * bucket is a B+tree of entries. All numbers are little-endian.
 */

const MAGIC = 0xed0cdaed;
/** The size of a page's header, of an element in a page's table, and of a bucket's header. */
const HEADER_BYTES = 16;
const PAGE = { flags: 8, count: 10, overflow: 12 } as const;
const META = { magic: 16, pageSize: 24, root: 32, pages: 56, transaction: 64, end: 80 } as const;
const BRANCH = 1;
const LEAF = 2;
/** A deeper tree has a cycle. */
const MAX_DEPTH = 64;

/** Bytes of the file, and their position in it. */
interface Extent {
  readonly bytes: Buffer;
  readonly position: number;
}

export interface BoltEntry {
  readonly key: Buffer;
  readonly value: Extent;
}

export class BoltFile {
  readonly sizeBytes: number;
  readonly #path: string;
  readonly #handle: FileHandle;
  readonly #buckets = new Map<string, Extent>();
  #pageSize = 0;

  private constructor(path: string, handle: FileHandle, sizeBytes: number) {
    this.#path = path;
    this.#handle = handle;
    this.sizeBytes = sizeBytes;
  }

  /** No etcd may have the file open. Throws `E_BAD_SNAPSHOT` if it is malformed. */
  static async with<T>(path: string, mode: 'r' | 'r+', use: (file: BoltFile) => Promise<T>): Promise<T> {
    const handle = await open(path, mode);
    try {
      const file = new BoltFile(path, handle, (await handle.stat()).size);
      await file.#readBuckets();
      return await use(file);
    } catch (error) {
      // Buffer's methods throw this error for an offset outside the page.
      if (error instanceof RangeError && 'code' in error) throw damagedSnapshot(path, 'a page is damaged');
      throw error;
    } finally {
      await handle.close();
    }
  }

  /** Yields the entries in the order of their keys. A bucket that does not exist has none. */
  async *entries(name: string): AsyncIterable<BoltEntry> {
    const bucket = this.#buckets.get(name);
    if (bucket === undefined) return;
    const root = bucket.bytes.readBigUInt64LE();
    // A small bucket holds its only page inline.
    const page = root === 0n ? slice(bucket, HEADER_BYTES, bucket.bytes.length) : await this.#readPage(root);
    for await (const leaf of this.#leaves(page, 0)) yield* listEntries(leaf);
  }

  /** Scans the bucket, so it suits only small ones. */
  async get(bucket: string, key: string): Promise<Extent | undefined> {
    for await (const entry of this.entries(bucket)) if (entry.key.toString() === key) return entry.value;
    return undefined;
  }

  /** Overwrites the start of a value. The tree stays valid, because only the two meta pages have checksums. */
  async overwrite(value: Extent, bytes: Buffer): Promise<void> {
    if (bytes.length > value.bytes.length) throw new Error('a value cannot grow in place');
    await this.#handle.write(bytes, 0, bytes.length, value.position);
    await this.#handle.sync();
  }

  /** Transactions write the two meta pages in turn, so the later one has the current root. */
  async #readBuckets(): Promise<void> {
    const first = await this.#read(0, META.end);
    if (first.readUInt32LE(META.magic) !== MAGIC) throw damagedSnapshot(this.#path, 'it holds no database');
    this.#pageSize = first.readUInt32LE(META.pageSize);
    const second = await this.#read(this.#pageSize, META.end);
    const isLater =
      second.readUInt32LE(META.magic) === MAGIC &&
      second.readBigUInt64LE(META.transaction) > first.readBigUInt64LE(META.transaction);
    const meta = isLater ? second : first;
    // etcd's programs crash on a missing page, and we may never read that page ourselves.
    if (Number(meta.readBigUInt64LE(META.pages)) * this.#pageSize > this.sizeBytes)
      throw damagedSnapshot(this.#path, 'it is truncated');
    const root = await this.#readPage(meta.readBigUInt64LE(META.root));
    for await (const leaf of this.#leaves(root, 0))
      for (const { key, value } of listEntries(leaf)) this.#buckets.set(key.toString(), value);
  }

  async *#leaves(page: Extent, depth: number): AsyncIterable<Extent> {
    const flags = page.bytes.readUInt16LE(PAGE.flags);
    if (flags === LEAF) return yield page;
    if (flags !== BRANCH || depth > MAX_DEPTH) throw damagedSnapshot(this.#path, 'a page is damaged');
    for (const element of listElements(page))
      yield* this.#leaves(await this.#readPage(page.bytes.readBigUInt64LE(element + 8)), depth + 1);
  }

  async #readPage(id: bigint): Promise<Extent> {
    const position = Number(id) * this.#pageSize;
    const first = await this.#read(position, this.#pageSize);
    if (first.readBigUInt64LE() !== id) throw damagedSnapshot(this.#path, 'a page is damaged');
    const pages = 1 + first.readUInt32LE(PAGE.overflow);
    return { position, bytes: pages === 1 ? first : await this.#read(position, pages * this.#pageSize) };
  }

  async #read(position: number, length: number): Promise<Buffer> {
    if (position + length > this.sizeBytes) throw damagedSnapshot(this.#path, 'it is truncated');
    const { buffer, bytesRead } = await this.#handle.read(Buffer.allocUnsafe(length), 0, length, position);
    return buffer.subarray(0, bytesRead);
  }
}

/** Returns the offset of each element in a page's table. */
function listElements({ bytes }: Extent): number[] {
  return Array.from({ length: bytes.readUInt16LE(PAGE.count) }, (_, index) => (index + 1) * HEADER_BYTES);
}

/** An element of a leaf holds flags, the distance to its key, and the sizes of the key and the value. */
function listEntries(leaf: Extent): BoltEntry[] {
  return listElements(leaf).map((element) => {
    const key = element + leaf.bytes.readUInt32LE(element + 4);
    const value = key + leaf.bytes.readUInt32LE(element + 8);
    const end = value + leaf.bytes.readUInt32LE(element + 12);
    return { key: leaf.bytes.subarray(key, value), value: slice(leaf, value, end) };
  });
}

function slice({ bytes, position }: Extent, from: number, to: number): Extent {
  return { bytes: bytes.subarray(from, to), position: position + from };
}

export function damagedSnapshot(path: string, reason: string): DrError {
  return refusal('E_BAD_SNAPSHOT', {
    message: `${path} is not a valid etcd snapshot: ${reason}.`,
    hint: 'Use another snapshot, or omit it: the chain can also be rebuilt from the loglets.',
    context: { path, reason },
  });
}
