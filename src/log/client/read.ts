import type { Span } from '../../core/archive.ts';
import { within } from '../../core/archive.ts';
import { canonicalJson } from '../../core/canonical.ts';
import { largest, least, omitUndefined } from '../../core/compare.ts';
import { ERROR_CATALOGUE } from '../../core/errorCatalogue.ts';
import { DrError, refusal } from '../../core/errors.ts';
import { MAX_POSITION, type Position } from '../../core/ids.ts';
import {
  type Chain,
  type Entry,
  endOfSegment,
  findSegment,
  type Segment,
  segmentAt,
} from '../../core/native/chain.ts';
import { compareMoments } from '../../core/native/generation.ts';
import { describeRestoreAs } from '../../core/native/restorePoint.ts';
import { describeReplies, type Reply } from '../askAll.ts';
import { openLoglet, storesOf } from '../loglets/kinds.ts';
import type { LogletRead } from '../loglets/readCopy.ts';
import type { Copy } from '../loglets/stores.ts';
import { hiddenSuccessor, type Unread, unreadFrom, unreadText } from './checkTail.ts';
import type { LogContext } from './context.ts';
import { commitBound, endIsFinal, findRecordedSuccessor } from './finality.ts';

export interface ReadOptions {
  /** Inclusive. Defaults to the start of the log. */
  readonly from?: Position;
  /** Exclusive. By default, the read continues as far as positions are determined. */
  readonly to?: Position;
  readonly tracker?: ReadTracker;
}

/** Keeps a read within one history of the log. */
export interface ReadTracker {
  /** Returns this chain or a newer one. Throws unless it still contains the entries that were read so far. */
  verify(chain: Chain): Promise<Chain>;
  /** Called before the entries in `span` are yielded. */
  advance(chain: Chain, segment: Segment, span: Span): void;
}

/**
 * Yields entries in order, and prefetches the next chunk while it yields the current one.
 *
 * It yields only determined positions: those below a final end, those that a store knows to be committed, and
 * those that this client has seen on a commit quorum. It stops before `to` if no further position is
 * determined.
 */
export async function* read(ctx: LogContext, options: ReadOptions): AsyncGenerator<Entry> {
  for await (const entries of readChunks(ctx, options)) for (const entry of entries) yield entry;
}

/** Every generator costs a few promises for each value, so only the outermost one yields single entries. */
type Chunks<Result> = AsyncGenerator<readonly Entry[], Result>;

/** Like `read`, but yields chunks. */
export async function* readChunks(ctx: LogContext, options: ReadOptions): Chunks<void> {
  const { tracker } = options;
  const verified = (chain: Promise<Chain>) => (tracker ? chain.then((one) => tracker.verify(one)) : chain);
  let chain = await verified(ctx.view.usable());
  let next = options.from ?? chain.trimPoint;
  // Until the read has a fixed start, it skips ahead if another client has trimmed the log since the chain
  // was read.
  let isBegun = options.from !== undefined;
  let isFresh = false;
  let ahead: Promise<ReadStep> | undefined;
  const prefetch = new SegmentPrefetch(ctx, options.to);
  while (options.to === undefined || next < options.to) {
    const segment = segmentAt(chain, next);
    const prefetched = next < chain.trimPoint ? undefined : await prefetch.take(segment, next);
    const served = prefetched ?? (await (ahead ?? readNext(ctx, chain, segment, { ...options, next })));
    ahead = undefined;
    if (typeof served === 'bigint') {
      if (isBegun) throw trimmed(chain, next, served);
      next = served;
      chain = await verified(ctx.view.usable());
      continue;
    }
    const from = next;
    // A restore may have filled this gap. The cursor must then count the entries, in case they are lost again.
    if (
      tracker &&
      segment?.lost &&
      within({ from, to: from + BigInt(served.length) }, segment.lost).length > 0
    ) {
      const newer = await verified(ctx.view.refreshed());
      if (compareMoments(newer, chain) > 0) {
        chain = newer;
        continue;
      }
    }
    next += BigInt(served.length);
    const isInside = next < (least(segment && endOfSegment(segment), options.to) ?? MAX_POSITION);
    if (segment !== undefined && served.length > 0 && isInside) {
      ahead = readSegment(ctx, chain, segment, { ...options, next });
      // The error is thrown when `ahead` is awaited. It does not matter to a reader that stops before then.
      ahead.catch(() => {});
    }
    if (segment !== undefined && served.length > 0) {
      tracker?.advance(chain, segment, { from, to: next });
      yield served;
    }
    // Wait until the caller has consumed a whole segment, so that a short read costs no extra requests.
    if (segment !== undefined && next === endOfSegment(segment)) prefetch.start(chain, segment);
    if (served.length > 0) [isBegun, isFresh] = [true, false];
    else if (isFresh) return;
    else {
      // The log may have been trimmed, or may have continued in a loglet that this client does not know yet.
      chain = await verified(ctx.view.refreshed());
      isFresh = true;
    }
  }
}

