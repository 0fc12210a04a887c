import type { Span } from '../../archive.ts';
import { omitUndefined } from '../../compare.ts';
import type { Segment } from '../values.ts';

/** A committed record of a Restate log. Its keys and body are opaque. */
export interface ArchivedRecord {
  readonly lsn: bigint;
  /** In nanoseconds since 1970, by the clock of the node that appended it. */
  readonly createdAt: bigint;
  /** The keys as Restate encodes them. */
  readonly keys: Uint8Array;
  readonly body: Uint8Array;
}

/** The part of one log that a history holds: the LSNs [from, next), without a hole. */
export interface LogExtent {
  readonly logId: number;
  readonly from: bigint;
  readonly next: bigint;
  /**
   * Identifies the record at `next` − 1, so that a follower can check that the cluster still has the same
   * one.
   */
  readonly last?: {
    /** The record's creation time. Absent if the history began after that record. */
    readonly createdAt?: bigint;
    readonly segmentIndex: number;
    readonly segmentBase: bigint;
  };
}

export interface Progress {
  /**
   * The history holds every record that any log committed before this time, in milliseconds by the nodes'
   * clocks. It is absent until the follower has reached the tails of all logs.
   */
  readonly completeUntil?: number;
  /**
   * `completeUntil` of a higher epoch replaces that of a lower one, even if it is earlier. The epoch is
   * raised when the nodes' clocks were set back. Without an epoch, `completeUntil` is by the clock of the
   * machine that wrote it.
   */
  readonly clockEpoch?: number;
  /** The last `completeUntil` without an epoch. The bases of that time are dated by the same clock. */
  readonly formerUntil?: number;
  /**
   * Only without an epoch: the time up to which the records showed the history to be complete when a later
   * release began to extend it. The records that were added since then may have left some logs behind.
   */
  readonly recordsUntil?: number;
  /**
   * When a follower last wrote to the history. Without a follower it is extended only now and then, so lag is
   * expected.
   */
  readonly followedAt?: number;
  /**
   * The operator has declared that no follower runs after this `followedAt`. A follower that writes later
   * overrides that.
   */
  readonly stoppedAfter?: number;
  readonly logs: readonly LogExtent[];
}

export interface LogGap extends Span {
  readonly logId: number;
}

export interface HistoryStart {
  readonly at: number;
  /**
   * - `first`: no earlier history was ever complete.
   * - `gap`: records were trimmed or lost before they were archived.
   * - `diverged`: a recovery or a restore gave archived LSNs to other records, or moved the records to other
   *   segments.
   */
  readonly reason: 'first' | 'gap' | 'diverged';
  /** The records after the previous history that could not be archived. */
  readonly gaps: readonly LogGap[];
  /** The logs that no longer have the last record that the previous history holds. */
  readonly rolledBack?: readonly number[];
}

/**
 * An unbroken run of the records of all logs of a cluster. An LSN names the same record throughout one
 * history, and may name a different record in another, so records and snapshots of different histories must
 * never be combined.
 */
export interface History extends Progress {
  readonly number: number;
  readonly start: HistoryStart;
}

export function findExtent({ logs }: Progress, logId: number): LogExtent | undefined {
  return logs.find((log) => log.logId === logId);
}

/** Whether the chain still has the extent's last record in the segment from which that record was read. */
export function isContinuedBy({ next, last }: LogExtent, segments: readonly Segment[]): boolean {
  const holder = segments.findLast(({ base }) => base < next);
  return (
    holder?.kind === 'replicated' && holder.index === last?.segmentIndex && holder.base === last.segmentBase
  );
}

/** Whether a follower has written to the history, and the operator has not stopped following since then. */
export function isFollowed({ followedAt = -1 }: Progress, histories: readonly Progress[]): boolean {
  return followedAt > Math.max(-1, ...histories.map(({ stoppedAfter = -1 }) => stoppedAfter));
}

/** Whether a follower has ever written to the history, or the operator has declared that none will. */
export function hasHadFollower({ followedAt, stoppedAfter }: Progress): boolean {
  return followedAt !== undefined || stoppedAfter !== undefined;
}

/** Combines two states of the same history. */
export function mergeProgress(one: Progress, other: Progress): Progress {
  const logs = new Map(one.logs.map((log) => [log.logId, log]));
  for (const log of other.logs) {
    const known = logs.get(log.logId);
    if (known === undefined || log.next > known.next)
      logs.set(log.logId, { ...log, from: known?.from ?? log.from });
  }
  const both = [one, other];
  const clockEpoch = highest(both.map((side) => side.clockEpoch));
  const findEnd = (epoch: number | undefined): number | undefined =>
    highest(both.map((side) => (side.clockEpoch === epoch ? side.completeUntil : undefined)));
  const formerEnds = clockEpoch === undefined ? [] : [findEnd(undefined), one.formerUntil, other.formerUntil];
  return {
    ...omitUndefined({
      completeUntil: findEnd(clockEpoch),
      clockEpoch,
      formerUntil: highest(formerEnds),
      recordsUntil: clockEpoch === undefined ? highest([one.recordsUntil, other.recordsUntil]) : undefined,
      followedAt: highest([one.followedAt, other.followedAt]),
      stoppedAfter: highest([one.stoppedAfter, other.stoppedAfter]),
    }),
    logs: [...logs.values()].sort((a, b) => a.logId - b.logId),
  };
}

function highest(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : Math.max(...known);
}
