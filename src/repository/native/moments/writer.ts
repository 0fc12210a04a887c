import { sumBy } from '../../../core/compare.ts';
import { asFailure, type Failure } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import type { Clock, Random } from '../../../system/ports.ts';
import { createObject } from '../../documents.ts';
import type { LogArchive } from '../data/logArchive.ts';
import { ArchiveClock } from './archiveClock.ts';
import {
  type Batch,
  batchKey,
  encodeBatch,
  indexKey,
  type LogletSpan,
  markerKey,
  type PeriodSummary,
  type Run,
  singleKey,
} from './format.ts';
import { diffMoments, type Moment, type MomentChange, rankMoment } from './moment.ts';
import { type Bookmarks, storeRuns } from './runs.ts';
import { mergeSpans } from './stored.ts';

/** A period ends when it reaches either limit. */
export interface PeriodLimits {
  readonly periodMs: number;
  readonly periodBytes: number;
}

type Author = Pick<Batch, 'clusterName' | 'writtenBy'>;

interface WriterDeps extends Author {
  readonly archive: LogArchive;
  readonly clock: Clock;
  readonly random: Random;
  /** True for a single backup that no follower is expected to continue. */
  readonly isSingle?: boolean;
}

/** Everything that the batches of a period hold. */
interface WrittenPeriod {
  readonly id: string;
  readonly batches: number;
  readonly runs: readonly Run[];
  readonly changes: readonly MomentChange[];
  readonly lastMoment: Moment | undefined;
}

interface OpenPeriod extends WrittenPeriod {
  readonly openedAt: number;
  readonly spans: readonly LogletSpan[];
  readonly heldBytes: number;
}

/** A period is closed as abandoned after twice its length. This factor leaves room for differences of the clocks. */
const OVERDUE_FACTOR = 1.25;
/** The memory that a run takes besides its entries. */
const RUN_OVERHEAD_BYTES = 300;
/** The size of a segment or an end in an index. */
const ITEM_BYTES = 100;
/** A compaction costs two requests for each busy loglet, so a period with many of them may grow larger. */
const LOGLETS_PER_SCALE = 25;
const MOST_SCALE = 3;

/** Writes the batches of one follower, and compacts each of its periods while the next one is being written. */
export class BatchWriter {
  readonly clock: ArchiveClock;
  readonly #deps: WriterDeps;
  readonly #limits: PeriodLimits;
  readonly #bookmarks: Bookmarks = new Map();
  #open: OpenPeriod | undefined;
  /** The period before the open one, until it has its index. */
  #ended: WrittenPeriod | undefined;
  #compaction: Promise<void> | undefined;
  #compactionError: unknown;
  #unwritten: { readonly runs: readonly Run[]; readonly moment: Moment | undefined } | undefined;
  /** True if the unwritten batch may exist, so that it must be repeated under the same key. */
  #isAttempted = false;
  #mustEnd = false;

  constructor(deps: WriterDeps, limits: PeriodLimits) {
    this.#deps = deps;
    this.#limits = limits;
    this.clock = new ArchiveClock(deps.clock);
  }

  /** The open period, and the number of its batches that are durable. */
  get progress(): Pick<WrittenPeriod, 'id' | 'batches'> | undefined {
    return this.#open;
  }

  /**
   * Writes a batch, and returns its size. The moment's time must be by the steady clock. After a failure,
   * `flush` must succeed before the next call.
   */
  async write(runs: readonly Run[], moment: Moment | undefined): Promise<number> {
    this.#unwritten = { runs, moment };
    return await this.flush();
  }

