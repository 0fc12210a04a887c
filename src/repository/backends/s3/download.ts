import type { IncomingMessage } from 'node:http';
import type { OnReadOpts, Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { takeBuffer } from '../../../system/bufferPool.ts';
import { discardTransferred, freeBuffer } from '../../../system/garbage.ts';
import { type Attempt, SLICE_BYTES } from '../progress.ts';

/** A larger download is kept in chunks, so that its announced length cannot claim much memory. */
const PREALLOCATED_BYTES = 12 * 1024 * 1024;

const readBuffer = Buffer.allocUnsafeSlow(512 * 1024);
/** The sockets that read into that buffer. */
const sharing = new WeakSet<Socket>();
/** The sockets whose data `readResponse` copies as soon as it arrives. */
const downloading = new WeakSet<Socket>();

/**
 * Makes plain TCP sockets read into one large buffer. Node would otherwise allocate a buffer for every 64 KiB,
 * which triples the CPU time of a download. TLS sockets keep Node's own buffers.
 */
export const SHARED_READS: OnReadOpts = {
  buffer: readBuffer,
  callback(this: Socket, length: number): boolean {
    sharing.add(this);
    const bytes = readBuffer.subarray(0, length);
    const isConsumedNow = downloading.has(this) && this.readableFlowing === true && this.readableLength === 0;
    this.push(isConsumedNow ? bytes : Buffer.from(bytes));
    // The HTTP client pauses the socket itself if a response is not being read.
    return true;
  },
};

/** Reads a response to its end. Every chunk restarts the timeout, so only a stalled transfer fails. */
export async function readResponse(body: IncomingMessage, { progress }: Attempt): Promise<Buffer[]> {
  body.on('data', () => progress());
  const length = Number(body.headers['content-length']);
  if (length > SLICE_BYTES && length <= PREALLOCATED_BYTES) return await readIntoOne(body, length);
  const chunks: Buffer[] = [];
  await finished(body.on('data', (chunk: Buffer) => chunks.push(chunk)));
  return chunks;
}

/** Copies the chunks as they arrive, so that they can be freed cheaply. */
async function readIntoOne(body: IncomingMessage, length: number): Promise<Buffer[]> {
  const { socket } = body;
  // The response to a HEAD request announces a length, but has no body.
  let whole: Buffer | undefined;
  let end = 0;
  // Node's parser fails if the body ends early, and passes on nothing beyond the announced length.
  body.on('data', (chunk: Buffer) => {
    whole ??= takeBuffer(length);
    end += chunk.copy(whole, end);
    if (sharing.has(socket) && isParsersCopy(chunk)) freeBuffer(chunk.buffer);
    // Any other socket has allocated a buffer too.
    else discardTransferred(2 * chunk.length);
  });
  downloading.add(socket);
  await finished(body).finally(() => downloading.delete(socket));
  return whole === undefined ? [] : [whole.subarray(0, end)];
}

/** Node's HTTP parser copies each chunk of a body, but does not promise to. */
function isParsersCopy(chunk: Buffer): chunk is Buffer<ArrayBuffer> {
  return chunk.buffer !== readBuffer.buffer && chunk.buffer.byteLength === chunk.length;
}
