import { ignorePortError } from '../../../core/errors.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withRoomFor } from '../../../system/largeObjects.ts';
import type { BaseLog } from '../bases/format.ts';
import type { HistoryReader } from './historyReader.ts';
import type { BaseTimes } from './moments.ts';

/**
 * Decides the first moment that a base can restore, for restores, listings and prunes alike. A base of the
 * first format may be much later than its own time and its snapshots suggest, and only its last records show
 * that. Reading them downloads a chunk of each log, so callers ask only about the bases that matter.
 */

type LogEnd = Pick<BaseLog, 'logId' | 'end'>;

export interface DatedBase<Log extends LogEnd = LogEnd> extends Pick<BaseTimes, 'begunAt' | 'moment'> {
  readonly logs: readonly Log[];
}

export interface FirstMoment {
  /** The base restores this moment and later ones. */
  readonly from: number;
  /** No earlier moment can be restored, even if the time of the base is from a clock that was ahead. */
  readonly notBefore: number;
}

/** A record that a base contains may be this much later than the base, because the nodes' clocks differ. */
export const NODE_SKEW_MS = 100;
const PARALLEL_READS = 8;

/** `readLastTime` returns the creation time of the record before a log's `end`, if that record is readable. */
export async function findFirstMoment<Log extends LogEnd>(
  { begunAt, moment, logs }: DatedBase<Log>,
  readLastTime: (log: Log) => Promise<bigint | undefined>,
): Promise<FirstMoment> {
  const toRead = begunAt === undefined ? logs.filter(({ end }) => end > 1n) : [];
  const read = await TaskPool.each(toRead, PARALLEL_READS, readLastTime);
  const times = read.flatMap((time) => (time === undefined ? [] : [Number(time / 1_000_000n)]));
  const newest = times.length === 0 ? moment : Math.max(...times);
  if (newest > moment + NODE_SKEW_MS) return { from: newest, notBefore: newest };
  return { from: moment, notBefore: Math.min(moment, newest) };
}

/** Finds the first moments of the bases of one history. It opens the history only if a base needs that. */
export class FirstMoments {
  readonly #open: () => Promise<HistoryReader>;
  readonly #known: WeakMap<DatedBase, number>;
  #reader: Promise<HistoryReader> | undefined;

  /** A caller that checks the same bases repeatedly passes the same `known` each time. */
  constructor(open: () => Promise<HistoryReader>, known = new WeakMap<DatedBase, number>()) {
    this.#open = open;
    this.#known = known;
  }

  async find(base: DatedBase): Promise<number> {
    if (base.begunAt !== undefined) return base.moment;
    const known = this.#known.get(base);
    if (known !== undefined) return known;
    const read = (log: LogEnd) => ignorePortError(() => this.#readLastTime(log), 'corrupt');
    const { from } = await withRoomFor(Infinity, () => findFirstMoment(base, read));
    this.#known.set(base, from);
    return from;
  }

  async #readLastTime({ logId, end }: LogEnd): Promise<bigint | undefined> {
    this.#reader ??= this.#open();
    return await (await this.#reader).readCreationTime(logId, end - 1n);
  }
}