/**
 * Like `readChunks`, but reads to the current end of the log. The return value describes any entries that may
 * follow but cannot be read now. Without it, a caller would mistake unreachable servers for the end of the
 * log.
 */
export async function* readToEnd(ctx: LogContext, options: ReadOptions): Chunks<Unread | undefined> {
  let { from, to } = options;
  // Entries that were appended since the last check do not make the log unreadable. Report only entries that
  // existed before that check and still cannot be read.
  for (let wasThere = false; ; wasThere = true) {
    const before = from;
    for await (const entries of readChunks(ctx, { ...options, ...omitUndefined({ from, to }) })) {
      yield entries;
      from = (entries.at(-1)?.position ?? 0n) + 1n;
    }
    const next = from ?? (await ctx.view.usable()).trimPoint;
    if (to !== undefined && next >= to) return undefined;
    const unread = await unreadFrom(ctx, next);
    if (unread === undefined || (wasThere && from === before)) return unread;
    to = least(to, unread.to);
  }
}

/**
 * Like `readToEnd`, but throws `E_UNREACHABLE` if unreachable servers may hold more
 * entries. Any entries that remain on the other servers were never acknowledged.
 */
export async function* readWhole(ctx: LogContext, options: ReadOptions): Chunks<void> {
  const unread = yield* readToEnd(ctx, options);
  if (unread === undefined) return;
  if (unread.servers.length === 0) return await assertNotRestored(ctx, unread.from);
  throw refusal('E_UNREACHABLE', {
    message: unreadText(ctx.logId, unread),
    context: { logId: ctx.logId, position: String(unread.from), servers: unread.servers },
  });
}

/** The entries of a restored loglet were all acknowledged, but are determined only once the log has continued. */
async function assertNotRestored(ctx: LogContext, position: Position): Promise<void> {
  const segment = segmentAt(await ctx.view.usable(), position);
  const { copies = [] } = segment ? await storesOf(segment, ctx.logServers).states() : {};
  if (!copies.some(({ state }) => position < (state.descriptor.restored?.end ?? 0n))) return;
  throw refusal('E_RESTORING', {
    message: `The restore of log ${ctx.logId} has not finished, so its entries cannot be read yet.`,
    context: { logId: ctx.logId, position: String(position) },
  });
}

/**
 * The result of one read: consecutive entries, or an empty list if no further position is determined. If the
 * requested position was trimmed, the result is the position at which the log now starts.
 */
type ReadStep = readonly Entry[] | Position;

async function readNext(
  ctx: LogContext,
  chain: Chain,
  segment: Segment | undefined,
  range: { readonly next: Position; readonly to?: Position },
): Promise<ReadStep> {
  if (range.next < chain.trimPoint) return chain.trimPoint;
  if (segment !== undefined) return await readSegment(ctx, chain, segment, range);
  assertNotBelow(chain, range.next);
  return [];
}

