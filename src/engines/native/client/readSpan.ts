import type { DataObject, Span } from '../../../core/archive.ts';
import { smallest, sumBy } from '../../../core/compare.ts';
import type { Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import type { Reply } from '../../../log/askAll.ts';
import type { Loglet } from '../../../log/loglets/loglet.ts';
import { CHUNK_BYTES, type LogletRead } from '../../../log/loglets/readCopy.ts';
import { DataObjectBuilder, type DecodedObject } from '../../../repository/native/data/dataObject.ts';
import { TASK_BYTES, weighEntry } from '../../../system/budget.ts';
import type { Clock } from '../../../system/ports.ts';

/** A span whose first entry no server returns. */
export interface Unread extends Span {
  readonly replies: readonly Reply<unknown>[];
}

/** The number of concurrent reads doubles up to this limit, so that a distant server is kept busy. */
const MOST_READS_AHEAD = 10;
/** After a slower read, it is halved. More reads would only delay the other requests on a slow link. */
const QUICK_READ_MS = 1_000;
/** A read aims at a little less than one response holds, because the next entries may be larger. */
const TARGET_BYTES = (7 / 8) * CHUNK_BYTES;

interface PendingRead extends Span {
  readonly result: Promise<LogletRead & { readonly tookMs: number }>;
}

/**
 * Yields the entries of a span that the caller knows to be determined, in chunks, and prefetches the next
 * chunks. It stops at the first entry that cannot be read, and returns the rest of the span as unread.
 */
export async function* readSpan(
  loglet: Pick<Loglet, 'read'>,
  span: Span,
  clock: Pick<Clock, 'now'>,
): AsyncGenerator<readonly Entry[], Unread | undefined> {
  const start = (from: Position, to: Position): PendingRead => startRead(loglet, { from, to }, clock);
  // The reads cover consecutive ranges. The first has no estimate of the entries' size, and asks for all.
  const pending = span.from < span.to ? [start(span.from, span.to)] : [];
  let ahead = 0;
  for (let read = pending.shift(); read !== undefined; read = pending.shift()) {
    const found = await read.result;
    if (found.read === 'none') return { from: read.from, to: span.to, replies: found.replies };
    const next = read.from + BigInt(found.entries.length);
    if (next < read.to && pending.length > 0) pending.unshift(start(next, read.to));
    const count = estimateChunkLength(found.entries);
    // The caller may wait for the budget once it has seen the first chunk, so nothing is read ahead until then.
    const isFirst = ahead === 0;
    if (isFirst) yield found.entries;
    const most = Math.min(MOST_READS_AHEAD, Math.floor(TASK_BYTES / sumBy(found.entries, weighEntry)));
    ahead = Math.max(1, Math.min(found.tookMs < QUICK_READ_MS ? ahead * 2 : ahead / 2, most));
    for (let from = pending.at(-1)?.to ?? next; from < span.to && pending.length < ahead; from += count)
      pending.push(start(from, smallest(from + count, span.to)));
    if (!isFirst) yield found.entries;
  }
  return undefined;
}

/** Collects the entries of `readSpan` in the compact form of an object of about `sizeBytes`. */
export async function collectEntries(
  chunks: AsyncIterable<readonly Entry[]>,
  { sizeBytes, ...head }: LogletLocation & Pick<DataObject, 'from' | 'sizeBytes'>,
): Promise<DecodedObject> {
  const builder = new DataObjectBuilder(head, sizeBytes);
  for await (const entries of chunks) for (const entry of entries) builder.add(entry);
  return builder.finishDecoded();
}

function startRead(loglet: Pick<Loglet, 'read'>, { from, to }: Span, clock: Pick<Clock, 'now'>): PendingRead {
  const began = clock.now();
  const result = loglet
    .read({ from, to, determined: true })
    .then((found) => ({ ...found, tookMs: clock.now() - began }));
  // The error is thrown where the read is awaited. Until then it must not count as an unhandled rejection.
  result.catch(() => {});
  return { from, to, result };
}

/** Estimates how many entries like these fit in one response. */
function estimateChunkLength(entries: readonly Entry[]): bigint {
  const bytes = sumBy(entries, ({ payload }) => payload.length);
  const count = Math.floor((TARGET_BYTES * entries.length) / Math.max(1, bytes));
  return BigInt(Math.max(1, Math.min(count, LIMITS.batchEntries)));
}
