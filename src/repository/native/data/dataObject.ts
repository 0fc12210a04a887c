import { z } from 'zod';
import type { DataObject, Span } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import { decodeJson } from '../../../core/codec/chain.ts';
import { clusterIdSchema, crc32c, logletIdSchema, toJson } from '../../../core/codec/common.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { type ClusterId, type LogId, type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';

/**
 * Entries as a repository keeps them. Big-endian:
 *
 *   head     "VLD1" · u32 length · JSON {clusterId, logId, logletId, from, to}
 *   entries  u32 length · u32 CRC-32C of the payload · payload; from `from` on, without a hole
 *
 * It contains nothing else, so the same entries give the same bytes for every writer. Its SHA-256 is in its
 * name and in the manifest.
 */
const MAGIC = 0x564c4431;
const HEAD_BYTES = 8;
const ENTRY_BYTES = 8;
/** Iterating over an object copies this much at a time. */
const COPIED_BYTES = 64 * 1024;

interface DataHead extends Span {
  readonly clusterId: ClusterId;
  readonly logId: LogId;
  readonly logletId: LogletId;
}

/**
 * Copies consecutive entries into an object as they arrive. The responses that held them can then be freed by
 * a cheap garbage collection, which only finds short-lived buffers.
 */
export class DataObjectBuilder {
  readonly #head: Omit<DataHead, 'to'>;
  /** The entries begin after room for the longest head, because its length depends on the last position. */
  readonly #start: number;
  #bytes: Buffer;
  #end: number;
  #count = 0;

  /** `expectedBytes` is an estimate of the final `entryBytes`. The object of `previous` is overwritten. */
  constructor(head: Omit<DataHead, 'to'>, expectedBytes: number, previous?: DataObjectBuilder) {
    this.#head = head;
    this.#start = HEAD_BYTES + headText({ ...head, to: MAX_POSITION + 1n }).length;
    this.#end = this.#start;
    this.#bytes = previous === undefined ? Buffer.allocUnsafe(this.#start + expectedBytes) : previous.#bytes;
  }

  /** The size of the object without its head. */
  get entryBytes(): number {
    return this.#end - this.#start;
  }

  add(entry: Entry): void {
    const at = this.#end;
    this.#end += entryBytes(entry);
    this.#count += 1;
    if (this.#end > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.#end, 2 * at));
      this.#bytes.copy(larger, 0, 0, at);
      this.#bytes = larger;
    }
    this.#bytes.writeUInt32BE(entry.payload.length, at);
    this.#bytes.writeUInt32BE(entry.crc, at + 4);
    this.#bytes.set(entry.payload, at + ENTRY_BYTES);
  }