/** A restore or a repair moves a segment's entries, so a failed read is repeated if the segment has changed. */
async function readSegment(
  ctx: LogContext,
  chain: Chain,
  segment: Segment,
  range: { readonly next: Position; readonly to?: Position },
): Promise<ReadStep> {
  try {
    return await readCopies(ctx, chain, segment, range);
  } catch (error) {
    if (!(error instanceof DrError) || segment.end === undefined) throw error;
    // A read of an ordinary segment has refreshed the chain before it failed.
    const newer = await (segment.archive === undefined ? ctx.view.usable() : ctx.view.refreshed());
    // Unlike a store, the repository cannot say that an entry is gone because it was trimmed.
    if (range.next < newer.trimPoint) return newer.trimPoint;
    const moved = findSegment(newer, segment.logletId);
    if (moved?.end !== segment.end || canonicalJson(moved) === canonicalJson(segment)) throw error;
    return await readCopies(ctx, newer, moved, range);
  }
}

async function readCopies(
  ctx: LogContext,
  chain: Chain,
  segment: Segment,
  range: { readonly next: Position; readonly to?: Position },
): Promise<ReadStep> {
  const { logServers, archive, logId } = ctx;
  const loglet = openLoglet(segment, logServers, archive && { archive, logId });
  const from = range.next;
  const end = least(endOfSegment(segment), range.to) ?? MAX_POSITION;
  // In the common case, a store knows that the entries are committed and serves them in a single request.
  const served = await loglet.read({ from, to: end, determined: false });
  if (served.read === 'entries') return served.entries;
  const to = await determinedEnd(ctx, chain, segment, end);
  if (from >= to) return [];
  const found = await loglet.read({ from, to, determined: true });
  if (found.read === 'entries') return found.entries;
  const newer = await ctx.view.refreshed();
  const begins = trimPointOf(newer, found.replies);
  if (from < begins) return begins;
  throw unreadable(newer, segment, from, found);
}

/**
 * Returns the highest trim point that the chain or a store reports. Without the MetaStore, the chain may
 * predate a trim. The stores can be trusted, because they delete nothing before the trim is in the register.
 */
function trimPointOf({ trimPoint }: Chain, replies: readonly Reply<unknown>[]): Position {
  return replies
    .flatMap((reply) =>
      reply.kind === 'no' && reply.refusal.code === 'trimmed' ? [reply.refusal.firstHeld] : [],
    )
    .reduce(largest, trimPoint);
}

/**
 * Returns the position below which any copy may be read: the final end, or the bound that this client sees on
 * a commit quorum.
 */
async function determinedEnd(
  ctx: LogContext,
  chain: Chain,
  segment: Segment,
  end: Position,
): Promise<Position> {
  if (await endIsFinal(ctx, chain, segment)) return end;
  const { copies } = await storesOf(segment, ctx.logServers).states();
  if (endOfSegment(segment) === undefined) await assertNotOutdated(ctx, chain, copies);
  const bound = commitBound(segment, copies);
  return bound < end ? bound : end;
}

/**
 * Throws if the register lacks a successor that the copies of the last loglet name. The reader would otherwise take
 * the end of that loglet for the end of the log.
 */
async function assertNotOutdated(ctx: LogContext, chain: Chain, copies: readonly Copy[]): Promise<void> {
  const successor = findRecordedSuccessor(chain, copies);
  if (successor === undefined) return;
  const register = await ctx.view.observe();
  if (register.kind === 'read' && register.chain.version < successor.chainVersion)
    throw hiddenSuccessor(register.chain, successor.logletId);
}

/**
 * Throws if the position precedes the first segment. The head of the chain may have been lost together with
 * its trim point, and such a position must not be mistaken for the end of the log.
 */
function assertNotBelow({ logId, segments }: Chain, position: Position): void {
  const [first] = segments;
  if (first === undefined || position >= first.start) return;
  throw refusal('E_POSITIONS_LOST', {
    message:
      `Position ${position} of log ${logId} is before its first segment, which starts at ${first.start}. ` +
      'The entry was trimmed or lost.',
    hint: `Start reading at ${first.start}.`,
    context: { position: String(position), first: String(first.start) },
  });
}