  /** Repeats a failed write, and compacts a period that has ended. */
  async flush(): Promise<number> {
    if (!this.#isAttempted && this.#isPeriodOver()) await this.#endPeriod();
    void this.#compact();
    if (this.#unwritten === undefined) return 0;
    this.#open ??= await this.#openPeriod();
    const { archive, clusterName, writtenBy } = this.#deps;
    const { runs, moment } = this.#unwritten;
    const before = this.#open;
    const moments = moment
      ? [diffMoments(before.lastMoment, { ...moment, at: this.clock.toDate(moment.at) })]
      : [];
    const after = {
      ...before,
      batches: before.batches + 1,
      runs: before.runs.concat(runs),
      changes: before.changes.concat(moments),
      lastMoment: moment ?? before.lastMoment,
      spans: mergeSpans([...before.spans, ...runs]),
      heldBytes: before.heldBytes + estimateBytes(runs, moments),
    };
    const key = batchKey(archive.clusterId, after.id, summarize(after));
    const bytes = encodeBatch({ key, clusterName, writtenBy, moments, runs, earlier: before.spans });
    this.#isAttempted = true;
    await createObject(archive.repository, key, bytes);
    this.#open = after;
    this.#unwritten = undefined;
    this.#isAttempted = false;
    // After a stall or an outage, the period may have been closed as abandoned. Its index then hides this
    // batch, so the batch counts as stored only once a longer index exists.
    if (this.clock.steady.now() - after.openedAt > OVERDUE_FACTOR * this.#limits.periodMs) await this.close();
    return bytes.length;
  }

  /** Opens a period without writing a batch. Returns false if one is open already. */
  async open(): Promise<boolean> {
    if (this.#open !== undefined) return false;
    this.#open = await this.#openPeriod();
    return true;
  }

  /** The error of the last compaction. An unexpected error is thrown instead. */
  findFailure(): Failure | undefined {
    return this.#compactionError === undefined ? undefined : asFailure(this.#compactionError);
  }

  /** Stores the batched entries of one log as data objects. */
  async storeEntries(logId: LogId): Promise<void> {
    const runs = [this.#ended, this.#open].flatMap(
      (period) => period?.runs.filter((run) => run.logId === logId) ?? [],
    );
    await storeRuns(this.#deps.archive, runs, this.#bookmarks);
  }

  /** Ends the period early. It is compacted from memory, which replaces any batch that the repository has lost. */
  requestCompaction(): void {
    this.#mustEnd = true;
  }

  async close(): Promise<void> {
    await this.flush();
    await this.#endPeriod();
    await this.#awaitCompaction();
  }

  #isPeriodOver(): boolean {
    if (this.#open === undefined) return false;
    const { periodMs, periodBytes } = this.#limits;
    const isOld = this.clock.steady.now() - this.#open.openedAt >= periodMs;
    const scale = Math.min(MOST_SCALE, Math.ceil(this.#open.spans.length / LOGLETS_PER_SCALE));
    // The keys show only the first and the last moment of a period, so they would hide a gap within it.
    const [before, next] = [this.#open.lastMoment, this.#unwritten?.moment];
    const followsGap = before !== undefined && next !== undefined && next.at - before.at > MAX_LAG_MS;
    return (
      isOld ||
      followsGap ||
      this.#open.heldBytes >= periodBytes * Math.max(1, scale) ||
      this.clock.hasJumped ||
      this.#mustEnd
    );
  }

  async #openPeriod(): Promise<OpenPeriod> {
    const { archive, random, isSingle } = this.#deps;
    const [id, openedAt] = [random.ulid(), this.clock.steady.now()];
    const key = markerKey(archive.clusterId, id);
    await createObject(archive.repository, key, new Uint8Array());
    await this.clock.check(archive.repository, key, openedAt);
    if (isSingle) await createObject(archive.repository, singleKey(archive.clusterId, id), new Uint8Array());
    this.#mustEnd = false;
    return {
      id,
      openedAt,
      batches: 0,
      runs: [],
      changes: [],
      lastMoment: undefined,
      spans: [],
      heldBytes: 0,
    };
  }

  /** Waits for the previous compaction, so that at most two periods are in memory. */
  async #endPeriod(): Promise<void> {
    await this.#awaitCompaction();
    this.#ended = this.#open;
    this.#open = undefined;
  }

  async #awaitCompaction(): Promise<void> {
    await this.#compact();
    if (this.#ended !== undefined) throw this.#compactionError;
  }

  async #compact(): Promise<void> {
    if (this.#ended === undefined) return;
    this.#compaction ??= closePeriod(this.#deps.archive, this.#deps, this.#ended, this.#bookmarks).then(
      () => {
        [this.#compaction, this.#compactionError, this.#ended] = [undefined, undefined, undefined];
      },
      (error: unknown) => {
        [this.#compaction, this.#compactionError] = [undefined, error];
      },
    );
    await this.#compaction;
  }
}

/** The index comes last, because readers ignore the batches of a period that has one. */
export async function closePeriod(
  archive: LogArchive,
  { clusterName, writtenBy }: Author,
  period: WrittenPeriod,
  bookmarks?: Bookmarks,
): Promise<void> {
  await storeRuns(archive, period.runs, bookmarks);
  const key = indexKey(archive.clusterId, period.id, summarize(period));
  const index = { key, clusterName, writtenBy, moments: period.changes, runs: [], earlier: [] };
  await createObject(archive.repository, key, encodeBatch(index));
}

/** The moments count too, because each change of a long chain repeats all its segments. */
function estimateBytes(runs: readonly Run[], moments: readonly MomentChange[]): number {
  const items = sumBy(
    moments,
    ({ layouts, ends }) => ends.length + sumBy(layouts, ({ segments }) => segments.length),
  );
  return items * ITEM_BYTES + sumBy(runs, ({ bytes }) => bytes.length + RUN_OVERHEAD_BYTES);
}

function summarize({ batches, changes, lastMoment }: WrittenPeriod): PeriodSummary {
  return {
    batches,
    firstAt: changes[0]?.at ?? 0,
    lastAt: changes.at(-1)?.at ?? 0,
    rank: rankMoment(lastMoment),
  };
}
