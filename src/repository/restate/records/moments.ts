import { decodeTime } from 'ulidx';
import { sumBy } from '../../../core/compare.ts';
import type { History } from '../../../core/restate/restore/history.ts';
import type { BaseRef } from '../bases/bases.ts';
import type { Base, BaseSnapshot } from '../bases/format.ts';

/**
 * Places bases and histories in time, by the clocks of the nodes. The first format took its times from the
 * machine that wrote the backup. Those times are checked against the times that Restate wrote into snapshots
 * and records, and are corrected if they disagree.
 */

/** The facts that place a base in time. */
export interface BaseTimes extends Pick<Base, 'id' | 'at' | 'begunAt' | 'history'> {
  /** The first moment that the base can restore. It differs from `at` if the writer's clock was wrong. */
  readonly moment: number;
  /** Whether `moment` depends on the writer's clock, because no snapshot confirms it. */
  readonly isUnconfirmed: boolean;
  /** The number of records before the base. It orders the bases of one history. */
  readonly position: number;
}

/** A snapshot may appear to be this much older than its base before the clocks count as different. */
const TOLERANCE_MS = 1_000;

export function readBaseTimes(base: Pick<Base, 'id' | 'at' | 'begunAt' | 'history' | 'logs'>): BaseTimes {
  const { id, at, begunAt, history, logs } = base;
  const stated = { id, at, position: sumBy(logs, ({ end }) => Number(end)) };
  if (begunAt !== undefined)
    return {
      ...stated,
      begunAt,
      ...(history !== undefined && { history }),
      moment: at,
      isUnconfirmed: false,
    };
  const newest = Math.max(
    ...logs.map(({ snapshot }) => (snapshot && readSnapshotTime(snapshot)) ?? -Infinity),
  );
  const statedBegin = Math.min(decodeTime(id), at);
  // A restore point reuses old snapshots, so they cannot show that its clock was ahead.
  const hasNewSnapshots = newest > -Infinity && logs.some(({ records }) => records === undefined);
  const isWrong = newest > at || (hasNewSnapshots && newest < statedBegin - TOLERANCE_MS);
  // The snapshots were taken after the base was begun, so the base was complete by this time.
  const moment = isWrong ? newest + (at - statedBegin) : at;
  return { ...stated, moment, isUnconfirmed: !hasNewSnapshots };
}

/** Returns the time that Restate wrote into the snapshot's `metadata.json`. */
export function readSnapshotTime({ metadata }: Pick<BaseSnapshot, 'metadata'>): number | undefined {
  const at = Date.parse(/"created_at"\s*:\s*"([^"]+)"/.exec(metadata)?.[1] ?? '');
  return Number.isNaN(at) ? undefined : at;
}

/**
 * Lists the logs whose snapshots may be from before a rollback. The first format compared no snapshot with
 * its log, so there it lists every snapshot that is not dated within the time in which the base was taken.
 */
export function listUncheckedSnapshots({ id, at, begunAt, logs }: Base): number[] {
  const isUnchecked = (snapshot: BaseSnapshot): boolean => {
    if (begunAt !== undefined) return snapshot.isUnchecked === true;
    const takenAt = readSnapshotTime(snapshot) ?? Infinity;
    return takenAt > at || takenAt < Math.min(decodeTime(id), at) - TOLERANCE_MS;
  };
  return logs.flatMap(({ logId, snapshot }) => (snapshot && isUnchecked(snapshot) ? [logId] : []));
}

/** Returns the bases with their times, oldest first. */
export function sortByMoment(bases: readonly Base[]): (Base & BaseTimes)[] {
  return bases.map((base) => ({ ...base, ...readBaseTimes(base) })).sort((a, b) => a.moment - b.moment);
}

/** Whether the history, or one of its bases, may be dated by the clock of the machine that wrote it. */
export function hasWriterTimes(history: History, refs: readonly BaseRef[]): boolean {
  return history.clockEpoch === undefined || refs.some((ref) => isTakenDuring(ref, history));
}

/**
 * Whether the whole base was taken while the cluster was verified to be in this history. A base that was
 * begun earlier may contain the effects of records that a recovery has since replaced.
 */
export function isTakenDuring(
  base: Pick<Base, 'id' | 'at' | 'begunAt' | 'history'>,
  history: History,
): boolean {
  const { number, start, completeUntil = -1, clockEpoch, formerUntil = -1 } = history;
  if (base.begunAt === undefined)
    return (
      decodeTime(base.id) >= start.at && base.at <= (clockEpoch === undefined ? completeUntil : formerUntil)
    );
  const isBegunDuring = base.history === undefined ? base.begunAt >= start.at : base.history === number;
  return isBegunDuring && clockEpoch !== undefined && base.at <= completeUntil;
}

/**
 * Like `isTakenDuring`, for a base that has not been read. It is true for every base for which that function
 * is.
 */
export function mayBeTakenDuring(ref: Pick<BaseRef, 'id' | 'at'>, history: History): boolean {
  const { start, completeUntil = -1, clockEpoch, formerUntil } = history;
  if (clockEpoch === undefined) return isTakenDuring(ref, history);
  const isStartComparable = clockEpoch === 1 && formerUntil === undefined;
  return (
    isTakenDuring(ref, history) || (ref.at <= completeUntil && (!isStartComparable || ref.at >= start.at))
  );
}

/**
 * Returns the last moment that a history can restore. `bases` must include the last one that it continues.
 */
export function findHistoryEnd(history: History, bases: readonly BaseTimes[]): number {
  const { completeUntil, clockEpoch } = history;
  if (completeUntil === undefined || clockEpoch !== undefined) return completeUntil ?? 0;
  const { everyLog } = findLastRecordTimes(history);
  const last = bases.toSorted((a, b) => a.position - b.position || a.moment - b.moment).at(-1);
  if (last === undefined || last.moment === last.at) return Math.max(completeUntil, everyLog);
  return Math.max(last.moment, findEndByRecords(history));
}

/** Returns the time up to which the records show that a history of the first format is complete. */
export function findEndByRecords(history: History): number {
  const { completeUntil = -1, followedAt = 0, recordsUntil } = history;
  const { everyLog, anyLog } = findLastRecordTimes(history);
  if (recordsUntil !== undefined) return Math.max(recordsUntil, everyLog);
  // If the follower's last round reached the tails of all logs, a log without later records was idle.
  return followedAt <= completeUntil ? anyLog : everyLog;
}

/**
 * Returns the time up to which every log has archived records, and the time of the newest record of any log.
 */
export function findLastRecordTimes({ logs }: History): {
  readonly everyLog: number;
  readonly anyLog: number;
} {
  const times = logs.map(({ last }) => Number((last?.createdAt ?? 0n) / 1_000_000n));
  // The next record of a log may have been created in the same millisecond.
  return { everyLog: times.length === 0 ? 0 : Math.min(...times) - 1, anyLog: Math.max(0, ...times) };
}
