import { z } from 'zod';
import type { Span } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import { decodeJson } from '../../../core/codec/chain.ts';
import { clusterIdSchema, crc32c, logletIdSchema, toJson } from '../../../core/codec/common.ts';
import { sumBy } from '../../../core/compare.ts';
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
}

export interface EncodedObject extends DataHead {
  readonly bytes: Buffer;
}

/** The number of bytes that an entry occupies in an object. */
export function entryBytes({ payload }: Entry): number {
  return ENTRY_BYTES + payload.length;
}

export function encodeDataObject(head: Omit<DataHead, 'to'>, entries: readonly Entry[]): Buffer {
  const builder = new DataObjectBuilder(head, sumBy(entries, entryBytes));
  for (const entry of entries) builder.add(entry);
  return builder.finish().bytes;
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
  const start = HEAD_BYTES + bytes.readUInt32BE(4);
  const offsets = [start];
  let at = start;
  for (let position = expected.from; position < expected.to; position += 1n) {
    const length = at + ENTRY_BYTES <= bytes.length ? bytes.readUInt32BE(at) : Number.POSITIVE_INFINITY;
    const from = at + ENTRY_BYTES;
    if (length > LIMITS.entryBytes || from + length > bytes.length)
      throw broken(`it is truncated at position ${position}`);
    if (!computed.checksums && crc32c(bytes.subarray(from, from + length)) !== bytes.readUInt32BE(at + 4))
      throw broken(`entry ${position} fails its checksum`);
    at = from + length;
    offsets.push(at);
  }
  if (at !== bytes.length) throw broken(`${bytes.length - at} bytes follow the last entry`);
  return new DecodedObject(bytes, expected.from, offsets);
}

/** A verified object. Its entries are handed out as copies, so that they can outlive its buffer. */
export class DecodedObject {
  readonly bytes: Buffer;
  readonly #from: Position;
  /** The offset of each entry, followed by the object's size. */
  readonly #offsets: readonly number[];

  constructor(bytes: Buffer, from: Position, offsets: readonly number[]) {
    this.bytes = bytes;
    this.#from = from;
    this.#offsets = offsets;
  }

  /** Copies the entries of a span within the object, as many as fit in `maxBytes` but at least one. */
  copyEntries({ from, to }: Span, maxBytes: number = Number.POSITIVE_INFINITY): Entry[] {
    const [first, limit] = [Number(from - this.#from), Number(to - this.#from)];
    const start = this.#offsetOf(first);
    let end = Math.min(first + 1, limit);
    while (end < limit && this.#offsetOf(end + 1) - start <= maxBytes) end += 1;
    const copy = Buffer.allocUnsafe(this.#offsetOf(end) - start);
    copy.set(this.bytes.subarray(start, start + copy.length));
    const entries: Entry[] = [];
    for (let index = first, position = from; index < end; index += 1, position += 1n) {
      const at = this.#offsetOf(index) - start;
      const payload = copy.subarray(at + ENTRY_BYTES, this.#offsetOf(index + 1) - start);
      entries.push({ position, payload, crc: copy.readUInt32BE(at + 4) });
    }
    return entries;
  }

  #offsetOf(index: number): number {
    const offset = this.#offsets[index];
    if (offset === undefined) throw new RangeError(`the object has no entry ${index}`);
    return offset;
  }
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