function trimmed({ logId }: Chain, position: Position, trimPoint: Position): DrError {
  return new DrError('E_TRIMMED', {
    message: `Position ${position} of log ${logId} is below its trim point, ${trimPoint}.`,
    hint: `Start reading at the trim point. ${describeRestoreAs(logId)}`,
    context: { position: String(position), trimPoint: String(trimPoint) },
  });
}

function unreadable(
  chain: Chain,
  segment: Segment,
  position: Position,
  found: Extract<LogletRead, { read: 'none' }>,
): DrError {
  const accepted = segment.lost?.find(({ from, to }) => position >= from && position < to);
  if (accepted !== undefined)
    return refusal('E_POSITIONS_LOST', {
      message:
        `Positions ${accepted.from} to ${accepted.to} (exclusive) of log ${chain.logId} are lost, ` +
        'and an operator accepted the loss.',
      hint: `Continue reading at ${accepted.to}.`,
      context: { position: String(position), logletId: segment.logletId },
    });
  const code = found.damaged
    ? 'E_CORRUPT'
    : mayReturn(position, chain, segment, found)
      ? 'E_UNREACHABLE'
      : 'E_POSITIONS_LOST';
  return refusal(code, {
    message:
      `Position ${position} was committed in loglet ${segment.logletId}, but no server returned it: ` +
      `${describeReplies(found.replies)}.`,
    // Every copy was tried, so there is no intact one to repair from.
    ...(found.damaged && { hint: ERROR_CATALOGUE.E_POSITIONS_LOST.hint }),
    context: { position: String(position), logletId: segment.logletId },
  });
}

/**
 * Whether an unreachable server may still hold the entry. An unreachable copy is not lost unless its store
 * was retired or the loss was accepted.
 */
function mayReturn(
  position: Position,
  { retired }: Chain,
  { nodeset, copies = [], loss }: Segment,
  { replies }: Extract<LogletRead, { read: 'none' }>,
): boolean {
  const cutOff = loss === undefined || position < loss.from ? [] : loss.fencedOutside;
  const retained = [...nodeset.filter(({ serverId }) => !cutOff.includes(serverId)), ...copies];
  const mayReturn = new Set(
    retained.filter(({ storeId }) => !retired.includes(storeId)).map(({ serverId }) => serverId),
  );
  return replies.some((reply) => reply.kind === 'nothing' && mayReturn.has(reply.serverId));
}

/** Each prefetched segment holds at most one chunk in memory. */
const SEGMENTS_AHEAD = 8;

/**
 * Prefetches the first chunk of the next few segments, so that a long chain of short segments does not cost
 * one round trip after another. It requests only entries that a store knows to be committed. If that fails,
 * the reader takes its ordinary path, which also reports the reason.
 */
class SegmentPrefetch {
  readonly #servers: LogContext['logServers'];
  readonly #to: Position | undefined;
  /** Keyed by the segment object, so a refreshed chain never uses a result for a segment that has changed. */
  #reads = new Map<Segment, Promise<LogletRead | undefined>>();

  constructor({ logServers }: LogContext, to: Position | undefined) {
    this.#servers = logServers;
    this.#to = to;
  }

  /** Starts reading the segments that follow `current`. */
  start({ segments }: Chain, current: Segment): void {
    const from = current.index - (segments[0]?.index ?? 0) + 1;
    const reads = new Map<Segment, Promise<LogletRead | undefined>>();
    for (const segment of segments.slice(from, from + SEGMENTS_AHEAD)) {
      const end = endOfSegment(segment);
      const to = end === undefined ? undefined : least(end, this.#to);
      if (to === undefined || to <= segment.start || segment.archive !== undefined) continue;
      const read = () =>
        openLoglet(segment, this.#servers).read({ from: segment.start, to, determined: false });
      reads.set(segment, this.#reads.get(segment) ?? read().catch(() => undefined));
    }
    this.#reads = reads;
  }

  /** Returns the prefetched entries that start at `position`, if there are any. */
  async take(segment: Segment | undefined, position: Position): Promise<readonly Entry[] | undefined> {
    const found = segment?.start === position ? await this.#reads.get(segment) : undefined;
    return found?.read === 'entries' ? found.entries : undefined;
  }
}
