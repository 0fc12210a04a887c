import { constants } from 'node:buffer';
import { closeSync, createReadStream, fstatSync, openSync, readSync } from 'node:fs';
import { type FileHandle, open, stat } from 'node:fs/promises';
import { TextDecoder } from 'node:util';
import { JsonGauge } from '../core/codec/json.ts';
import { INPUT_LIMITS, OverLimit, tooLarge } from '../core/limits.ts';
import { MIB } from '../core/quantities.ts';
import { MEMORY_BYTES, processBudget } from './budget.ts';

/**
 * The only reader of whole files and of whole replies. A mistyped path may name a database or a device, and a
 * wrong address may answer without end, so each function stops at a limit and throws `OverLimit`.
 */

/** How a stream takes part in the budget. */
export interface Pacing {
  /** Restarts the timeout that ends the stream if it stalls. */
  readonly progress?: () => void;
  /** Called when the stream has to wait for memory. */
  readonly onPause?: () => void;
  /** The caller has reserved memory for a stream of any size, so it is never paused. */
  readonly isReserved?: boolean;
}

interface Bounds extends Pacing {
  /** It may depend on the headers of a reply, which are known by its first chunk. */
  readonly limit: number | (() => number);
  readonly subject: string;
  /** The size that the stream declares, or 0. */
  readonly declaredBytes?: () => number;
  /** Up to this size, the caller's task has counted the stream in the budget. */
  readonly countedBytes?: () => number;
}

/**
 * Collects a stream, and ends it at the limit. While the budget has no room, back-pressure pauses the stream. A
 * stream without `progress` is not counted, because it could stall and keep its memory forever.
 */
export async function collectChunks(
  chunks: AsyncIterable<unknown>,
  { limit, subject, progress, onPause, isReserved, declaredBytes = () => 0, countedBytes = () => 0 }: Bounds,
): Promise<Buffer[]> {
  const read = processBudget.beginRead();
  const collected: Buffer[] = [];
  let bytes = 0;
  // A very large stream fills one buffer, because joining its chunks would take twice the memory.
  let whole: Buffer | undefined;
  let filled = 0;
  try {
    for await (const chunk of chunks as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      const size = Math.max(bytes, declaredBytes());
      const most = typeof limit === 'number' ? limit : limit();
      if (size > most) throw tooLarge(most, subject);
      const pause =
        progress && !isReserved && size > countedBytes() ? read.reserve(size, progress) : undefined;
      if (pause !== undefined) {
        onPause?.();
        await pause;
      }
      if (bytes === chunk.length && size > MEMORY_BYTES.wholeReads) whole = Buffer.allocUnsafeSlow(size);
      if (whole !== undefined && bytes <= whole.length) filled += chunk.copy(whole, filled);
      else collected.push(chunk);
      progress?.();
    }
    return whole === undefined ? collected : [whole.subarray(0, filled), ...collected];
  } finally {
    read.end();
  }
}

export async function readReplyText(body: AsyncIterable<unknown>): Promise<string> {
  const chunks = await collectChunks(body, { limit: INPUT_LIMITS.replyBytes, subject: 'The reply' });
  return Buffer.concat(chunks).toString();
}

/** Reads a reply of Kubernetes or Google Cloud Storage in place of its SDK, which would accept any size. */
export async function readServiceReply(body: AsyncIterable<unknown>): Promise<Buffer> {
  const bounds = { limit: INPUT_LIMITS.serviceReplyBytes, subject: 'The reply' };
  return Buffer.concat(await collectChunks(body, bounds));
}

/** Reads a reply of a service that issues cloud credentials in place of its SDK. */
export async function readCredentialReply(body: AsyncIterable<unknown>): Promise<Buffer> {
  const bounds = { limit: INPUT_LIMITS.credentialReplyBytes, subject: 'The reply' };
  return Buffer.concat(await collectChunks(body, bounds));
}

/** Reads a reply of S3 or Azure, and refuses it if the SDK's parser would build too many nodes. */
export async function readXmlReply(body: AsyncIterable<unknown>, pacing: Pacing): Promise<Buffer> {
  const { xmlReplyBytes: limit, xmlNodes } = INPUT_LIMITS;
  const bytes = Buffer.concat(await collectChunks(body, { ...pacing, limit, subject: 'The reply' }));
  if (countXmlNodes(bytes) <= xmlNodes) return bytes;
  throw new OverLimit(
    `The reply has more than ${xmlNodes.toLocaleString('en-US')} XML elements and attributes.`,
  );
}

const [TAG_START, TAG_END, SLASH, EQUALS] = Buffer.from('<>/=');

function countXmlNodes(xml: Buffer): number {
  let count = 0;
  let isInTag = false;
  for (let at = 0; at < xml.length; at += 1) {
    const byte = xml[at];
    if (byte === TAG_START || byte === TAG_END) isInTag = byte === TAG_START;
    if (byte === TAG_START ? xml[at + 1] !== SLASH : isInTag && byte === EQUALS) count += 1;
  }
  return count;
}

