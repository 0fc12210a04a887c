import { toBuffer } from '../../../core/codec/common.ts';
import { ignoreDrError, ignorePortError } from '../../../core/errors.ts';
import { findExtent } from '../../../core/restate/restore/history.ts';
import { processBudget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { Bases } from '../bases/bases.ts';
import type { BaseLog } from '../bases/format.ts';
import type { HistoryReader } from './historyReader.ts';
import type { BaseTimes } from './moments.ts';
import type { RecordArchive } from './recordArchive.ts';
import { decodeRun } from './runs.ts';

/**
 * Answers the two questions about a base that only its last records decide, for restores, listings and prunes
 * alike: from which moment on it restores, and whether a history continues it. Reading those records
 * downloads chunks of every log, so callers ask only about the bases that matter.
 */

type LogEnd = Pick<BaseLog, 'logId' | 'end' | 'records'>;

export interface DatedBase extends Pick<BaseTimes, 'begunAt' | 'moment'> {
  readonly logs: readonly LogEnd[];
}

interface RecordSource {
  readonly bases: Bases;
  readonly archive?: HistoryReader | undefined;
}

interface FirstMoment {
  /** The base restores this moment and later ones. */
  readonly from: number;
  /** No earlier moment can be restored, even if the time of the base is from a clock that was ahead. */
  readonly notBefore: number;
}

/** A record that a base contains may be this much later than the base, because the nodes' clocks differ. */
export const NODE_SKEW_MS = 100;
/** Nodes do not come back from a rollback sooner than this. */
const ROLLBACK_MS = 5_000;
const PARALLEL_READS = 8;

/** Whether the base belongs to a restore point, and so holds its own records. */
export function isPoint({ logs }: Pick<DatedBase, 'logs'>): boolean {
  return logs.every(({ records }) => records !== undefined);
}

/** A base of the first format may be much later than its own time and its snapshots suggest. */
export async function findFirstMoment(
  source: RecordSource,
  { begunAt, moment, logs }: DatedBase,
): Promise<FirstMoment> {
  const read = await TaskPool.each(begunAt === undefined ? logs : [], PARALLEL_READS, (log) =>
    log.records?.length ? readOwnTime(source, log) : readArchivedTime(source, log),
  );
  const times = read.flatMap((time) => (time === undefined ? [] : [Number(time / 1_000_000n)]));
  const newest = times.length === 0 ? moment : Math.max(...times);
  if (newest > moment + NODE_SKEW_MS) return { from: newest, notBefore: newest };
  return { from: moment, notBefore: Math.min(moment, newest) };
}

/**
 * Whether the archive has the records of a restore point. A point is matched with a history by its time, and
 * the cluster may have been rolled back after the point while no follower ran.
 */
export async function isContinued(source: RecordSource, { logs, moment }: DatedBase): Promise<boolean> {
  const matches = await TaskPool.each(logs, PARALLEL_READS, async (log) => {
    const extent = source.archive && findExtent(source.archive.history, log.logId);
    if ((extent?.next ?? 0n) < log.end) return false;
    const archived = await readArchivedTime(source, log);
    if (archived === undefined) return true;
    if (!log.records?.length) return Number(archived / 1_000_000n) <= moment + ROLLBACK_MS;
    return ((await readOwnTime(source, log)) ?? archived) === archived;
  });
  return matches.every(Boolean);
}

/** Returns the creation time of the archive's record before `end`, if that record is still readable. */
async function readArchivedTime(
  { archive }: RecordSource,
  { logId, end }: LogEnd,
): Promise<bigint | undefined> {
  if (archive === undefined || end <= 1n) return undefined;
  return await ignorePortError(() => archive.readCreationTime(logId, end - 1n), 'corrupt');
}

/** Like `readArchivedTime`, for a restore point's own copy of that record. */
async function readOwnTime({ bases }: RecordSource, { records }: LogEnd): Promise<bigint | undefined> {
  const chunk = records?.at(-1);
  if (chunk === undefined) return undefined;
  const bytes = await ignoreDrError(() => bases.readChunk(chunk.digest), 'E_BAD_DATA');
  return bytes && decodeRun({ from: chunk.from, to: chunk.to, bytes: toBuffer(bytes) }).at(-1)?.createdAt;
}

/** The answers of `RangeStarts`, for a caller that checks the same bases repeatedly. */
export type KnownStarts = WeakMap<DatedBase, { readonly history: number; readonly from: number | undefined }>;

/** Finds the moments from which bases serve one history. It opens the history only if a base needs that. */
export class RangeStarts {
  readonly #archive: RecordArchive;
  readonly #history: number;
  readonly #known: KnownStarts;
  #reader: HistoryReader | undefined;

  constructor(
    archive: RecordArchive,
    history: number,
    { reader, known = new WeakMap() }: { readonly reader?: HistoryReader; readonly known?: KnownStarts } = {},
  ) {
    this.#archive = archive;
    this.#history = history;
    this.#known = known;
    this.#reader = reader;
  }

  /** The base must satisfy `continuesBase`. Returns `undefined` if the history has other records than the base. */
  async find(base: DatedBase): Promise<number | undefined> {
    if (base.begunAt !== undefined && !isPoint(base)) return base.moment;
    const known = this.#known.get(base);
    if (known?.history === this.#history) return known.from;
    const from = await processBudget.takeForObject(Infinity, () => this.#read(base));
    // The history may be readable again at the next check.
    if (this.#reader !== undefined) this.#known.set(base, { history: this.#history, from });
    return from;
  }

  async #read(base: DatedBase): Promise<number | undefined> {
    const { repository, fingerprint } = this.#archive;
    this.#reader ??= await ignorePortError(() => this.#archive.open(this.#history), 'corrupt');
    const source = { bases: new Bases(repository, fingerprint), archive: this.#reader };
    const { from } = await findFirstMoment(source, base);
    return !isPoint(base) || (await isContinued(source, { ...base, moment: from })) ? from : undefined;
  }
}
