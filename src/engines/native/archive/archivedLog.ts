import { type Span, spanAt, union, within, without } from '../../../core/archive.ts';
import { largest, least, smallest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { type LogId, type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import {
  type Chain,
  type Entry,
  endOfSegment,
  findSegment,
  lastSegment,
  type Segment,
} from '../../../core/native/chain.ts';
import { isHosted, LOGLET_TRAITS } from '../../../core/native/logletKinds.ts';
import { listed } from '../../../core/text.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import type { Servers } from '../../../log/loglets/stores.ts';
import type { Run } from '../../../repository/native/moments/format.ts';
import {
  type LogLayout,
  listNeededSpans,
  type MomentLog,
} from '../../../repository/native/moments/moment.ts';
import { encodeEntries } from '../../../repository/native/moments/runs.ts';
import { listHeldSpans, listStored, type StoredLoglet } from '../../../repository/native/moments/stored.ts';
import { backupData, type LogDataBackup } from '../backup/backupData.ts';
import type { DataBackup } from '../cluster.ts';
import { findLogGaps } from '../observe/gaps.ts';
import type { PlannedRead } from './prefetch.ts';
import type { Bounds } from './tailWatch.ts';

/** A read returns at least one entry, so concurrent reads can exceed the size of a round. This limits the excess. */
export const EXCESS_BYTES: number = LIMITS.entryBytes;

/** The entries of one round, which all logs add to. */
export interface Collected {
  readonly runs: Run[];
  bytesLeft: number;
}

/** Tracks how far one log is committed, and which of its entries the follower has archived. */
export class ArchivedLog {
  readonly logId: LogId;
  chain: Chain;
  /** Absent until the log has been compared with the repository, and whenever it must be compared again. */
  layout: LogLayout | undefined;
  /** Absent until the start of the last loglet is known to be final. */
  committed: Position | undefined;
  limit: Position | undefined;
  /** True if the last poll found uncommitted entries, and no newly committed ones. */
  isStalled = false;
  /** How the log contradicts its backup. Nothing of it is archived until the operator has resolved that. */
  conflict: string | undefined;
  readonly #deps: DataBackup;
  #archived = new Map<LogletId, { readonly spans: readonly Span[]; readonly setAside: number }>();
  /** The last state that was found to be archived, so that a round does not examine a long chain again. */
  #complete: MomentLog | undefined;
  /** The last archived entry, if the loglet can assign its position again after a rollback. */
  #anchor: (Pick<Entry, 'position' | 'crc'> & Pick<Segment, 'logletId'>) | undefined;
  /** The trimmed positions below it have been compared with the archived ones. */
  #accountedTo: Position;

  /** A trim of unarchived entries is reported from the position `expectedFrom` on. */
  constructor(deps: DataBackup, chain: Chain, expectedFrom: Position) {
    this.#deps = deps;
    this.logId = chain.logId;
    this.chain = chain;
    this.#accountedTo = expectedFrom;
  }

  get last(): Segment {
    return lastSegment(this.chain);
  }

  /** Why the log cannot be part of a moment now. */
  get obstacle(): string | undefined {
    const { logId, layout } = this;
    if (layout === undefined) return this.conflict ?? `The earlier entries of log ${logId} are being saved.`;
    if ((layout.gaps?.length ?? 0) > LIMITS.corruptPerCopy)
      return `Log ${logId} has too many gaps to be restored.`;
    if (this.committed !== undefined && this.limit !== undefined) return undefined;
    const { logServers } = this.#deps.cluster;
    const unasked = this.last.nodeset.flatMap(({ serverId }) => (logServers.has(serverId) ? [] : serverId));
    if (unasked.length > 0 && !isHosted(this.last))
      return `The end of log ${logId} is unknown, because the configuration lacks ${listed(unasked)}. Run \`vlog-dr assess\`.`;
    return `The end of log ${logId} is unknown. Start any stopped servers, or run \`vlog-dr reconfigure ${logId} --apply\`.`;
  }

  async adopt(chain: Chain): Promise<void> {
    const gaps = await findLogGaps(this.#deps.cluster, chain);
    // A moment that is being recorded may still use the previous chain, and `takeTrimmed` an older one.
    const needed = new Set([...this.chain.segments, ...chain.segments].map(({ logletId }) => logletId));
    for (const [logletId, { spans }] of this.#archived)
      if (!needed.has(logletId) && spans.every(({ to }) => to <= this.#accountedTo))
        this.#archived.delete(logletId);
    if (lastSegment(chain).logletId !== this.last.logletId) this.committed = undefined;
    this.chain = chain;
    this.layout &&= this.#describe(gaps);
  }

  observe({ committed, limit, isActive }: Bounds): void {
    this.limit = limit;
    this.isStalled = committed !== limit && committed === this.committed;
    if (limit !== undefined && limit < (this.committed ?? 0n)) {
      // The stores have gone back in time.
      this.layout = undefined;
      this.committed = undefined;
    }
    if (isActive) this.committed = largest(committed, this.committed ?? 0n);
  }

  /** Runs an ordinary backup of the log, which also compares it with the repository, and continues from there. */
  async catchUp(logServers: Servers): Promise<void> {
    const { archive } = this.#deps;
    const cluster = { ...this.#deps.cluster, logServers };
    const [result] = await backupData({ cluster, archive, skipsMerging: true }, [this.logId]);
    await this.continueAfter(result, logServers);
  }

  /** Learns what the repository holds after a backup of the log, unless that backup has found a contradiction. */
  async continueAfter(result: LogDataBackup | undefined, logServers: Servers): Promise<void> {
    const { archive } = this.#deps;
    const cluster = { ...this.#deps.cluster, logServers };
    this.conflict =
      result?.problem?.code === 'E_CONTRADICTION'
        ? `Log ${this.logId} contradicts its backup. ${result.problem.message}`
        : undefined;
    if (this.conflict !== undefined || result?.outcome === 'refused') return;
    const { chain } = this;
    const stored = await listStored(archive, this.logId);
    const gaps = await findLogGaps(cluster, chain);
    this.#anchor = await this.#readAnchor(stored.get(this.last.logletId));
    this.#archived = new Map(
      [...stored].map(([id, loglet]) => [id, { spans: listHeldSpans(loglet), setAside: loglet.setAside }]),
    );
    // A loss that was accepted meanwhile leaves entries unread, which leads to another call.
    this.layout = this.#describe(gaps);
  }

  async #readAnchor(stored: StoredLoglet | undefined) {
    const { logletId, kind } = this.last;
    const to = stored?.objects.map((object) => object.to).reduce(largest, 0n);
    const object = stored?.objects.find((one) => one.to === to);
    if (object === undefined || !LOGLET_TRAITS[kind].mayReassignPositions) return undefined;
    const read = () => this.#deps.archive.readObject(this.logId, logletId, object);
    const entries = await ignorePortError(read, 'corrupt', 'notFound');
    const [entry] = entries?.slice(spanAt(object.to - 1n)) ?? [];
    return entry && { logletId, position: entry.position, crc: entry.crc };
  }

  #describe(allGaps: readonly Span[]): LogLayout {
    const { logId, trimPoint: from, generation, version } = this.chain;
    const gaps = allGaps.flatMap((gap) => without(gap, [{ from: 0n, to: from }]));
    const segments = this.chain.segments.map(({ logletId, index, start }) => {
      const setAside = this.#archived.get(logletId)?.setAside ?? 0;
      return { logletId, index, start, ...(setAside > 0 && { setAside }) };
    });
    return { logId, from, chain: { generation, version }, segments, ...(gaps.length > 0 && { gaps }) };
  }

  /** Returns the positions that were trimmed since the last call, but never archived. */
  takeTrimmed(): Span[] {
    const span = { from: this.#accountedTo, to: this.chain.trimPoint };
    if (this.layout === undefined || span.from >= span.to) return [];
    this.#accountedTo = span.to;
    const archived = [...this.#archived.values()].flatMap(({ spans }) => spans);
    return without(span, [...archived, ...(this.#complete?.layout.gaps ?? [])]);
  }

  /** Whether all entries that are known to be committed have been read. */
  get isCaughtUp(): boolean {
    const { layout, committed: end } = this;
    return layout !== undefined && end !== undefined && this.holds({ layout, end });
  }

  /** The log up to the first position that is not archived. It needs no answer from the log's servers. */
  findArchivedPrefix(): MomentLog | undefined {
    if (this.layout === undefined) return undefined;
    const { gaps: allGaps = [], ...layout } = this.layout;
    const limit = largest(layout.from, endOfSegment(this.last) ?? MAX_POSITION);
    const [missing] = listNeededSpans({ layout: this.layout, end: limit }).flatMap((needed) =>
      without(needed, this.#archived.get(needed.logletId)?.spans ?? []),
    );
    const firstExcessGap = allGaps[LIMITS.corruptPerCopy]?.from ?? MAX_POSITION;
    const span = { from: layout.from, to: smallest(firstExcessGap, missing?.from ?? limit) };
    const gaps = within(span, allGaps);
    return { layout: gaps.length > 0 ? { ...layout, gaps } : layout, end: span.to };
  }

  holds(state: MomentLog): boolean {
    return this.layout !== undefined && this.#listMissing(state).length === 0;
  }

  #listMissing(state: MomentLog) {
    const { layout, end } = state;
    const done = this.#complete?.layout === layout ? this.#complete.end : undefined;
    if (done !== undefined && end <= done) return [];
    const rest = done === undefined ? layout : { ...layout, segments: layout.segments.slice(-1) };
    const missing = listNeededSpans({ layout: rest, end }).flatMap((needed) =>
      without(needed, this.#archived.get(needed.logletId)?.spans ?? []).map((span) => ({
        ...needed,
        ...span,
      })),
    );
    if (missing.length === 0) this.#complete = state;
    return missing;
  }

  /** The read with which `collect` will begin. */
  planRead(until?: Position): PlannedRead | undefined {
    const { layout } = this;
    const end = this.committed && least(this.committed, until);
    const [first] = layout === undefined || end === undefined ? [] : this.#listMissing({ layout, end });
    const segment = first && findSegment(this.chain, first.logletId);
    return segment && { segment, from: first.from, to: first.to };
  }

  /** Reads the committed entries that are not archived yet. The caller must store all of them. */
  async collect(servers: Servers, into: Collected, until?: Position): Promise<void> {
    const { logId, layout } = this;
    const end = this.committed && least(this.committed, until);
    if (layout === undefined || end === undefined) return;
    for (const { logletId, setAside = 0, ...span } of this.#listMissing({ layout, end })) {
      const segment = findSegment(this.chain, logletId);
      for (let { from } = span; segment !== undefined && from < span.to && into.bytesLeft > 0; ) {
        const entries = await this.#read(servers, segment, { from, to: span.to });
        // If the reads of other logs have overfilled the round meanwhile, these entries wait for the next one.
        if (entries.length === 0 || into.bytesLeft < -EXCESS_BYTES) break;
        const read = { from, to: from + BigInt(entries.length) };
        const bytes = encodeEntries(entries);
        into.runs.push({ logId, logletId, ...read, ...(setAside > 0 && { setAside }), bytes });
        into.bytesLeft -= bytes.length;
        const spans = union([...(this.#archived.get(logletId)?.spans ?? []), read]);
        this.#archived.set(logletId, { spans, setAside });
        from = read.to;
      }
    }
  }

  async #read(servers: Servers, segment: Segment, span: Span): Promise<readonly Entry[]> {
    const { logletId, kind } = segment;
    const read = async (wanted: Span): Promise<readonly Entry[]> => {
      const found = await storesOf(segment, servers).read({ ...wanted, determined: true });
      return found.read === 'entries' ? found.entries : [];
    };
    const entries = await read(span);
    const last = entries.at(-1);
    if (last === undefined || !LOGLET_TRAITS[kind].mayReassignPositions) return entries;
    const anchor = this.#anchor;
    if (anchor?.logletId === logletId && anchor.position >= this.chain.trimPoint) {
      const [again] = await read(spanAt(anchor.position));
      if (again !== undefined && again.crc !== anchor.crc) this.layout = undefined;
      if (again?.crc !== anchor.crc) return [];
    }
    this.#anchor = { logletId, position: last.position, crc: last.crc };
    return entries;
  }
}
