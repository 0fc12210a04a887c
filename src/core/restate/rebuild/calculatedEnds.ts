import type { StoredRecord } from '../logs/records.ts';
import { isReplicated, type PartitionTable, type Segment } from '../values.ts';
import type { RebuiltLog } from './rebuiltLog.ts';

/**
 * A seal ends a loglet at the last record that its sequencer has committed. Later records may be on a write
 * quorum all the same, and their writer appends them again to the next loglet. A calculated end includes them, and
 * so raises the LSN of every later record. Records refer to each other by LSN, so a partition that replays such
 * a log runs some calls twice and never finishes others.
 */

/**
 * Lists the loglets whose end no register states. Even a tail that the log-servers report as global may include such
 * records, because a reader completes them after a restart.
 */
export function listCalculatedEnds(logs: readonly RebuiltLog[]): bigint[] {
  return logs.flatMap(({ segments }) =>
    segments.flatMap(({ segment }, index) =>
      isReplicated(segment) && segments[index + 1]?.from === 'loglets' ? [segment.logletId] : [],
    ),
  );
}

/** A cluster has no partitions only while a recovery keeps them from starting. */
export function withholdsPartitions(table: PartitionTable | undefined): boolean {
  return table?.partitions.length === 0;
}

/** Counts the records at the end of a loglet, whose last offset is `last`, that the next loglet repeats. */
export function countRepeated(
  { last, records }: { readonly last: bigint; readonly records: readonly StoredRecord[] },
  next: readonly StoredRecord[],
): bigint {
  const isRepeated = (record: StoredRecord | undefined): boolean =>
    record !== undefined &&
    next.some((one) => one.createdAtNs === record.createdAtNs && Buffer.compare(one.body, record.body) === 0);
  const byOffset = new Map(records.map((record) => [record.offset, record]));
  let count = 0n;
  while (isRepeated(byOffset.get(last - count))) count += 1n;
  return count;
}

/** Removes the given number of records from the end of each loglet, and drops a segment that has none left. */
export function shortenSegments(
  segments: readonly Segment[],
  surplus: ReadonlyMap<bigint, bigint>,
): Segment[] {
  let removed = 0n;
  const moved = segments.map((segment) => {
    const base = segment.base - removed;
    if (isReplicated(segment)) removed += surplus.get(segment.logletId) ?? 0n;
    return { ...segment, base };
  });
  return moved.filter(({ base }, index) => base !== moved[index + 1]?.base);
}
