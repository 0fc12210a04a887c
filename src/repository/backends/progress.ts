import { Readable } from 'node:stream';
import { sumBy } from '../../core/compare.ts';
import { INPUT_LIMITS, OverLimit, tooLarge } from '../../core/limits.ts';
import { TASK_BYTES } from '../../system/budget.ts';
import { collectChunks, type Pacing } from '../../system/input.ts';
import type { SizeLimit } from './sizeLimit.ts';

/** One attempt at a request. It is aborted after `timeoutMs` without progress. */
export interface Attempt extends Pacing {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  /** Present if the request downloads an object. */
  readonly sizeLimit?: SizeLimit;
  /** Receives the length of a download, and the size of the whole object if the reply states it. */
  readonly onDownloaded?: (bytes: number, objectBytes: number | undefined) => void;
  /** Restarts the timeout. The next progress is due within `withinMs`, by default `timeoutMs`. */
  progress(withinMs?: number): void;
}

export class TimedOut extends Error {}

/** Rejects when the request has made no progress for `timeoutMs`, even if the SDK ignores the signal. */
export async function withTimeout<T>(
  timeoutMs: number,
  request: (attempt: Attempt) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  let timerMs = 0;
  let isOver = false;
  try {
    return await new Promise<T>((resolve, reject) => {
      const progress = (withinMs = timeoutMs): void => {
        // A download reports every chunk, and restarting a timer is cheaper than creating one.
        if (timer !== undefined && withinMs === timerMs && !isOver) return void timer.refresh();
        clearTimeout(timer);
        if (isOver) return;
        timerMs = withinMs;
        timer = setTimeout(() => {
          reject(new TimedOut(`no response within ${withinMs} ms`));
          controller.abort();
        }, withinMs);
      };
      progress();
      request({ signal: controller.signal, timeoutMs, progress }).then(resolve, reject);
    });
  } finally {
    isOver = true;
    clearTimeout(timer);
  }
}

export type ReplyHeaders = Readonly<Record<string, string | undefined>>;

/** Without a length or chunks, a body ends when its connection closes, so a broken connection looks like its end. */
export function isUnframed(headers: ReplyHeaders): boolean {
  return headers['content-length'] === undefined && !/chunked/i.test(headers['transfer-encoding'] ?? '');
}

/**
 * Reads a download to its end. Every chunk restarts the timeout, so only a stalled transfer fails. A download
 * whose declared length exceeds the limit ends at its first chunk.
 */
export async function readChunks(
  body: AsyncIterable<unknown>,
  { sizeLimit, onDownloaded, ...pacing }: Attempt,
  readHeaders: () => ReplyHeaders,
): Promise<Buffer[]> {
  const { storedBytes = INPUT_LIMITS.objectBytes, isStated, isDocument } = sizeLimit ?? {};
  const { replyBytes } = INPUT_LIMITS;
  const declaredBytes = (): number => Number(readHeaders()['content-length']) || 0;
  // A document without a declared length is in memory before it is refused, so it has the limit of a reply.
  const isReply = (): boolean => isDocument === true && declaredBytes() === 0 && storedBytes > replyBytes;
  const countedBytes = (): number => {
    if (isStated) return storedBytes;
    return isDocument ? 0 : Math.min(declaredBytes(), TASK_BYTES);
  };
  const limit = (): number => (isReply() ? replyBytes : storedBytes);
  const bounds = { ...pacing, limit, subject: 'The object', declaredBytes, countedBytes };
  const chunks = await collectChunks(body, bounds).catch((error: unknown) => {
    if (!(error instanceof OverLimit)) throw error;
    // Such a reply does not prove that the object is damaged.
    throw isReply() ? tooLarge(replyBytes, 'The reply') : (sizeLimit?.refuse() ?? error);
  });
  const received = sumBy(chunks, ({ length }) => length);
  onDownloaded?.(received, findObjectSize(readHeaders()));
  return chunks;
}

/** `Content-Length` does not count, because a gateway sets it to the length of whatever it passes on. */
function findObjectSize(headers: ReplyHeaders): number | undefined {
  const size =
    headers['x-goog-stored-content-length'] ?? /\/(\d+)$/.exec(headers['content-range'] ?? '')?.[1];
  return size === undefined ? undefined : Number(size);
}

/**
 * S3 and Azure state an object's size only in the reply to a range, so a whole object is requested as the range
 * from its first byte. They refuse that range with this status if the object is empty.
 */
export const EMPTY_OBJECT_STATUS = 416;

/** An upload of at most this size is sent in one piece. */
export const SLICE_BYTES: number = 128 * 1024;

/**
 * The operating system and proxies accept this much of an upload before the server has received any of it,
 * and give no sign of progress while they pass it on. They get one more timeout for each `BYTES_PER_TIMEOUT`
 * that they may hold.
 */
const BUFFERED_BYTES = 8 * 1024 * 1024;
const BYTES_PER_TIMEOUT = 2 * 1024 * 1024;

/**
 * Returns an upload as a stream that restarts the timeout whenever the connection has accepted another slice.
 */
export function streamUpload(pieces: readonly Buffer[], { progress, timeoutMs }: Attempt): Readable {
  function* slices(): Iterable<Buffer> {
    let sent = 0;
    for (const bytes of pieces)
      for (let from = 0; from < bytes.length; from += SLICE_BYTES) {
        const slice = bytes.subarray(from, from + SLICE_BYTES);
        sent += slice.length;
        progress(timeoutMs * (1 + Math.floor(Math.min(sent, BUFFERED_BYTES) / BYTES_PER_TIMEOUT)));
        yield slice;
      }
  }
  return Readable.from(slices(), { objectMode: false });
}
