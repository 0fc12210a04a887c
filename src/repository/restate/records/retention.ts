import { smallest } from '../../../core/compare.ts';
import type { History } from '../../../core/restate/restore/history.ts';
import type { BaseRef } from '../bases/bases.ts';
import type { Floor } from './format.ts';
import { findHistoryEnd } from './moments.ts';
import type { Outline, OutlineItem } from './outlines.ts';
import { continuesBase, type RestorableRange } from './restorable.ts';

export interface RetentionInput {
  readonly histories: readonly History[];
  /** Oldest first. */
  readonly bases: readonly OutlineItem[];
  /** The ids of the restore points. A point's base has the id of the point. */
  readonly points: ReadonlySet<string>;
  /**
   * The ids of the bases that list a missing or damaged chunk, or whose records differ from the archive's. They
   * do not replace an older base.
   */
  readonly broken?: ReadonlySet<string>;
  /** Every restorable moment from this time on stays restorable. */
  readonly keepFrom: number;
  readonly now: number;
  /**
   * Whether a later branch of the cluster can restore the start of the retained range, or an earlier moment.
   * If so, the newest moment of this one expires like any other.
   */
  readonly isSuperseded?: boolean | undefined;
}

export interface Retention {
  readonly expiredBases: readonly BaseRef[];
  readonly expiredHistories: readonly History[];
  /** For each remaining history that has a base, the first records that are still needed. */
  readonly floors: ReadonlyMap<number, Floor>;
  /** The moments that stay restorable. */
  readonly ranges: readonly RestorableRange[];
}

/** A base is written before the point that names it, and before the archive has reached its end. */
const GRACE_MS = 10 * 60_000;

/**
 * Decides what can be deleted. Pure. The following stay restorable: every restore point, every moment from
 * `keepFrom` on, the newest moment before `keepFrom`, and the newest moment of all. A point holds its own
 * records, so it needs only its base.
 */
export function decideRetention(input: RetentionInput): Retention {
  const { histories, bases, points, keepFrom, now, isSuperseded = false } = input;
  const intact = bases.flatMap((item) => ('base' in item ? [item.base] : []));
  intact.sort((a, b) => a.moment - b.moment);
  const continued = new Map(
    histories.map((history) => [history, intact.filter((base) => continuesBase(history, base))]),
  );
  const isUsable = ({ id }: Outline): boolean => input.broken?.has(id) !== true;
  const newestRestorable =
    histories.findLast((history) => continued.get(history)?.some(isUsable)) ??
    histories.findLast((history) => continued.get(history)?.length);
  // If `keepFrom` is in a gap of the archive, the times in that gap are restored from the end of this history.
  const beforeRange = histories.findLast((history) =>
    continued.get(history)?.some((base) => base.moment <= keepFrom && isUsable(base)),
  );
  const needed = new Set(points);
  const floors = new Map<number, Floor>();
  const expiredHistories: History[] = [];
  const ranges: RestorableRange[] = [];
  for (const [history, own] of continued) {
    const endsAt = findHistoryEnd(history, own) || history.start.at;
    const isIrreplaceable = [beforeRange, newestRestorable, histories.at(-1)].includes(history);
    if (endsAt < keepFrom && (isSuperseded || !isIrreplaceable)) {
      expiredHistories.push(history);
      continue;
    }
    // The moment `keepFrom` itself is restored from the last usable base before it.
    const earlier = own.filter(({ moment }) => moment <= keepFrom);
    const first = earlier.findLast(isUsable) ?? earlier.at(-1);
    const retained = own.slice(first === undefined ? 0 : own.indexOf(first));
    for (const { id } of retained) needed.add(id);
    if (retained[0] === undefined) continue;
    floors.set(history.number, findFloor(retained));
    ranges.push({ history: history.number, from: retained[0].moment, until: endsAt });
  }
  const superseded = new Set([...continued.values()].flat().map(({ id }) => id));
  const isExpired = (item: OutlineItem): boolean => {
    const { id, at } = item.ref;
    if (needed.has(id)) return false;
    // An unreadable base may be intact for a reader with another key, so it stays while its time is retained.
    if ('problem' in item)
      return (
        at < keepFrom && intact.some((base) => needed.has(base.id) && base.at > at && base.at <= keepFrom)
      );
    const { hasOwnRecords } = item.base;
    if (superseded.has(id) && !hasOwnRecords) return true;
    const mayBeReached = !hasOwnRecords && at > (histories.at(-1)?.completeUntil ?? 0) && at >= keepFrom;
    return !mayBeReached && at < now - GRACE_MS;
  };
  return { expiredBases: bases.filter(isExpired).map(({ ref }) => ref), expiredHistories, floors, ranges };
}

function findFloor(bases: readonly Outline[]): Floor {
  const floor = new Map<number, bigint>();
  for (const { logId, from } of bases.flatMap(({ logs }) => logs))
    floor.set(logId, smallest(from, floor.get(logId) ?? from));
  return [...floor].map(([logId, from]) => ({ logId, from }));
}
