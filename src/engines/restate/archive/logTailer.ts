import { largest, omitUndefined, smallest } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError, NotOffered } from '../../../core/errors.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import type { ArchivedRecord, LogExtent } from '../../../core/restate/restore/history.ts';
import type { Loglet, Segment } from '../../../core/restate/values.ts';
import { hedge, waitAtMost } from '../../../system/hedge.ts';
import type { RestateContext } from '../context.ts';
import type { ClusterView } from './clusterWatch.ts';
import type { LargeRecordLane, Read, ReadLimits } from './largeRecordLane.ts';

/** The outcome of one attempt to read the next records of a log. */
export type LogStep =
  | {
      readonly kind: 'read';
      /** The committed records that follow the extent. There may be none. */
      readonly records: readonly ArchivedRecord[];
      /** The extent with these records. */
      readonly extent: LogExtent;
      /** The LSN after the last committed record. Absent if only a lower bound is known. */
      readonly tail?: bigint;
      /** Whether the size limit ended the read. */
      readonly hasMore: boolean;
      /** Why the log cannot be read to its tail now. */
      readonly obstacle?: string;
    }
  /** The next records were trimmed or lost, up to this LSN. */
  | { readonly kind: 'gap'; readonly resumesAt: bigint }
  /** The log no longer continues the extent. */
  | { readonly kind: 'diverged' };

/**
 * Consecutive records of a loglet. If there are none and waiting cannot help, `resumesAt` is the LSN at which
 * to continue.
 */
interface LogletRead extends Read {
  readonly resumesAt?: bigint;
  readonly failure?: string;
}

const HEDGE_MS = 400;
/** The replies to a backlog queue up on a slow link, and more requests would only lengthen that queue. */
const BACKLOG_HEDGE_MS = 2_000;
const SEQUENCER_MS = 1_500;
/** A log-server reserves memory for the whole range that is asked for. */
const MAX_RECORDS = 20_000n;

/** Reads the committed records of one log from its log-servers. It changes nothing in the cluster. */
export class LogTailer {
  readonly #context: Pick<RestateContext, 'cluster' | 'clock'>;
  readonly #logId: number;
  /** The node that delivered last. It is asked first. */
  #preferred: number | undefined;
  /** The revision of the view in which the last archived record was compared with the cluster's. */
  #comparedIn: number | undefined;
  /** The size of the last record that was read. */
  #previousBytes = 0;
  /** Whether the last read stopped at a record that seems to be large. */
  #mayBeLarge = false;
  #isBehind = false;

  constructor(context: Pick<RestateContext, 'cluster' | 'clock'>, logId: number) {
    this.#context = context;
    this.#logId = logId;
  }

