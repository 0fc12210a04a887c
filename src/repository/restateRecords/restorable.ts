import { decodeTime } from 'ulidx';
import { findExtent, type History } from '../../core/restate/history.ts';
import type { BaseRef, Bases } from '../restateBases/Bases.ts';
import type { Base } from '../restateBases/format.ts';

/** The moments to which one history can restore the cluster, in milliseconds since 1970. Both ends are included. */
export interface RestorableRange {
  readonly history: number;
  readonly from: number;
  readonly until: number;
}

/**
 * Whether the whole base was taken while the cluster was verified to be in this history. A base that was begun earlier
 * may contain the effects of records that a recovery has since replaced.
 */
export function isTakenDuring(
  { id, at }: Pick<Base, 'id' | 'at'>,
  { start, completeUntil = -1 }: History,
): boolean {
  return decodeTime(id) >= start.at && at <= completeUntil;
}

/** Whether the records of this history continue the base's snapshots. */
export function continuesBase(history: History, base: Pick<Base, 'id' | 'at' | 'logs'>): boolean {
  return (
    isTakenDuring(base, history) &&
    base.logs.every(({ logId, from, end }) => {
      const extent = findExtent(history, logId);
      return extent !== undefined && extent.from <= from && end <= extent.next;
    })
  );
}

/** Returns the first intact base among `refs` that the history continues. */
export async function findContinuedBase(
  bases: Bases,
  refs: readonly BaseRef[],
  history: History,
): Promise<Base | undefined> {
  for (const ref of refs.filter((one) => isTakenDuring(one, history))) {
    const item = await bases.read(ref);
    if ('base' in item && continuesBase(history, item.base)) return item.base;
  }
  return undefined;
}

/** Finds the restorable ranges, oldest first. It reads about one base for each history, and neither snapshots nor records. */
export async function findRestorable(
  bases: Bases,
  histories: readonly History[],
): Promise<RestorableRange[]> {
  const refs = histories.length === 0 ? [] : await bases.list();
  const ranges: RestorableRange[] = [];
  for (const history of histories) {
    const base = await findContinuedBase(bases, refs, history);
    if (base !== undefined)
      ranges.push({ history: history.number, from: base.at, until: history.completeUntil ?? 0 });
  }
  return ranges;
}
