import { crc32c, toDataView, toJson, UNTIL_FIRST_PROBLEM } from '../../core/codec/common.ts';
import type { Descriptors } from '../../core/codec/descriptor.ts';
import { parseJson } from '../../core/codec/json.ts';
import { compiled } from '../../core/codec/remembered.ts';
import { logletStateSchema } from '../../core/codec/shapes.ts';
import { PortError } from '../../core/errors.ts';
import { type LogletId, MAX_POSITION, type Position } from '../../core/ids.ts';
import { INPUT_LIMITS, LIMITS } from '../../core/limits.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { LogletState } from '../../core/native/logletState.ts';
import type { InventoryItem } from '../logServer.ts';
import { FramedEntry } from './framedEntry.ts';
import { inventoryItemSchema } from './logServer.ts';

/**
 * The wire format of entries. Integers are big-endian.
 *
 *   header   "VLF1" · u32 count · u64 mark · u32 CRC-32C of everything else but the magic
 *   entry    u64 position · u32 length · u32 CRC-32C of the payload · payload
 *
 * `mark` carries `knownCommitted`, if the message has one. The checksum covers the mark, because a damaged
 * mark would let a store serve uncommitted entries.
 */
export const FRAME_TYPE = 'application/vnd.vlog-dr.entries';

const MAGIC = 0x564c4631;
const HEADER_BYTES = 20;
const ENTRY_BYTES = 16;
export const FRAME_BYTES_LIMIT = HEADER_BYTES + LIMITS.batchEntries * ENTRY_BYTES + LIMITS.batchBytes;

export interface Frame {
  readonly mark: Position;
  readonly entries: readonly Entry[];
}

export function encodeFrame({ mark, entries }: Frame): Buffer {
  const sizeBytes = entries.reduce((sum, { payload }) => sum + ENTRY_BYTES + payload.length, HEADER_BYTES);
  const frame = Buffer.allocUnsafe(sizeBytes);
  const view = toDataView(frame);
  frame.writeUInt32BE(MAGIC, 0);
  frame.writeUInt32BE(entries.length, 4);
  frame.writeBigUInt64BE(mark, 8);
  let at = HEADER_BYTES;
  for (const { position, payload, crc } of entries) {
    if (position !== BigInt.asUintN(64, position))
      throw new RangeError(`position ${position} is out of range`);
    view.setBigUint64(at, position);
    frame.writeUInt32BE(payload.length, at + 8);
    frame.writeUInt32BE(crc, at + 12);
    frame.set(payload, at + ENTRY_BYTES);
    at += ENTRY_BYTES + payload.length;
  }
  frame.writeUInt32BE(checksum(frame), 16);
  return frame;
}

/**
 * Throws `PortError` `corrupt` unless the frame is complete and intact, and its positions are consecutive.
 */
export function decodeFrame(frame: Buffer): Frame {
  return decodeWith(frame, createPlain);
}

/** Like `decodeFrame`, but a store can write the entries straight from the frame, which must not change. */
export function decodeRepair(frame: Buffer): Frame {
  return decodeWith(frame, createFramed);
}

type CreateEntry = (position: Position, payload: Buffer, crc: number) => Entry;
const createPlain: CreateEntry = (position, payload, crc) => ({ position, payload, crc });
const createFramed: CreateEntry = (position, payload, crc) => new FramedEntry(position, payload, crc);

function decodeWith(frame: Buffer, create: CreateEntry): Frame {
  if (frame.length < HEADER_BYTES || frame.readUInt32BE(0) !== MAGIC) throw broken('it has no frame header');
  if (checksum(frame) !== frame.readUInt32BE(16)) throw broken('its checksum is wrong');
  const count = frame.readUInt32BE(4);
  if (count > LIMITS.batchEntries)
    throw broken(`it holds ${count} entries; the limit is ${LIMITS.batchEntries}`);
  const entries: Entry[] = [];
  const view = toDataView(frame);
  let at = HEADER_BYTES;
  for (let number = 0; number < count; number += 1) {
    const entry = decodeEntry(frame, view, at, create);
    const before = entries.at(-1);
    if (before !== undefined && entry.position !== before.position + 1n)
      throw broken(`position ${entry.position} follows ${before.position}`);
    entries.push(entry);
    at += ENTRY_BYTES + entry.payload.length;
  }
  if (at !== frame.length) throw broken(`${frame.length - at} bytes follow the last entry`);
  return { mark: frame.readBigUInt64BE(8), entries };
}

const verifiedReads = new WeakSet<readonly Entry[]>();

/** Like `decodeFrame`, for the response to a read. The reader need not verify its checksums again. */
export function decodeRead(bytes: Buffer): Frame {
  const frame = decodeFrame(bytes);
  verifiedReads.add(frame.entries);
  return frame;
}

/** Whether this very list is a result of `decodeRead`. */
export function hasVerifiedChecksums(entries: readonly Entry[]): boolean {
  return verifiedReads.has(entries);
}

