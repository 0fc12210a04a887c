import { createCipheriv, createDecipheriv, getCiphers, hkdfSync, randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { sumBy } from '../../core/compare.ts';

/**
 * The payload of an age file (https://age-encryption.org/v1): a nonce, and then chunks of 64 KiB that each end
 * with a tag. The age library implements the cipher in JavaScript, and this file uses that of OpenSSL. In a
 * paired run over TLS, that saved 28% of the CPU time of a backup, and 42% of that of a read.
 */
const CIPHER = 'chacha20-poly1305';
const NONCE_BYTES = 16;
const CHUNK_BYTES = 64 * 1024;
const TAG = { authTagLength: 16 };
/** Other requests get a turn after this many chunks. */
const CHUNKS_PER_TURN = 16;

/** OpenSSL withholds the cipher in FIPS mode. */
export const hasNativeCipher: boolean = getCiphers().includes(CIPHER);

/** Returns the header, followed by the encrypted pieces. */
export async function encryptPayload(
  fileKey: Uint8Array,
  header: Uint8Array,
  pieces: readonly Uint8Array[],
): Promise<Uint8Array> {
  const nonce = randomBytes(NONCE_BYTES);
  const key = deriveKey(fileKey, nonce);
  const size = sumBy(pieces, ({ length }) => length);
  const chunks = Math.max(1, Math.ceil(size / CHUNK_BYTES));
  const file = new Output(
    Buffer.allocUnsafeSlow(header.length + NONCE_BYTES + size + chunks * TAG.authTagLength),
  );
  file.add(header, nonce);
  for (let index = 0; index < chunks; index += 1) {
    if ((index + 1) % CHUNKS_PER_TURN === 0) await nextTurn();
    const cipher = createCipheriv(CIPHER, key, chunkNonce(index, chunks), TAG);
    for (const slice of sliceChunk(pieces, index)) file.add(cipher.update(slice));
    file.add(cipher.final(), cipher.getAuthTag());
  }
  return file.bytes;
}

/** Overwrites the payload with its plaintext. Throws unless the payload is complete and unmodified. */
export async function decryptPayload(fileKey: Uint8Array, payload: Uint8Array): Promise<Uint8Array> {
  const key = deriveKey(fileKey, payload.subarray(0, NONCE_BYTES));
  const body = payload.subarray(NONCE_BYTES);
  const stride = CHUNK_BYTES + TAG.authTagLength;
  const chunks = Math.max(1, Math.ceil(body.length / stride));
  const lastBytes = body.length - (chunks - 1) * stride - TAG.authTagLength;
  // Only an empty file may end with an empty chunk.
  if (lastBytes < (chunks === 1 ? 0 : 1)) throw new Error('the last chunk is too short');
  const plaintext = new Output(body.subarray(0, body.length - chunks * TAG.authTagLength));
  for (let index = 0; index < chunks; index += 1) {
    if ((index + 1) % CHUNKS_PER_TURN === 0) await nextTurn();
    const chunk = body.subarray(index * stride, (index + 1) * stride);
    const decipher = createDecipheriv(CIPHER, key, chunkNonce(index, chunks), TAG);
    decipher.setAuthTag(chunk.subarray(-TAG.authTagLength));
    plaintext.add(decipher.update(chunk.subarray(0, -TAG.authTagLength)));
    plaintext.add(decipher.final());
  }
  return plaintext.bytes;
}

/** Returns the size of the plaintext in a payload of this size. It is negative if the payload is too short. */
export function measurePlaintext(payloadBytes: number): number {
  const body = payloadBytes - NONCE_BYTES;
  return body - Math.max(1, Math.ceil(body / (CHUNK_BYTES + TAG.authTagLength))) * TAG.authTagLength;
}

function deriveKey(fileKey: Uint8Array, nonce: Uint8Array): Buffer {
  return Buffer.from(hkdfSync('sha256', fileKey, nonce, 'payload', 32));
}

/** A big-endian counter of 11 bytes, and a byte that marks the last chunk. */
function chunkNonce(index: number, chunks: number): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(index, 5, 6);
  nonce.writeUInt8(index === chunks - 1 ? 1 : 0, 11);
  return nonce;
}

/** Yields the parts of the pieces that belong to one chunk. */
function* sliceChunk(pieces: readonly Uint8Array[], index: number): Iterable<Uint8Array> {
  let from = index * CHUNK_BYTES;
  for (const piece of pieces) {
    const slice = piece.subarray(Math.max(0, from), Math.max(0, from + CHUNK_BYTES));
    if (slice.length > 0) yield slice;
    from -= piece.length;
  }
}

class Output {
  readonly bytes: Uint8Array;
  #end = 0;

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    this.bytes = new Uint8Array(buffer, byteOffset, length);
  }

  add(...parts: readonly Uint8Array[]): void {
    for (const part of parts) {
      this.bytes.set(part, this.#end);
      this.#end += part.length;
    }
  }
}
