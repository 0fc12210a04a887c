import type { Span } from '../../../core/archive.ts';
import { DrError } from '../../../core/errors.ts';
import type { Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import { plural } from '../../../core/text.ts';
import type { AppendResult } from '../../../log/client/appendQueue.ts';
import type { VirtualLog } from '../../../log/client/virtualLog.ts';
import type { Clock } from '../../../system/ports.ts';
import { orInterrupted } from '../../../system/retry.ts';

export interface AppendedLines {
  readonly outcome: AppendResult['outcome'];
  readonly entries: number;
  readonly acknowledged: number;
  readonly ranges: readonly Span[];
}

const BATCH_ENTRIES = 8_000;
const BATCH_BYTES = 1024 * 1024;
const PAUSE_MS = 100;
const PAUSE = new Uint8Array();

/**
 * The lines that one chunk of the input completes. They are passed on together, because awaiting each one would
 * cost more than appending it. An empty group stands for a pause of the input, and ends a batch.
 */
export type LineGroups = AsyncIterable<readonly Uint8Array[]>;

/** Yields an empty chunk after each long wait for the input, so that the lines of a slow pipe are not held back. */
export async function* markPauses(
  chunks: AsyncIterable<Uint8Array>,
  clock: Clock,
): AsyncGenerator<Uint8Array> {
  const reading = chunks[Symbol.asyncIterator]();
  let waitedMs = 0;
  for (;;) {
    const [next, began, timer] = [reading.next(), clock.now(), new AbortController()];
    const paused = clock.sleep(Math.max(0, PAUSE_MS - waitedMs), timer.signal).then(
      () => PAUSE,
      () => undefined,
    );
    const isPaused = (await Promise.race([next, paused]).finally(() => timer.abort())) === PAUSE;
    waitedMs = isPaused ? 0 : waitedMs + clock.now() - began;
    if (isPaused) yield PAUSE;
    const { done, value } = await next;
    if (done === true) return;
    yield value;
  }
}

/** Appends one entry for each payload, in order. Stops at the first batch that is not fully acknowledged. */
export async function appendAll(log: VirtualLog, payloads: LineGroups): Promise<AppendedLines> {
  const ranges: { from: Position; to: Position }[] = [];
  let entries = 0;
  let acknowledged = 0;
  for await (const batch of batches(payloads)) {
    entries += batch.length;
    const result = await log.append(batch).catch((error: unknown): AppendResult => {
      if (acknowledged === 0 || !(error instanceof DrError) || error.code !== 'E_APPEND_FAILED') throw error;
      // A partial result keeps the failure from hiding the entries that were acknowledged before it.
      return { outcome: 'partial', positions: [], missing: batch.length };
    });
    const positions = result.positions.slice(0, countAcknowledged(result));
    acknowledged += positions.length;
    for (const position of positions) extend(ranges, position);
    if (result.outcome !== 'acknowledged') return { outcome: result.outcome, entries, acknowledged, ranges };
  }
  // With empty input no request has been sent yet. Read the chain, so that a missing log is an error and not
  // an empty success.
  if (entries === 0) await log.chain();
  return { outcome: 'acknowledged', entries, acknowledged, ranges };
}

/** How many of the positions in a result are certainly in the log. */
export function countAcknowledged(result: AppendResult): number {
  return result.outcome === 'unknown' ? result.acknowledged : result.positions.length;
}

function extend(ranges: { from: Position; to: Position }[], position: Position): void {
  const last = ranges.at(-1);
  if (last?.to === position) last.to = position + 1n;
  else ranges.push({ from: position, to: position + 1n });
}

/**
 * If a line is invalid, the lines before it are appended first, so that the user can fix it and resume from
 * that line.
 */
async function* batches(groups: LineGroups): AsyncGenerator<Uint8Array[]> {
  let batch: Uint8Array[] = [];
  let bytes = 0;
  let number = 0;
  const take = (): Uint8Array[] => {
    const taken = batch;
    [batch, bytes] = [[], 0];
    return taken;
  };
  try {
    for await (const payloads of groups) {
      if (payloads.length === 0 && batch.length > 0) yield take();
      for (const payload of payloads) {
        number += 1;
        if (payload.length > LIMITS.entryBytes) throw refused(describeOversized(number, payload));
        batch.push(payload);
        bytes += payload.length;
        if (batch.length >= BATCH_ENTRIES || bytes >= BATCH_BYTES) yield take();
      }
    }
  } catch (error) {
    if (batch.length > 0) yield batch;
    throw error;
  }
  if (batch.length > 0) yield batch;
}

export function describeOversized(line: number, payload: Uint8Array): string {
  return `Line ${line} has ${payload.length} bytes, but an entry may have at most ${LIMITS.entryBytes}.`;
}

const UTF8_MARK = Buffer.from('efbbbf', 'hex');
const UTF16_MARKS = ['fffe', 'feff'];

/**
 * Drops the mark that some editors put at the start of a UTF-8 file. Rejects UTF-16, because splitting it at
 * newline bytes would cut characters in half.
 */
export async function* withoutByteOrderMark(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of chunks) {
    if (head === undefined) {
      yield chunk;
      continue;
    }
    head = Buffer.concat([head, chunk]);
    // A pipe may deliver a mark in pieces. No mark contains a newline.
    if (head.length < UTF8_MARK.length && !head.includes(10)) continue;
    yield dropMark(head);
    head = undefined;
  }
  if (head !== undefined) yield dropMark(head);
}

