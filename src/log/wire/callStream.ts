import { crc32c } from '../../core/codec/common.ts';

/**
 * The wire format of a call stream: an upgraded HTTP connection that carries many calls at once. Integers are
 * big-endian.
 *
 *   message  u32 length of the message · u32 CRC-32C of the rest · u32 id · u16 field · body
 *   call     the field is the length of the route's path; the body is that path, then the request's body
 *   reply    the field is the HTTP status; the body is the route's JSON
 */
export const STREAM_PATH = '/v1/calls';
export const STREAM_PROTOCOL = 'vlog-dr-calls/1';

/** A call with this path does nothing. Its reply proves that the stream works in both directions. */
export const PING = { path: '', status: 204 } as const;

/** A larger body gains little from a stream and would delay the calls behind it, so it uses its route. */
export const STREAMED_BODY_BYTES = 512 * 1024;

const HEAD_BYTES = 14;
const MESSAGE_BYTES_LIMIT = STREAMED_BODY_BYTES + 1_024;

export interface Message {
  readonly id: number;
  readonly field: number;
  readonly body: Buffer;
}

export function encodeCall(id: number, path: string, body: Uint8Array): Buffer {
  const message = Buffer.allocUnsafe(HEAD_BYTES + path.length + body.length);
  message.write(path, HEAD_BYTES, 'latin1');
  message.set(body, HEAD_BYTES + path.length);
  return addHead(message, id, path.length);
}

export function decodeCall({ field, body }: Message): { readonly path: string; readonly body: Buffer } {
  return { path: body.toString('latin1', 0, field), body: body.subarray(field) };
}

export function encodeReply(id: number, status: number, json: string): Buffer {
  const message = Buffer.allocUnsafe(HEAD_BYTES + Buffer.byteLength(json));
  message.write(json, HEAD_BYTES);
  return addHead(message, id, status);
}

function addHead(message: Buffer, id: number, field: number): Buffer {
  message.writeUInt32BE(message.length, 0);
  message.writeUInt32BE(id, 8);
  message.writeUInt16BE(field, 12);
  message.writeUInt32BE(crc32c(message.subarray(8)), 4);
  return message;
}

/** Splits the bytes of a stream into messages. */
export class MessageReader {
  #chunks: Buffer[] = [];
  #heldBytes = 0;
  #neededBytes = HEAD_BYTES;

  /** Returns the messages that this chunk completes. If it throws, the rest of the stream is unreadable. */
  push(chunk: Buffer): Message[] {
    this.#chunks.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return [];
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    const messages: Message[] = [];
    let at = 0;
    for (let length = neededAt(bytes, at); at + length <= bytes.length; length = neededAt(bytes, at)) {
      if (crc32c(bytes.subarray(at + 8, at + length)) !== bytes.readUInt32BE(at + 4))
        throw new Error('a message of the stream fails its checksum');
      const body = bytes.subarray(at + HEAD_BYTES, at + length);
      messages.push({ id: bytes.readUInt32BE(at + 8), field: bytes.readUInt16BE(at + 12), body });
      at += length;
    }
    this.#neededBytes = neededAt(bytes, at);
    this.#heldBytes = bytes.length - at;
    this.#chunks = at === bytes.length ? [] : [bytes.subarray(at)];
    return messages;
  }
}

/** The length of the message that starts at `at`, or the length of its head until that has arrived. */
function neededAt(bytes: Buffer, at: number): number {
  if (at + HEAD_BYTES > bytes.length) return HEAD_BYTES;
  const length = bytes.readUInt32BE(at);
  if (length < HEAD_BYTES || length > MESSAGE_BYTES_LIMIT)
    throw new Error(`a message of the stream has the invalid length ${length}`);
  return length;
}