  finish(): EncodedObject {
    const head = { ...this.#head, to: this.#head.from + BigInt(this.#count) };
    const text = headText(head);
    const bytes = this.#bytes.subarray(this.#start - text.length - HEAD_BYTES, this.#end);
    bytes.writeUInt32BE(MAGIC, 0);
    bytes.writeUInt32BE(text.length, 4);
    bytes.set(text, HEAD_BYTES);
    return { ...head, bytes };
  }

  /** Like `finish`, for a caller that only needs the entries in a compact form. */
  finishDecoded(): DecodedObject {
    const { bytes, ...span } = this.finish();
    return indexEntries(bytes, span, true);
  }
}

export interface EncodedObject extends DataHead {
  readonly bytes: Buffer;
}

/** The number of bytes that an entry occupies in an object. */
export function entryBytes({ payload }: Entry): number {
  return ENTRY_BYTES + payload.length;
}

/** The memory for reading an object: its stored and its expanded form, and the offset of each entry. */
export function weighObject({ from, to, sizeBytes }: DataObject): number {
  return 2 * sizeBytes + Uint32Array.BYTES_PER_ELEMENT * Number(to - from);
}

export function encodeDataObject(head: Omit<DataHead, 'to'>, entries: Iterable<Entry>): Buffer {
  return buildDataObject(head, entries).finish().bytes;
}

/** It iterates twice, so `entries` must not be a generator. */
export function buildDataObject(head: Omit<DataHead, 'to'>, entries: Iterable<Entry>): DataObjectBuilder {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  const builder = new DataObjectBuilder(head, bytes);
  for (const entry of entries) builder.add(entry);
  return builder;
}

interface Computed {
  readonly sha256: string;
  /** True if the entries' checksums were just computed from their payloads, and so cannot differ from them. */
  readonly checksums: boolean;
}

/**
 * Throws `PortError` `corrupt` unless the bytes are exactly the expected object, complete and intact. `computed`
 * describes the work that the caller has already done on these bytes.
 */
export function decodeDataObject(
  bytes: Buffer,
  expected: DataHead & { readonly sha256: string },
  computed: Computed = { sha256: sha256(bytes), checksums: false },
): DecodedObject {
  const found = computed.sha256;
  if (found !== expected.sha256) throw broken(`its SHA-256 is ${found}`);
  if (!hasHead(bytes, expected)) throw broken('its header does not match its name');
  return indexEntries(bytes, expected, computed.checksums);
}

function indexEntries(bytes: Buffer, span: Span, trustsChecksums: boolean): DecodedObject {
  const count = Number(span.to - span.from);
  // A name may claim more entries than the object has room for.
  const offsets = new Uint32Array(1 + Math.max(0, Math.min(count, Math.floor(bytes.length / ENTRY_BYTES))));
  let at = HEAD_BYTES + bytes.readUInt32BE(4);
  offsets[0] = at;
  for (let index = 0; index < count; index += 1) {
    const length = at + ENTRY_BYTES <= bytes.length ? bytes.readUInt32BE(at) : Number.POSITIVE_INFINITY;
    const from = at + ENTRY_BYTES;
    if (length > LIMITS.entryBytes || from + length > bytes.length)
      throw broken(`it is truncated at position ${span.from + BigInt(index)}`);
    if (!trustsChecksums && crc32c(bytes.subarray(from, from + length)) !== bytes.readUInt32BE(at + 4))
      throw broken(`entry ${span.from + BigInt(index)} fails its checksum`);
    at = from + length;
    offsets[index + 1] = at;
  }
  if (at !== bytes.length) throw broken(`${bytes.length - at} bytes follow the last entry`);
  return new DecodedObject(bytes, span.from, offsets);
}

/**
 * The entries of a verified object. They stay encoded, because a short entry takes ten times the memory once it is
 * decoded. They are handed out as copies, so that they can outlive the object's buffer.
 */
export class DecodedObject implements Span, Iterable<Entry> {
  readonly from: Position;
  readonly to: Position;
  readonly #bytes: Buffer;
  /** The offset of each entry, followed by the end of the last one. */
  readonly #offsets: Uint32Array;

  constructor(bytes: Buffer, from: Position, offsets: Uint32Array) {
    this.from = from;
    this.to = from + BigInt(offsets.length - 1);
    this.#bytes = bytes;
    this.#offsets = offsets;
  }

  get count(): number {
    return this.#offsets.length - 1;
  }

  get payloadBytes(): number {
    return this.#offsetOf(this.count) - this.#offsetOf(0) - ENTRY_BYTES * this.count;
  }

