import { findExtent, type History, type LogGap } from '../../../core/restate/restore/history.ts';
import type { Base, BaseLog } from '../bases/format.ts';
import type { ArchiveProblem } from './format.ts';
import type { DatedBase, RangeStarts } from './lastRecords.ts';
import { isTakenDuring } from './moments.ts';

/**
 * The moments to which one history can restore the cluster, in milliseconds since 1970. Both ends are
 * included.
 */
export interface RestorableRange {
  readonly history: number;
  readonly from: number;
  readonly until: number;
}

/** The fields of a base that decide which archived records it needs. */
export interface BaseOutline extends Pick<Base, 'id' | 'at' | 'begunAt' | 'history'> {
  readonly logs: readonly Pick<BaseLog, 'logId' | 'from' | 'end'>[];
}

/** Whether the records of this history continue the base's snapshots. */
export function continuesBase(history: History, base: BaseOutline): boolean {
  return (
    isTakenDuring(base, history) &&
    base.logs.every(({ logId, from, end }) => {
      const extent = findExtent(history, logId);
      return extent !== undefined && extent.from <= from && end <= extent.next;
    })
  );
}

/** Records that no usable object holds. Moments up to `intactUntil` end before them. */
export interface Hole extends LogGap {
  readonly intactUntil: number;
  readonly problem: ArchiveProblem;
}

/** Returns the holes that a restore from this base runs into. */
export function findHolesAhead(base: BaseOutline, holes: readonly Hole[]): Hole[] {
  return holes.filter(({ logId, to }) => base.logs.some((log) => log.logId === logId && log.from < to));
}

/**
 * Adds the moments that an intact base serves: from its first moment up to the first hole ahead of it. The
 * ranges stay in ascending order. If the oldest base is added first, few bases need their records read.
 */
export async function addRange(
  ranges: RestorableRange[],
  history: Pick<History, 'number'> & { readonly end: number; readonly starts: RangeStarts },
  base: DatedBase,
  ahead: readonly Hole[],
): Promise<void> {
  const until = Math.min(history.end, ...ahead.map(({ intactUntil }) => intactUntil));
  if (until < base.moment || isCovered(ranges, base.moment, until)) return;
  const from = await history.starts.find(base);
  if (from === undefined || until < from) return;
  const start = ranges.filter((range) => range.until < from).length;
  const joined = ranges.slice(start).filter((range) => range.from <= until);
  ranges.splice(start, joined.length, {
    history: history.number,
    from: Math.min(from, joined[0]?.from ?? from),
    until: Math.max(until, joined.at(-1)?.until ?? until),
  });
}

export function isCovered(ranges: readonly RestorableRange[], from: number, until: number): boolean {
  return ranges.some((range) => range.from <= from && until <= range.until);
}