function dropMark(head: Buffer): Buffer {
  if (UTF16_MARKS.includes(head.toString('hex', 0, 2)))
    throw new DrError('E_USAGE', {
      message: 'The input begins with the byte-order mark of UTF-16. Nothing was appended.',
      hint: 'Save the file as UTF-8, or convert it with `iconv -f UTF-16 -t UTF-8`.',
    });
  return UTF8_MARK.equals(head.subarray(0, UTF8_MARK.length)) ? head.subarray(UTF8_MARK.length) : head;
}

/**
 * Splits a stream into lines without their terminators. The last line needs no terminator. The bytes are not
 * decoded.
 */
export function splitLines(
  chunks: AsyncIterable<Uint8Array>,
  longest: number = LIMITS.entryBytes,
): AsyncGenerator<Uint8Array[]> {
  return scanLines(chunks, { longest, refuse: refused, isReused: false });
}

interface LineOptions {
  readonly longest: number;
  readonly refuse: (problem: string) => DrError;
  /** A line is valid only until the next group is read. Very long lines would otherwise pile up as garbage. */
  readonly isReused: boolean;
}

export async function* scanLines(
  chunks: AsyncIterable<Uint8Array>,
  { longest, refuse, isReused }: LineOptions,
): AsyncGenerator<Uint8Array[]> {
  // Only the pages that a line reaches take memory.
  let held = Buffer.allocUnsafeSlow(longest + 1);
  let length = 0;
  let number = 1;
  const hold = (piece: Uint8Array): void => {
    if (length + piece.length > held.length) held = Buffer.concat([held.subarray(0, length), piece]);
    else held.set(piece, length);
    length += piece.length;
  };
  const takeLine = (): Uint8Array =>
    isReused ? held.subarray(0, length) : Buffer.from(held.subarray(0, length));
  for await (const chunk of chunks) {
    const lines: Uint8Array[] = [];
    let start = 0;
    for (let end = chunk.indexOf(10); end >= 0; end = chunk.indexOf(10, start)) {
      if (length > 0) hold(chunk.subarray(start, end));
      const line = length === 0 ? chunk.slice(start, end) : takeLine();
      lines.push(line.at(-1) === 13 ? line.subarray(0, -1) : line);
      length = 0;
      start = end + 1;
    }
    number += lines.length;
    if (lines.length > 0 || chunk.length === 0) yield lines;
    // The extra byte may be the carriage return of a line that is exactly at the limit.
    if (length + chunk.length - start > longest + 1)
      throw refuse(`Line ${number} is longer than ${longest} bytes.`);
    hold(chunk.subarray(start));
  }
  if (length > 0) yield [takeLine()];
}

/**
 * Passes lines through until the signal aborts. Rerunning the command with the same input would append
 * duplicates, so an interruption stops between two lines and reports the line number.
 */
export async function* untilInterrupted(groups: LineGroups, signal: AbortSignal): LineGroups {
  let taken = 0;
  try {
    for await (const lines of groups) {
      signal.throwIfAborted();
      yield lines;
      taken += lines.length;
    }
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new DrError('E_INTERRUPTED', {
      message: `Interrupted after ${plural(taken, 'line')}. Those lines are in the log, and no later line is.`,
      hint: `To append the rest, run the command again with the input starting at line ${taken + 1}.`,
      context: { lines: taken },
    });
  }
}

/** Stops waiting for the next chunk when the signal aborts, because a pipe may never send one. */
export async function* abortable(
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const reading = chunks[Symbol.asyncIterator]();
  for (;;) {
    const next = await orInterrupted({ signal }, reading.next());
    if (next.done === true) return;
    yield next.value;
  }
}

function refused(why: string): DrError {
  return new DrError('E_USAGE', {
    message: `${why} All earlier lines were appended; this line and later ones were not.`,
    hint: 'Shorten or split that line, and run the command again with the input starting there.',
  });
}
