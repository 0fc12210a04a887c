import { positionsIn, type Span, spanAt, union } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import { crc32c } from '../../../core/codec/common.ts';
import { largest, omitUndefined, smallest } from '../../../core/compare.ts';
import type { LogletId, Position, ServerId } from '../../../core/ids.ts';
import { askAll, describeReplies, valuesIn } from '../../../log/askAll.ts';
import type { LogServer } from '../../../log/logServer.ts';

/**
 * The number of positions that are compared at a time. One digest for each position of each copy is held in
 * memory.
 */
const WINDOW = 1_024n;
const LISTED = 1_000;

/** The range that a store reports holding. */
export interface CopySpan extends Span {
  readonly serverId: ServerId;
  /** Set if the copy holds only one stripe. */
  readonly stripe?: number | undefined;
}

export interface CopyComparison extends Readonly<Tally> {
  readonly copies: number;
  readonly positions: bigint;
}

interface Tally {
  entries: number;
  bytes: number;
  readonly damaged: Map<ServerId, Span[]>;
  readonly stopped: Map<ServerId, string>;
  /** Positions at which two intact copies hold different bytes. */
  readonly different: Span[];
  /** Positions that some copy should hold, but that no copy returns. */
  readonly nowhere: Span[];
}

/**
 * Compares all copies of one loglet, first by digests and then position by position where the digests differ.
 * All copies of a window are read concurrently. Memory use is bounded by the window plus one chunk for each
 * copy, whatever the size of the loglet.
 */
export async function compareCopies(
  servers: ReadonlyMap<ServerId, LogServer>,
  logletId: LogletId,
  copies: readonly CopySpan[],
): Promise<CopyComparison> {
  const tally: Tally = {
    entries: 0,
    bytes: 0,
    damaged: new Map(),
    stopped: new Map(),
    different: [],
    nowhere: [],
  };
  const heldBy = (some: readonly CopySpan[]): Span[] => union(some.map(({ from, to }) => ({ from, to })));
  // Copies of different stripes have no entry in common.
  for (const stripe of new Set(copies.map((copy) => copy.stripe))) {
    const alike = copies.filter((copy) => copy.stripe === stripe);
    for (const span of heldBy(alike)) await compareSpan({ servers, logletId, copies: alike, ...span }, tally);
  }
  const positions = positionsIn(heldBy(copies));
  const read = copies.filter((copy) => copy.from < copy.to && !tally.stopped.has(copy.serverId)).length;
  return {
    ...tally,
    different: union(tally.different),
    nowhere: union(tally.nowhere),
    copies: read,
    positions,
  };
}

interface Window extends Span {
  readonly servers: ReadonlyMap<ServerId, LogServer>;
  readonly logletId: LogletId;
  readonly copies: readonly CopySpan[];
}

/**
 * A range in which the copies differ is split into this many parts, so that a few requests locate one
 * difference.
 */
const PARTS = 8n;

/**
 * Compares digests of ranges, and narrows a differing range down to one window before it transfers entries. A
 * range that is equal on all copies costs a few hundred bytes, whatever its size.
 */
async function compareSpan(span: Window, tally: Tally): Promise<void> {
  let length = span.to - span.from;
  for (let from = span.from; from < span.to; ) {
    const to = smallest(from + length, span.to);
    const same = await sameTo({ ...span, from, to }, tally);
    if (same !== undefined) {
      from = same;
      length = smallest(length * PARTS, span.to - span.from);
    } else if (to - from > WINDOW) {
      length = largest((to - from) / PARTS, WINDOW);
    } else {
      await compareWindow({ ...span, from, to }, tally);
      from = to;
    }
  }
}

/**
 * Returns the position up to which all copies hold the same intact entries, or `undefined` if the digests do
 * not show that.
 */
async function sameTo(window: Window, tally: Tally): Promise<Position | undefined> {
  const { servers, logletId, copies, from, to } = window;
  const asked = copies.filter((copy) => copy.from < to && copy.to > from);
  const areWhole = asked.every(
    (copy) => copy.from <= from && copy.to >= to && !tally.stopped.has(copy.serverId),
  );
  if (!areWhole) return undefined;
  const ids = asked.map((copy) => copy.serverId);
  const replies = await askAll(servers, ids, (server) => server.digest({ logletId, from, to }));
  const digests = valuesIn(replies);
  const [first] = digests;
  const areSame = digests.every((one) => one.sha256 === first?.sha256 && one.to === first.to);
  if (first === undefined || first.to <= from || digests.length < asked.length || !areSame) return undefined;
  tally.entries += Number(first.to - from) * asked.length;
  tally.bytes += first.bytes * asked.length;
  return first.to;
}