  /** The entries that are also in this span. Nothing is copied. */
  slice(span: Span): DecodedObject {
    const from = smallest(largest(span.from, this.from), this.to);
    const to = largest(smallest(span.to, this.to), from);
    const offsets = this.#offsets.subarray(Number(from - this.from), Number(to - this.from) + 1);
    return new DecodedObject(this.#bytes, from, offsets);
  }

  *[Symbol.iterator](): Iterator<Entry> {
    for (let { from, to } = this; from < to; ) {
      const entries = this.copyEntries({ from, to }, COPIED_BYTES);
      yield* entries;
      from += BigInt(entries.length);
    }
  }

  /** Returns the first position at which both objects have an entry, but with different payloads. */
  findDifference(other: DecodedObject): Position | undefined {
    const [ours, theirs] = [this.slice(other), other.slice(this)];
    for (let index = 0; index < ours.count; index += 1)
      if (!ours.#payloadAt(index).equals(theirs.#payloadAt(index))) return ours.from + BigInt(index);
    return undefined;
  }

  /** Copies the entries of a span within the object, as many as one read of `maxBytes` returns, but at least one. */
  copyEntries({ from, to }: Span, maxBytes: number): Entry[] {
    const first = Number(from - this.from);
    const limit = Math.min(Number(to - this.from), first + LIMITS.batchEntries);
    const start = this.#offsetOf(first);
    let end = Math.min(first + 1, limit);
    while (end < limit && this.#offsetOf(end + 1) - start <= maxBytes) end += 1;
    const copy = Buffer.allocUnsafe(this.#offsetOf(end) - start);
    copy.set(this.#bytes.subarray(start, start + copy.length));
    const entries: Entry[] = [];
    for (let index = first, position = from; index < end; index += 1, position += 1n) {
      const at = this.#offsetOf(index) - start;
      const payload = copy.subarray(at + ENTRY_BYTES, this.#offsetOf(index + 1) - start);
      entries.push({ position, payload, crc: copy.readUInt32BE(at + 4) });
    }
    return entries;
  }

  #payloadAt(index: number): Buffer {
    return this.#bytes.subarray(this.#offsetOf(index) + ENTRY_BYTES, this.#offsetOf(index + 1));
  }

  #offsetOf(index: number): number {
    const offset = this.#offsets[index];
    if (offset === undefined) throw new RangeError(`the object has no entry ${index}`);
    return offset;
  }
}

/** The entries of consecutive parts. The result can be iterated more than once. */
export function joinEntries(parts: readonly Iterable<Entry>[]): Iterable<Entry> {
  return {
    *[Symbol.iterator]() {
      for (const part of parts) yield* part;
    },
  };
}

/**
 * Overwrites the checksum of each entry of an encoded object, by default with zero. It stops at an entry that is
 * truncated.
 */
export function replaceChecksums(bytes: Buffer, checksum?: (payload: Buffer) => number): void {
  if (bytes.length < HEAD_BYTES) return;
  let at = HEAD_BYTES + bytes.readUInt32BE(4);
  while (at + ENTRY_BYTES <= bytes.length) {
    const end = at + ENTRY_BYTES + bytes.readUInt32BE(at);
    if (end > bytes.length) return;
    bytes.writeUInt32BE(checksum?.(bytes.subarray(at + ENTRY_BYTES, end)) ?? 0, at + 4);
    at = end;
  }
}

/**
 * Appends spaces to the head, which gives the same entries another name. A repair needs that if the repository
 * does not let it overwrite a damaged object.
 */
export function padHead(bytes: Buffer, spaces: number): Buffer {
  if (spaces <= 0) return bytes;
  const end = HEAD_BYTES + bytes.readUInt32BE(4);
  const padded = Buffer.concat([bytes.subarray(0, end), Buffer.alloc(spaces, ' '), bytes.subarray(end)]);
  padded.writeUInt32BE(bytes.readUInt32BE(4) + spaces, 4);
  return padded;
}

function readHeadText(bytes: Buffer): string {
  if (bytes.length < HEAD_BYTES || bytes.readUInt32BE(0) !== MAGIC) return '';
  return bytes.toString('utf8', HEAD_BYTES, HEAD_BYTES + bytes.readUInt32BE(4)).trimEnd();
}

export function hasHead(bytes: Buffer, head: DataHead): boolean {
  return readHeadText(bytes) === headText(head).toString();
}

/** Returns the cluster and the loglet for which an object was written, if its head names any. */
export function readAuthor(bytes: Buffer): Pick<DataHead, 'clusterId' | 'logletId'> | undefined {
  const head = decodeJson(authorSchema, readHeadText(bytes));
  return head.ok ? head.value : undefined;
}

const authorSchema = z.object({ clusterId: clusterIdSchema, logletId: logletIdSchema });

function headText({ clusterId, logId, logletId, from, to }: DataHead): Buffer {
  return Buffer.from(toJson({ clusterId, logId, logletId, from, to }));
}

export function broken(message: string): PortError {
  return new PortError('corrupt', { subject: 'log data object', message });
}