function decodeEntry(frame: Buffer, view: DataView, at: number, create: CreateEntry): Entry {
  if (at + ENTRY_BYTES > frame.length) throw broken('it ends inside an entry');
  const length = frame.readUInt32BE(at + 8);
  const from = at + ENTRY_BYTES;
  if (length > LIMITS.entryBytes || from + length > frame.length)
    throw broken('an entry is longer than the frame');
  const payload = frame.subarray(from, from + length);
  const crc = frame.readUInt32BE(at + 12);
  const position = view.getBigUint64(at);
  if (position > MAX_POSITION) throw broken(`position ${position} is beyond 2^63`);
  if (crc32c(payload) !== crc) throw broken(`entry ${position} fails its checksum`);
  return create(position, payload, crc);
}

function checksum(frame: Buffer): number {
  return (crc32c(frame.subarray(4, 16)) ^ crc32c(frame.subarray(HEADER_BYTES))) >>> 0;
}

function broken(message: string): PortError {
  return new PortError('corrupt', { subject: 'frame of entries', message });
}

/**
 * An inventory on the wire, as a stream of records. Big-endian:
 *
 *   record   u8 kind · u32 length · u32 CRC-32C of the body · body
 *   kind 1   an inventory item as JSON, as in the line-based form
 *   kind 2   a loglet: u32 length of the state · its id and state as JSON, without the descriptor · the descriptor's bytes
 *
 * A descriptor travels as it is stored: canonical JSON, whose SHA-256 is its digest. A server therefore need
 * not decode it, and a client that receives the same bytes from several servers decodes them only once.
 */
export const INVENTORY_TYPE = 'application/vnd.vlog-dr.inventory';

/** A loglet whose descriptor is still in its stored, undecoded form. */
export interface StoredLoglet {
  readonly logletId: LogletId;
  /** May be a store's record, with further members. Those are not sent. */
  readonly state: Omit<LogletState, 'descriptor'>;
  readonly descriptor: Uint8Array;
}

const HEAD_BYTES = 9;
const ITEM = 1;
const LOGLET = 2;

/** Encodes any inventory item other than a loglet. */
export function encodeInventoryItem(item: object): Buffer {
  return encodeRecord(ITEM, [Buffer.from(toJson(item))]);
}

export function encodeInventoryLoglet({ logletId, state, descriptor }: StoredLoglet): Buffer {
  const members = Object.entries(state).filter(([key]) => Object.hasOwn(logletStateSchema.shape, key));
  const text = Buffer.from(toJson({ logletId, ...Object.fromEntries(members) }));
  const length = Buffer.allocUnsafe(4);
  length.writeUInt32BE(text.length);
  return encodeRecord(LOGLET, [length, text, descriptor]);
}

interface InventoryRecord {
  readonly kind: number;
  readonly body: Buffer;
}

/** Yields the records of a stream, after verifying their checksums. A truncated final record is dropped. */
export async function* splitRecords(chunks: AsyncIterable<Uint8Array>): AsyncIterable<InventoryRecord> {
  let rest = Buffer.alloc(0);
  for await (const chunk of chunks) {
    rest = rest.length === 0 ? Buffer.from(chunk) : Buffer.concat([rest, chunk]);
    let at = 0;
    for (let end = endOf(rest, at); end !== undefined && end <= rest.length; end = endOf(rest, at)) {
      const body = rest.subarray(at + HEAD_BYTES, end);
      if (crc32c(body) !== rest.readUInt32BE(at + 5)) throw brokenInventory('a record fails its checksum');
      yield { kind: rest.readUInt8(at), body };
      at = end;
    }
    rest = rest.subarray(at);
  }
}

/** The end offset of the record that starts at `at`, or `undefined` if its header has not arrived yet. */
function endOf(bytes: Buffer, at: number): number | undefined {
  if (at + HEAD_BYTES > bytes.length) return undefined;
  const length = bytes.readUInt32BE(at + 1);
  if (length > INPUT_LIMITS.inventoryRecordBytes)
    throw brokenInventory(
      `a record of ${length} bytes is too large (the limit is ${INPUT_LIMITS.inventoryRecordBytes})`,
    );
  return at + HEAD_BYTES + length;
}

export function decodeItem({ kind, body }: InventoryRecord, descriptors: Descriptors): InventoryItem {
  if (kind === ITEM)
    return compiled(inventoryItemSchema).parse(parseJson(body.toString()), UNTIL_FIRST_PROBLEM);
  if (kind !== LOGLET || body.length < 4) throw brokenInventory(`a record has the unknown kind ${kind}`);
  const split = 4 + body.readUInt32BE(0);
  const { state, logletId, descriptorDigest } = descriptors.copy(
    body.toString('utf8', 4, split),
    body.subarray(split),
  );
  // Report the loglet as existing but damaged, because one damaged record must not abort the inventory.
  return state === undefined
    ? { item: 'damaged', logletId, descriptorDigest, detail: 'its descriptor cannot be read' }
    : { item: 'loglet', state };
}

export function encodeRecord(kind: number, parts: readonly Uint8Array[]): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(HEAD_BYTES), ...parts]);
  const body = bytes.subarray(HEAD_BYTES);
  bytes.writeUInt8(kind, 0);
  bytes.writeUInt32BE(body.length, 1);
  bytes.writeUInt32BE(crc32c(body), 5);
  return bytes;
}

export function brokenInventory(message: string): PortError {
  return new PortError('corrupt', { subject: 'inventory', message });
}
