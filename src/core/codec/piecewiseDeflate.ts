import { constants, deflateRawSync, deflateSync, type ZlibOptions } from 'node:zlib';

/** Random ids contain many short matches by chance, and this strategy does not waste space on them. */
const WHOLE = { strategy: constants.Z_FILTERED };
const PIECE_BYTES = 128 * 1024;
/** A piece ends on a byte boundary, and refers to nothing before it. Pieces can therefore be concatenated. */
const PIECE = { ...WHOLE, finishFlush: constants.Z_SYNC_FLUSH, chunkSize: PIECE_BYTES };
/** Shorter lists share a piece, which compresses better. */
const SHORTEST_LIST_BYTES = 32 * 1024;
const END_OF_LIST = '],"';

const HEADER = Uint8Array.of(0x78, 0x9c);
const EMPTY_FINAL_BLOCK = Uint8Array.of(0x03, 0x00);

/** Runs zlib's functions on other threads. */
export type BackgroundZlib = Readonly<
  Record<'inflate' | 'deflateRaw', (bytes: Uint8Array, options: ZlibOptions) => Promise<Buffer>>
>;

interface Piece {
  readonly plain: Buffer;
  readonly deflated: Buffer;
}

/**
 * Compresses successive versions of a JSON object whose lists grow at their ends. The result is an ordinary zlib
 * stream, and depends only on the text. Pieces that the previous text also had are not compressed again.
 */
export class PiecewiseDeflate {
  #recent: readonly Piece[] = [];

  compress(json: string): Buffer {
    const bytes = Buffer.from(json);
    if (bytes.length <= 2 * PIECE_BYTES) return deflateSync(bytes, WHOLE);
    this.#recent = split(bytes).map((plain) => ({
      plain,
      deflated: this.#find(plain) ?? deflateRawSync(plain, PIECE),
    }));
    const pieces = this.#recent.map(({ deflated }) => deflated);
    return Buffer.concat([HEADER, ...pieces, EMPTY_FINAL_BLOCK, adler32(bytes)]);
  }

  /** Makes the text of an intact zlib stream the previous one. */
  async prepare(stream: Uint8Array, zlib: BackgroundZlib): Promise<void> {
    const bytes = await zlib.inflate(stream, { chunkSize: 8 * PIECE_BYTES });
    if (bytes.length <= 2 * PIECE_BYTES) return;
    const pieces = split(bytes).map(async (plain) => ({
      plain,
      deflated: this.#find(plain) ?? (await zlib.deflateRaw(plain, PIECE)),
    }));
    this.#recent = await Promise.all(pieces);
  }

  #find(plain: Buffer): Buffer | undefined {
    return this.#recent.find((piece) => piece.plain.equals(plain))?.deflated;
  }
}

/** Each long list starts a new piece, so that its pieces stay the same when an earlier list grows. */
function split(bytes: Buffer): Buffer[] {
  const pieces: Buffer[] = [];
  for (let from = 0; from < bytes.length; ) {
    const found = bytes.indexOf(END_OF_LIST, from + SHORTEST_LIST_BYTES);
    const list = bytes.subarray(from, found < 0 ? undefined : found);
    for (let at = 0; at < list.length; at += PIECE_BYTES) pieces.push(list.subarray(at, at + PIECE_BYTES));
    from += list.length;
  }
  return pieces;
}

/** Node offers this checksum only as the end of a zlib stream. Level 0 merely copies the bytes. */
function adler32(bytes: Buffer): Buffer {
  return deflateSync(bytes, { level: 0, chunkSize: bytes.length + PIECE_BYTES }).subarray(-4);
}