async function compareWindow(window: Window, tally: Tally): Promise<void> {
  const { from, to } = window;
  const asked = window.copies.filter(
    (copy) => copy.from < to && copy.to > from && !tally.stopped.has(copy.serverId),
  );
  const reads = await Promise.all(
    asked.map(async (copy) => {
      const clipped = common(copy, { from, to });
      const read = await readWindow({ ...window, ...clipped }, copy);
      note(tally, copy.serverId, read);
      return { from: clipped.from, digests: read.digests };
    }),
  );
  for (let position = from; position < to; position += 1n) {
    const found = new Set(reads.map((read) => read.digests[Number(position - read.from)]));
    found.delete(undefined);
    if (found.size > 1) push(tally.different, position);
    if (found.size === 0) push(tally.nowhere, position);
  }
}

/** The intersection of two spans. */
export function common(a: Span, b: Span): Span {
  return { from: largest(a.from, b.from), to: smallest(a.to, b.to) };
}

function note(tally: Tally, serverId: ServerId, read: WindowRead): void {
  tally.entries += read.entries;
  tally.bytes += read.bytes;
  if (read.stopped !== undefined) tally.stopped.set(serverId, read.stopped);
  if (read.damaged.length === 0) return;
  const known = tally.damaged.get(serverId) ?? [];
  for (const position of read.damaged) push(known, position);
  tally.damaged.set(serverId, known);
}

/**
 * Adds a position, which must be above the earlier ones. The list is capped, so that a badly damaged disk
 * cannot exhaust memory.
 */
function push(list: Span[], position: Position): void {
  const last = list.at(-1);
  if (last?.to === position) list[list.length - 1] = { from: last.from, to: position + 1n };
  else if (list.length < LISTED) list.push(spanAt(position));
}

/** The size of one read, and so the memory that one copy uses. */
const CHUNK_BYTES = 1024 * 1024;

/** The result of reading a range from one copy. It keeps the digests of the payloads, not the payloads. */
interface WindowRead {
  /** The SHA-256 of the payload at `from + index`, or `undefined` if the copy did not return it. */
  readonly digests: readonly (string | undefined)[];
  readonly damaged: readonly Position[];
  readonly entries: number;
  readonly bytes: number;
  /** Why the read stopped early. Such a copy is not queried again. */
  readonly stopped?: string;
}

/**
 * Reads [from, to) of one copy in bounded memory, and skips damaged entries. The caller must know that the
 * entries are determined.
 */
async function readWindow({ servers, logletId, from, to }: Window, copy: CopySpan): Promise<WindowRead> {
  const digests: (string | undefined)[] = [];
  const damaged: Position[] = [];
  let [next, entries, bytes] = [from, 0, 0];
  const isDamaged = (): void => {
    damaged.push(next);
    digests.push(undefined);
    next += 1n;
  };
  const stop = (stopped: string): WindowRead => ({ digests, damaged, entries, bytes, stopped });
  const stripe = omitUndefined({ stripe: copy.stripe });
  while (next < to) {
    const request = { logletId, from: next, to, maxBytes: CHUNK_BYTES, uncommitted: true, ...stripe };
    const [reply] = await askAll(servers, [copy.serverId], (server) => server.read(request));
    if (reply?.kind === 'no' && reply.refusal.code === 'corrupt') isDamaged();
    else if (reply?.kind !== 'yes' || reply.value.entries.length === 0)
      return stop(reply ? describeReplies([reply]) || 'it returned no entries' : 'it was not asked');
    else {
      const before = next;
      for (const entry of reply.value.entries) {
        if (entry.position !== next || next >= to) break;
        if (crc32c(entry.payload) !== entry.crc) isDamaged();
        else {
          digests.push(sha256(entry.payload));
          next += 1n;
        }
        entries += 1;
        bytes += entry.payload.length;
      }
      if (next === before) return stop(`${copy.serverId} returned different positions than requested`);
    }
  }
  return { digests, damaged, entries, bytes };
}
