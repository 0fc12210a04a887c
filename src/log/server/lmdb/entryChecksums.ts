import type { Database } from 'lmdb';
import { crc32c, toDataView } from '../../../core/codec/common.ts';
import type { Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';

const KEY_BYTES = 16;
/** The positions in one block. This is a power of two, so that a block's key is a masked entry key. */
const SLOTS = 64;
const AT = { slots: KEY_BYTES, crc: KEY_BYTES + 4 * SLOTS, end: KEY_BYTES + 4 * SLOTS + 4 } as const;

const sharedKey = Buffer.alloc(KEY_BYTES);
/** A `DataView` writes a bigint several times faster than a `Buffer` does. */
const sharedView = toDataView(sharedKey);

/** Returns an entry's key in a buffer that the next call overwrites. LMDB copies a key before it returns. */
export function borrowEntryKey(copy: number, position: Position): Buffer {
  sharedView.setUint32(0, copy / 2 ** 32);
  sharedView.setUint32(4, copy);
  sharedView.setBigUint64(8, position);
  return sharedKey;
}

export function entryKey(copy: number, position: Position): Buffer {
  return Buffer.from(borrowEntryKey(copy, position));
}

/**
 * Records which checksum belongs at which position. An entry's own checksum covers only its payload, and LMDB
 * verifies nothing. One wrong bit in a key or a page number can therefore return another, intact entry.
 *
 *   block    its key · 64 × u32 inverted CRC-32C of an entry · u32 CRC-32C of the rest
 *
 * Earlier releases neither read nor write blocks. An entry whose slot is zero, or whose block is missing or
 * damaged, is accepted on its own checksum.
 */
export class EntryChecksums {
  readonly #database: Database<Buffer, Buffer> | undefined;
  /** The block that was read last, because entries are read in order. */
  #cached: { readonly copy: number; readonly from: Position; readonly block: Buffer } | undefined;
  /** The blocks that the current transaction changes, by key. */
  readonly #changed = new Map<string, Buffer>();
  #lastChanged: Buffer | undefined;

  constructor(database: Database<Buffer, Buffer> | undefined) {
    this.#database = database;
  }

  belongsTo(copy: number, { position, crc }: Entry): boolean {
    const from = toBlockStart(position);
    if (this.#cached?.copy !== copy || this.#cached.from !== from)
      this.#cached = { copy, from, block: this.#read(entryKey(copy, from)) };
    const slot = this.#cached.block.readInt32BE(AT.slots + 4 * Number(position - from));
    return slot === 0 || slot === ~crc;
  }

  /** Must be called after each commit. */
  forget(): void {
    this.#cached = undefined;
  }

  /** Notes an entry, given as LMDB stores it. The transaction must end with `flush`. */
  add(key: Buffer, value: Uint8Array): void {
    if (this.#lastChanged === undefined || !isInBlock(key, this.#lastChanged)) {
      const blockKey = Buffer.from(key);
      blockKey.writeUInt8(key.readUInt8(KEY_BYTES - 1) & -SLOTS, KEY_BYTES - 1);
      const name = blockKey.toString('latin1');
      this.#lastChanged = this.#changed.get(name) ?? this.#read(blockKey);
      this.#changed.set(name, this.#lastChanged);
    }
    // This runs for every entry, and the methods of `Buffer` would cost more than the work.
    const slot = AT.slots + 4 * ((key[KEY_BYTES - 1] as number) % SLOTS);
    for (let at = 0; at < 4; at += 1) this.#lastChanged[slot + at] = ~(value[at] as number);
  }

  flush(): Promise<boolean>[] {
    const blocks = [...this.#changed.values()];
    this.#changed.clear();
    this.#lastChanged = undefined;
    return blocks.flatMap((block) => {
      block.writeUInt32BE(crc32c(block.subarray(0, AT.crc)), AT.crc);
      return this.#database?.put(block.subarray(0, KEY_BYTES), block) ?? [];
    });
  }

  /** Removes the blocks from position `from` on that describe no entry at or above `to`. */
  *remove(copy: number, from: Position, to: Position): Iterable<Promise<boolean>> {
    if (this.#database === undefined) return;
    for (let start = toBlockStart(from); start < to; start += BigInt(SLOTS)) {
      const key = entryKey(copy, start);
      const retained = this.#read(key).subarray(AT.slots + 4 * Number(to - start), AT.crc);
      if (retained.every((byte) => byte === 0)) yield this.#database.remove(key);
    }
  }

  /** Returns an empty block if no intact one is stored. */
  #read(key: Buffer): Buffer {
    const stored = this.#database?.getBinary(key);
    const isIntact =
      stored?.length === AT.end &&
      isInBlock(key, stored) &&
      crc32c(stored.subarray(0, AT.crc)) === stored.readUInt32BE(AT.crc);
    return isIntact ? stored : Buffer.concat([key], AT.end);
  }
}

function toBlockStart(position: Position): Position {
  return position - (position % BigInt(SLOTS));
}

function isInBlock(key: Buffer, block: Buffer): boolean {
  for (let at = 0; at < KEY_BYTES - 1; at += 1) if (key[at] !== block[at]) return false;
  return ((key[KEY_BYTES - 1] as number) & -SLOTS) === block[KEY_BYTES - 1];
}
