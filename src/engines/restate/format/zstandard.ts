import { decompress } from 'fzstd';
import { toBuffer } from '../../../core/codec/common.ts';
import { assertInflatable, OverLimit } from '../../../core/limits.ts';

export function inflate(bytes: Uint8Array): Uint8Array {
  try {
    assertInflatable(boundMemory(toBuffer(bytes)));
    return decompress(bytes);
  } catch (cause) {
    throw cause instanceof OverLimit ? cause : new RangeError('it is not valid Zstandard', { cause });
  }
}

const SKIPPABLE_MAGIC = 0x184d2a5;
const BLOCK = { repeated: 1, compressed: 2 };

/**
 * Returns the most memory that the frames can claim, from their headers (RFC 8878, section 3.1). The library
 * has no limit, and four bytes can stand for a whole block.
 */
function boundMemory(bytes: Buffer): number {
  let total = 0;
  for (let at = 0; at < bytes.length; ) {
    if (bytes.readUInt32LE(at) >>> 4 === SKIPPABLE_MAGIC) {
      at += 8 + bytes.readUInt32LE(at + 4);
      continue;
    }
    const { declared, windowBytes, checksumBytes, end } = readFrameHeader(bytes, at);
    let content = 0;
    at = end;
    for (let isLast = false; !isLast; ) {
      const header = bytes.readUIntLE(at, 3);
      const [type, size] = [(header >> 1) & 3, header >> 3];
      isLast = (header & 1) === 1;
      content += type === BLOCK.compressed ? BLOCK_BYTES : size;
      at += 3 + (type === BLOCK.repeated ? 1 : size);
    }
    at += checksumBytes;
    total += declared || windowBytes + content;
  }
  return total;
}

/** `declared` is the size of the content, or 0 if the frame does not state it. */
function readFrameHeader(bytes: Buffer, at: number) {
  if (bytes.compare(FRAME_HEADER, 0, 4, at, at + 4) !== 0) throw new RangeError('unknown magic number');
  const [flags, window] = [bytes.readUInt8(at + 4), bytes.readUInt8(at + 5)];
  const isSingleSegment = (flags & 0x20) !== 0;
  const sizeAt = at + (isSingleSegment ? 5 : 6) + ((1 << (flags & 3)) >> 1);
  const sizeBytes = flags >> 6 === 0 ? Number(isSingleSegment) : 1 << (flags >> 6);
  const size = bytes.subarray(sizeAt, sizeAt + sizeBytes).reduceRight((sum, byte) => sum * 256 + byte, 0);
  return {
    declared: sizeBytes === 2 ? size + 256 : size,
    windowBytes: isSingleSegment ? 0 : 2 ** (10 + (window >> 3)) * (1 + (window & 7) / 8),
    checksumBytes: flags & 4,
    end: sizeAt + sizeBytes,
  };
}

/** The magic number, no optional fields, and a window of 128 KiB. */
const FRAME_HEADER = Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x38);
const BLOCK_BYTES = 128 * 1024;

/** Writes a Zstandard frame of raw blocks (RFC 8878), because Node 20 has no compressor. */
export function frameUncompressed(content: Uint8Array): Uint8Array {
  const parts: Uint8Array[] = [FRAME_HEADER];
  for (let from = 0; from === 0 || from < content.length; from += BLOCK_BYTES) {
    const block = content.subarray(from, from + BLOCK_BYTES);
    const header = Buffer.alloc(3);
    header.writeUIntLE(block.length * 8 + Number(from + BLOCK_BYTES >= content.length), 0, 3);
    parts.push(header, block);
  }
  return Buffer.concat(parts);
}
