import { assertInflatable } from '../../../core/limits.ts';
import { ByteReader } from './bilrost.ts';
import { inflate } from './zstandard.ts';

/**
 * Looks up keys in a table file (`.sst`) of RocksDB, without opening its database. It supports the options
 * of Restate's partition stores: format 6 or 7, one index block, XXH3 checksums, and LZ4 or Zstandard.
 */
export interface TableFile {
  readonly size: number;
  read(from: number, length: number): Promise<Uint8Array>;
}

interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** The offsets of the footer's fields, and its length. */
const FOOTER = {
  checksumType: 0,
  checksumBase: 9,
  metaIndexSize: 13,
  format: 41,
  magic: 45,
  bytes: 53,
} as const;
const MAGIC = 0x88e2_41b7_85f4_cff7n;
const FORMATS = [6, 7];
const XXH3 = 4;
const COMPRESSION = { none: 0, lz4: 4, zstandard: 7 } as const;
/** Each block is followed by its compression type and its checksum. */
const TRAILER_BYTES = 5;
/** A stored key ends with the type of its entry and a sequence number. */
const KEY_SUFFIX_BYTES = 8;
const PUT = 1;

/**
 * Lists the values whose keys have this prefix, in the order of their keys. Several values of one key are
 * listed newest first, and deletions are skipped. Throws `RangeError` if the file is damaged or unsupported.
 */
export async function* scanTable(
  file: TableFile,
  prefix: Uint8Array,
): AsyncIterable<{ readonly key: Buffer; readonly value: Buffer }> {
  const footer = await readRange(file, file.size - FOOTER.bytes, FOOTER.bytes);
  const isSupported =
    footer.readBigUInt64LE(FOOTER.magic) === MAGIC &&
    FORMATS.includes(footer.readUInt32LE(FOOTER.format)) &&
    footer[FOOTER.checksumType] === XXH3;
  if (!isSupported) throw new RangeError('it is not a table file of a known format');
  const read = (handle: BlockHandle) => readBlock(file, handle, footer.readUInt32LE(FOOTER.checksumBase));
  const size = footer.readUInt32LE(FOOTER.metaIndexSize);
  const metaIndex = await read({ offset: file.size - FOOTER.bytes - TRAILER_BYTES - size, size });
  const index = [...listEntries(metaIndex)].find(({ key }) => key.toString() === 'rocksdb.index');
  if (index === undefined) throw new RangeError('it has no index');
  for (const { upperBound, handle } of listBlocks(await read(readHandle(new ByteReader(index.value))))) {
    if (upperBound.compare(prefix) < 0) continue;
    for (const { key: stored, value } of listEntries(await read(handle))) {
      const key = stored.subarray(0, -KEY_SUFFIX_BYTES);
      const order = key.subarray(0, prefix.length).compare(prefix);
      if (order > 0) return;
      if (order === 0 && stored.at(-KEY_SUFFIX_BYTES) === PUT) yield { key, value };
    }
  }
}

async function readRange(file: TableFile, from: number, length: number): Promise<Buffer> {
  if (from < 0 || from + length > file.size) throw new RangeError('it is truncated');
  return Buffer.from(await file.read(from, length));
}

async function readBlock(
  file: TableFile,
  { offset, size }: BlockHandle,
  checksumBase: number,
): Promise<Buffer> {
  const { xxhash3 } = await import('hash-wasm');
  const bytes = await readRange(file, offset, size + TRAILER_BYTES);
  const stored = bytes.subarray(0, size);
  const compression = bytes.readUInt8(size);
  // RocksDB mixes the compression type and the block's position into the lower half of the hash.
  const hash = Number.parseInt((await xxhash3(stored)).slice(8), 16) ^ Math.imul(compression, 0x6b90_83d9);
  const position = checksumBase === 0 ? 0 : checksumBase ^ (offset + Math.floor(offset / 2 ** 32));
  if ((hash + position) >>> 0 !== bytes.readUInt32LE(size + 1))
    throw new RangeError(`the block at ${offset} has a wrong checksum`);
  if (compression === COMPRESSION.none) return stored;
  const reader = new ByteReader(stored);
  const length = readVarint(reader);
  assertInflatable(length);
  if (compression === COMPRESSION.lz4) return inflateLz4(reader, length);
  if (compression === COMPRESSION.zstandard) return Buffer.from(inflate(reader.take(reader.remaining)));
  throw new RangeError(`unknown compression type ${compression}`);
}

/** A block ends with a list of offsets and their count. A sequential reader does not need them. */
function openEntries(block: Buffer): ByteReader {
  const end = block.length - 4 * (block.readUInt32LE(block.length - 4) + 1);
  if (end < 0) throw new RangeError('a block has an unknown layout');
  return new ByteReader(block.subarray(0, end));
}

/** Each key omits the prefix that it shares with the previous one. */
function* listEntries(block: Buffer): Iterable<{ readonly key: Buffer; readonly value: Buffer }> {
  let key = Buffer.alloc(0);
  for (const reader = openEntries(block); reader.remaining > 0; ) {
    const shared = readVarint(reader);
    const unshared = readVarint(reader);
    const valueBytes = readVarint(reader);
    key = Buffer.concat([key.subarray(0, shared), reader.take(unshared)]);
    yield { key, value: reader.take(valueBytes) };
  }
}

/** An entry of the index that shares a prefix stores only the difference from the previous block's size. */
function* listBlocks(index: Buffer): Iterable<{ readonly upperBound: Buffer; readonly handle: BlockHandle }> {
  let upperBound = Buffer.alloc(0);
  let handle: BlockHandle = { offset: 0, size: 0 };
  for (const reader = openEntries(index); reader.remaining > 0; ) {
    const shared = readVarint(reader);
    upperBound = Buffer.concat([upperBound.subarray(0, shared), reader.take(readVarint(reader))]);
    handle =
      shared === 0
        ? readHandle(reader)
        : { offset: handle.offset + handle.size + TRAILER_BYTES, size: handle.size + readSigned(reader) };
    yield { upperBound, handle };
  }
}

function readHandle(reader: ByteReader): BlockHandle {
  return { offset: readVarint(reader), size: readVarint(reader) };
}

/** RocksDB uses the varints of protobuf, which differ from those of bilrost. */
function readVarint(reader: ByteReader): number {
  const byte = reader.take(1).readUInt8();
  return byte < 128 ? byte : byte - 128 + 128 * readVarint(reader);
}

function readSigned(reader: ByteReader): number {
  const zigzag = readVarint(reader);
  return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
}

const LZ4_SHORTEST_MATCH = 4;

/** An LZ4 block alternates between literal bytes and repetitions of earlier output. */
function inflateLz4(reader: ByteReader, length: number): Buffer {
  const output = Buffer.alloc(length);
  for (let at = 0; at < length; ) {
    const token = reader.take(1).readUInt8();
    at += reader.take(readLz4Length(reader, token >> 4)).copy(output, at);
    if (at === length) break;
    const distance = reader.take(2).readUInt16LE();
    const end = at + readLz4Length(reader, token & 15) + LZ4_SHORTEST_MATCH;
    for (; at < end; at += 1) output.writeUInt8(output.readUInt8(at - distance), at);
  }
  return output;
}

function readLz4Length(reader: ByteReader, nibble: number): number {
  let length = nibble;
  for (let continues = nibble === 15; continues; ) {
    const byte = reader.take(1).readUInt8();
    length += byte;
    continues = byte === 255;
  }
  return length;
}
