import { toDataView } from '../../../core/codec/common.ts';
import { sumBy } from '../../../core/compare.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { LogletRecord, Write } from '../store.ts';
import { JOURNAL_BYTES } from './journalFile.ts';
import { decodeEntry, decodeRecord, encodeRecord, logletRecordSchema } from './records.ts';

/**
 * A journal record is one commit: a sequence of writes, each with the value that it has in LMDB.
 *
 *   write    u32 length of the value · u64 copy · u64 position · value
 *
 * Integers are big-endian. For a loglet's record, the copy is zero, and the position is the store's epoch. The
 * loglets' records come first, so that the first sector of a journal record shows the epoch.
 */
export type JournalWrite = Extract<Write, { write: 'entry' | 'loglet' }>;

/** `copy` and `epoch` are the offsets of the numbers' low 48 bits. */
const AT = { key: 4, copy: 6, position: 12, epoch: 14, value: 20, payload: 24 } as const;

export interface Commit {
  readonly bytes: Buffer;
  readonly loglets: readonly LogletRecord[];
}

export function encodeCommit(writes: readonly JournalWrite[], epoch: number): Commit {
  const entries = writes.filter((write) => write.write === 'entry');
  const loglets = writes.filter((write) => write.write === 'loglet').map(({ record }) => record);
  const values = loglets.map(encodeRecord);
  const bytes = Buffer.allocUnsafe(
    sumBy(entries, ({ entry }) => AT.payload + entry.payload.length) +
      sumBy(values, ({ length }) => AT.value + length),
  ).fill(0);
  const view = toDataView(bytes);
  let at = 0;
  for (const value of values) {
    bytes.writeUInt32BE(value.length, at);
    bytes.writeUIntBE(epoch, at + AT.epoch, 6);
    bytes.set(value, at + AT.value);
    at = findEnd(bytes, at);
  }
  for (const { copy, entry } of entries) {
    bytes.writeUInt32BE(AT.payload - AT.value + entry.payload.length, at);
    bytes.writeUIntBE(copy, at + AT.copy, 6);
    view.setBigUint64(at + AT.position, entry.position);
    bytes.writeUInt32BE(entry.crc, at + AT.value);
    bytes.set(entry.payload, at + AT.payload);
    at = findEnd(bytes, at);
  }
  return { bytes, loglets };
}

/** Reads the epoch from the beginning of a record. Release 0.4.0 wrote none, which reads as 0. */
export function decodeEpoch(bytes: Buffer): number {
  return readCopy(bytes, 0) === 0 ? Number(bytes.readBigUInt64BE(AT.position)) : 0;
}

export function decodeCommit(bytes: Buffer): Commit {
  const loglets: LogletRecord[] = [];
  for (let at = 0; at < bytes.length; at = findEnd(bytes, at))
    if (readCopy(bytes, at) === 0)
      loglets.push(decodeRecord('in the journal', readValue(bytes, at), logletRecordSchema));
  return { bytes, loglets };
}

function findEnd(bytes: Buffer, at: number): number {
  return at + AT.value + bytes.readUInt32BE(at);
}

function readCopy(bytes: Buffer, at: number): number {
  return bytes.readUIntBE(at + AT.copy, 6);
}

function readValue(bytes: Buffer, at: number): Buffer {
  return bytes.subarray(at + AT.value, findEnd(bytes, at));
}

/**
 * Commits that are durable in the journal but not yet in LMDB. Readers must look here first.
 *
 * The entries stay encoded in one reusable buffer. As objects, they would live long enough to cause frequent
 * full garbage collections, which delay appends.
 */
export class Backlog {
  readonly #bytes = Buffer.allocUnsafeSlow(JOURNAL_BYTES);
  #length = 0;
  #entryCount = 0;
  readonly #loglets = new Map<LogletId, LogletRecord>();
  /** The offsets of each copy's entries. Their positions ascend, because an open copy only grows. */
  readonly #offsets = new Map<number, number[]>();

  get entryCount(): number {
    return this.#entryCount;
  }

  add({ bytes, loglets }: Commit): void {
    this.#bytes.set(bytes, this.#length);
    for (let at = 0; at < bytes.length; at = findEnd(bytes, at)) {
      const copy = readCopy(bytes, at);
      if (copy === 0) continue;
      if (!this.#offsets.has(copy)) this.#offsets.set(copy, []);
      this.#offsets.get(copy)?.push(this.#length + at);
      this.#entryCount += 1;
    }
    this.#length += bytes.length;
    for (const record of loglets) this.#loglets.set(record.logletId, record);
  }

  clear(): void {
    this.#length = 0;
    this.#entryCount = 0;
    this.#loglets.clear();
    this.#offsets.clear();
  }

  loglet(logletId: LogletId): LogletRecord | undefined {
    return this.#loglets.get(logletId);
  }

  /** The payload is a copy, so it stays valid after `clear`. */
  entry(copy: number, position: Position): Entry | undefined {
    const offsets = this.#offsets.get(copy);
    if (offsets === undefined) return undefined;
    for (let low = 0, high = offsets.length; low < high; ) {
      const middle = (low + high) >> 1;
      const at = offsets[middle] as number;
      const found = this.#bytes.readBigUInt64BE(at + AT.position);
      if (found === position) return decodeEntry(position, Buffer.from(readValue(this.#bytes, at)));
      if (found < position) low = middle + 1;
      else high = middle;
    }
    return undefined;
  }

  /** The newest record of each loglet. */
  loglets(): Iterable<LogletRecord> {
    return this.#loglets.values();
  }

  /** The entries as LMDB stores them. A key is valid until the next one, and a value until `clear`. */
  *entries(): IterableIterator<{ readonly key: Buffer; readonly value: Buffer }> {
    const key = Buffer.allocUnsafe(AT.value - AT.key);
    for (const offsets of this.#offsets.values())
      for (const at of offsets) {
        // Unlike `copy`, a loop allocates nothing.
        for (let index = 0; index < key.length; index += 1)
          key[index] = this.#bytes[at + AT.key + index] as number;
        yield { key, value: readValue(this.#bytes, at) };
      }
  }
}