/** A pipe, a device and a file in /proc have no size, and are read in chunks until they end. */
const CHUNK_BYTES = 64 * 1024;
/** One read takes less than 2 GiB. */
const MOST_READ_BYTES = 1024 * MIB;

export async function readBytes(path: string, limit: number = INPUT_LIMITS.textBytes): Promise<Buffer> {
  const file = await open(path);
  const read = processBudget.beginRead();
  try {
    const { size } = await file.stat();
    if (size > limit) throw tooLarge(limit, path);
    if (size === 0) {
      const bounds = { limit: Math.min(limit, INPUT_LIMITS.pipeBytes), subject: path };
      return Buffer.concat(await collectChunks(readToEnd(file), bounds));
    }
    await read.reserve(size);
    const bytes = Buffer.allocUnsafeSlow(size);
    let length = 0;
    while (length < size) {
      const { bytesRead } = await file.read(bytes, length, Math.min(size - length, MOST_READ_BYTES));
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    return bytes.subarray(0, length);
  } finally {
    await file.close().finally(read.end);
  }
}

async function* readToEnd(file: FileHandle): AsyncIterable<Buffer> {
  const chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  for (;;) {
    const { bytesRead } = await file.read(chunk, 0, CHUNK_BYTES);
    if (bytesRead === 0) return;
    yield Buffer.from(chunk.subarray(0, bytesRead));
  }
}

export function readBytesSync(path: string, limit: number = INPUT_LIMITS.textBytes, subject = path): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const { size } = fstatSync(descriptor);
    const chunks: Buffer[] = [];
    for (let total = 0; Math.max(size, total) <= limit; ) {
      const chunk = Buffer.allocUnsafe(Math.max(size - total, CHUNK_BYTES));
      const length = readSync(descriptor, chunk);
      if (length === 0) return Buffer.concat(chunks);
      chunks.push(chunk.subarray(0, length));
      total += length;
    }
    throw tooLarge(limit, subject);
  } finally {
    closeSync(descriptor);
  }
}

/** Reads a file as people save it: as UTF-8 or UTF-16, and without its byte order mark. */
export async function readText(path: string, limit: number = INPUT_LIMITS.textBytes): Promise<string> {
  return decodeText(await readBytes(path, limit), path);
}

export function readTextSync(path: string): string {
  return decodeText(readBytesSync(path), path);
}

/** Reads a token, password, certificate or key. The caller's error should name the file. */
export function readSecretFile(path: string): string {
  return decodeText(readBytesSync(path, INPUT_LIMITS.secretBytes, 'It'), path);
}

/** A smaller file can be held twice, as bytes and as text, before its parser refuses it. */
const LARGE_BYTES = 64 * MIB;

/** Like `readText`, but checks a large file against the limits of JSON before it takes any memory. */
export async function readJsonText(path: string): Promise<string> {
  const { size } = await stat(path);
  if (size > LARGE_BYTES && size <= INPUT_LIMITS.textBytes) {
    await gaugeFile(path).catch((error: unknown) => {
      throw error instanceof OverLimit ? new OverLimit(`Cannot read ${path}. ${error.message}`) : error;
    });
  }
  return await readText(path);
}

async function gaugeFile(path: string): Promise<void> {
  const gauge = new JsonGauge();
  let decoder: TextDecoder | undefined;
  for await (const chunk of createReadStream(path, { highWaterMark: MIB })) {
    decoder ??= new TextDecoder(findEncoding(chunk));
    gauge.add(decoder.decode(chunk, { stream: true }));
  }
}

/** Windows PowerShell writes UTF-16 with a byte order mark. Neither mark is valid UTF-8. */
function findEncoding(bytes: Buffer): 'utf-8' | 'utf-16le' | 'utf-16be' {
  const mark = bytes.length % 2 === 0 ? bytes.toString('hex', 0, 2) : '';
  if (mark === 'fffe') return 'utf-16le';
  return mark === 'feff' ? 'utf-16be' : 'utf-8';
}

function decodeText(bytes: Buffer, path: string): string {
  // The longest string is a few characters short of the largest limit.
  if (bytes.length > constants.MAX_STRING_LENGTH) throw tooLarge(INPUT_LIMITS.textBytes, path);
  return new TextDecoder(findEncoding(bytes)).decode(bytes);
}

/** Says what stdin is, unless it can be read like a file. Node presents a directory or a disk as an empty stream. */
export function describeUnusualStdin(stdin: {
  readonly isTTY?: boolean;
  readonly fd?: number;
}): string | undefined {
  if (stdin.isTTY === true) return 'a terminal';
  const stats = stdin.fd === undefined ? undefined : fstatSync(stdin.fd);
  if (stats?.isDirectory()) return 'a directory';
  return stats?.isBlockDevice() ? 'a disk' : undefined;
}