  /** If `maxBytes` is 1, this reads one record, which the lane never defers to a later round. */
  async readOn(
    view: ClusterView,
    extent: LogExtent,
    maxBytes: number,
    lane?: LargeRecordLane,
  ): Promise<LogStep> {
    const segments = view.logs.get(this.#logId) ?? [];
    const [first] = segments;
    if (first !== undefined && first.base > extent.next) return { kind: 'gap', resumesAt: first.base };
    if (!hasSameSegment(segments, extent)) return { kind: 'diverged' };
    const { committed, isExact } = await this.#findTail(view, segments);
    if (isExact && committed < extent.next) return { kind: 'diverged' };
    const known = { kind: 'read', ...(isExact && { tail: committed }) } as const;
    const comparison = await this.#compareLast(view, segments, extent, lane);
    if (comparison === 'differs') return { kind: 'diverged' };
    if (comparison === 'unreadable')
      return { kind: 'read', records: [], extent, hasMore: false, obstacle: unreachable(extent.next - 1n) };
    const records: ArchivedRecord[] = [];
    let [reached, budget] = [extent, maxBytes];
    while (reached.next < committed && budget > 0) {
      const { loglet, end = committed } = locate(segments, reached.next);
      const range = { from: reached.next, to: smallest(end, committed) };
      const ask = (limits: ReadLimits) => this.#read(view, loglet, { ...range, ...limits });
      const next = { budget, previousBytes: this.#previousBytes, mayBeLarge: this.#mayBeLarge };
      const bounded = maxBytes === 1 ? lane?.inspect(ask, 0) : lane?.read(ask, next);
      const read = await (bounded ?? ask({ budget }));
      this.#mayBeLarge = read === undefined || read.isOversized === true;
      if (read === undefined) break;
      const newest = read.records.at(-1);
      if (newest === undefined) {
        if (read.resumesAt !== undefined && records.length === 0)
          return { kind: 'gap', resumesAt: read.resumesAt };
        const obstacle = read.failure ?? unreachable(reached.next);
        return { ...known, records, extent: reached, hasMore: read.resumesAt !== undefined, obstacle };
      }
      for (const { offset, createdAtNs: createdAt, keys, body } of read.records) {
        records.push({ lsn: loglet.base + offset - 1n, createdAt, keys, body });
        budget -= body.length + keys.length + RECORD_OVERHEAD;
      }
      const last = { createdAt: newest.createdAtNs, segmentIndex: loglet.index, segmentBase: loglet.base };
      reached = { ...extent, next: loglet.base + newest.offset, last };
      this.#previousBytes = newest.body.length;
      if (read.isFull) break;
    }
    this.#isBehind = reached.next < committed;
    const obstacle = isExact
      ? undefined
      : 'its tail is unknown, because it is sealed or its sequencer is unreachable';
    return {
      ...known,
      records,
      extent: reached,
      hasMore: this.#isBehind,
      ...(obstacle && { obstacle }),
    };
  }

  /**
   * Reads one record. It is `none` if the log ends before it, and `trimmed` if no node can supply it any
   * longer.
   */
  async readOne(
    view: ClusterView,
    lsn: bigint,
    lane?: LargeRecordLane,
  ): Promise<ArchivedRecord | 'none' | 'trimmed' | 'unreachable'> {
    const step = await this.readOn(view, { logId: this.#logId, from: lsn, next: lsn }, 1, lane);
    if (step.kind !== 'read') return step.kind === 'gap' ? 'trimmed' : 'none';
    return step.records[0] ?? (step.tail === lsn ? 'none' : 'unreachable');
  }

  /**
   * Finds an LSN below which every record is committed. The tail of a sealed loglet counts only once the
   * chain states it, because a seal that loses the race for the chain may have raised the tail on the
   * log-servers.
   */
  async #findTail(
    { reachable }: ClusterView,
    segments: readonly Segment[],
  ): Promise<{ readonly committed: bigint; readonly isExact: boolean }> {
    const { cluster, clock } = this.#context;
    const last = segments.at(-1);
    if (last === undefined || last.kind === 'sealed') return { committed: last?.base ?? 1n, isExact: true };
    const { base, logletId, sequencer, nodeset } = requireLoglet(last);
    const ask = <T>(call: () => Promise<T>): Promise<T | undefined> =>
      waitAtMost(clock, SEQUENCER_MS, ignorePortError(call, 'unavailable'));
    const address = reachable.get(sequencer.id);
    const state = address && (await ask(() => cluster.records.askSequencer(address, logletId)));
    const toLsn = (tail: bigint, isSealed: boolean): bigint => (isSealed ? base : base + tail - 1n);
    if (state) return { committed: toLsn(state.tail, state.sealed), isExact: !state.sealed };
    const holders = nodeset.flatMap((id) => reachable.get(id) ?? []);
    const answers = await Promise.all(holders.map((holder) => ask(() => cluster.copies(holder, [logletId]))));
    const copies = answers.flatMap((answer) => answer ?? []);
    const reported = copies.map(({ knownGlobalTail }) => knownGlobalTail).reduce(largest, 1n);
    const isSealed = copies.some(({ sealed }) => sealed);
    return { committed: toLsn(reported, isSealed), isExact: false };
  }

  /**
   * Two restores of the same backup have the same segments but different records, so the chain alone cannot
   * tell them apart.
   */
  async #compareLast(
    view: ClusterView,
    segments: readonly Segment[],
    { next, last }: LogExtent,
    lane: LargeRecordLane | undefined,
  ): Promise<'same' | 'differs' | 'unreadable'> {
    if (this.#comparedIn === view.revision || last?.createdAt === undefined) return 'same';
    if (next - 1n < (segments[0]?.base ?? next)) return 'same';
    const { loglet, end } = locate(segments, next - 1n);
    const ask = (limits: ReadLimits) => this.#read(view, loglet, { from: next - 1n, to: next, ...limits });
    const { records, resumesAt } = await (lane?.inspect(ask, this.#previousBytes) ?? ask({ budget: 1 }));
    const [record] = records;
    if (record !== undefined && record.createdAtNs !== last.createdAt) return 'differs';
    // If the segment has ended here, its unreachable nodes must not block the next segment.
    if (record === undefined && resumesAt === undefined && end !== next) return 'unreadable';
    this.#comparedIn = view.revision;
    this.#previousBytes = record?.body.length ?? 0;
    return 'same';
  }

  /**
   * Reads from the LSN `from` on. Each record is only on a write quorum, so the copies of several nodes may
   * be needed.
   */
  async #read(
    view: ClusterView,
    loglet: Loglet,
    wanted: { readonly from: bigint; readonly to: bigint } & ReadLimits,
  ): Promise<LogletRead> {
    const { reachable, nodes } = view;
    const { logletId, base, nodeset } = loglet;
    const from = wanted.from - base + 1n;
    const range = {
      logletId,
      from,
      to: wanted.isSingle ? from : smallest(wanted.to - base, from + MAX_RECORDS - 1n),
      maxBytes: wanted.budget,
      ...omitUndefined({ previousBytes: wanted.previousBytes, maxReplyBytes: wanted.maxReplyBytes }),
    };
    const found = new Map<bigint, StoredRecord>();
    const answered = new Set<number>();
    let next = from;
    let trimmedTo = 0n;
    let failure: Error | undefined;
    let isFull = false;
    let isOversized = false;
    const askNode = async (id: number, address: string): Promise<boolean> => {
      const batch = await attempt(() =>
        this.#context.cluster.records.read(address, { ...range, from: next }),
      );
      if (isPortError(batch)) {
        failure = batch;
        return false;
      }
      answered.add(id);
      isOversized ||= batch.isOversized === true;
      trimmedTo = largest(trimmedTo, batch.trimmedTo ?? 0n);
      for (const record of batch.records) found.set(record.offset, record);
      while (found.has(next)) next += 1n;
      // Another node is asked only if this one has a hole.
      isFull ||= batch.isFull === true && next >= batch.next;
      const isDone = isFull || next > range.to || (batch.records.length > 0 && next >= batch.next);
      if (isDone) this.#preferred = id;
      return isDone;
    };
    const order = nodeset.toSorted((a, b) => Number(b === this.#preferred) - Number(a === this.#preferred));
    const attempts = order.flatMap((id) => {
      const address = reachable.get(id);
      return address === undefined ? [] : [() => askNode(id, address)];
    });
    await hedge(
      this.#context.clock,
      wanted.hedgeMs ?? (this.#isBehind ? BACKLOG_HEDGE_MS : HEDGE_MS),
      attempts,
    );
    const records: StoredRecord[] = [];
    for (let record = found.get(from); record !== undefined; record = found.get(record.offset + 1n))
      records.push(record);
    if (records.length > 0 || (isFull && trimmedTo < from)) return { records, isFull, isOversized };
    if (trimmedTo >= from) return { records, resumesAt: smallest(base + trimmedTo, wanted.to) };
    if (failure instanceof NotOffered) throw failure;
    const mayReturn = (id: number): boolean =>
      nodes.nodes.some((node) => node.id === id && !['disabled', 'gone'].includes(node.storageState));
    if (nodeset.some((id) => !answered.has(id) && mayReturn(id)))
      return { records, ...(failure && { failure: failure.message }) };
    // The record is lost, and only a read of the whole range shows where the log resumes.
    if (wanted.isSingle) return await this.#read(view, loglet, { ...wanted, isSingle: false });
    return { records, resumesAt: base - 1n + [...found.keys()].reduce(smallest, range.to + 1n) };
  }
}

/** Roughly the memory that a decoded record needs besides its bytes. */
const RECORD_OVERHEAD = 100;

/** An extent that begins at `from` and holds no record yet. */
export function emptyExtent(logId: number, segments: readonly Segment[], from: bigint): LogExtent {
  const before = segments.findLast(({ base }) => base < from);
  const last = before && { segmentIndex: before.index, segmentBase: before.base };
  return { logId, from, next: from, ...(last && { last }) };
}

/**
 * Whether the last archived record is still in the segment from which it was read, or was trimmed together
 * with it.
 */
function hasSameSegment(segments: readonly Segment[], { next, last }: LogExtent): boolean {
  if (last === undefined) return true;
  const holder = segments.findLast(({ base }) => base < next);
  if (holder === undefined) return (segments[0]?.index ?? -1) > last.segmentIndex;
  return holder.kind !== 'sealed' && holder.index === last.segmentIndex && holder.base === last.segmentBase;
}

function locate(
  segments: readonly Segment[],
  lsn: bigint,
): { readonly loglet: Loglet; readonly end: bigint | undefined } {
  const index = segments.findLastIndex(({ base }) => base <= lsn);
  return { loglet: requireLoglet(segments[index]), end: segments[index + 1]?.base };
}

function requireLoglet(segment: Segment | undefined): Loglet {
  if (segment?.kind === 'replicated') return segment;
  throw new NotOffered({
    subject: 'archive the records',
    message:
      'only replicated logs can be archived, ' +
      `and this one has a segment of the kind "${segment?.kind === 'other' ? segment.name : segment?.kind}"`,
  });
}

function unreachable(lsn: bigint): string {
  return `no reachable node holds record ${lsn}`;
}
