import { z } from 'zod';
import { positionSchema } from '../../codec/common.ts';
import { inflect, plural } from '../../text.ts';
import type { LogGap } from './history.ts';

/** A follower that is further behind than this raises an alarm, and `assess` reports it. */
export const MAX_LAG_MS = 60_000;

/** The LSNs [from, to) of one log. */
export const logRangeSchema = z.object({ logId: z.string(), from: positionSchema, to: positionSchema });

export const archiveProblemSchema = z.object({
  /** The object's key, or the beginning of the key if the object is missing. */
  key: z.string(),
  state: z.enum(['damaged', 'missing']),
  problem: z.string(),
  /** The records that cannot be read as a result. */
  records: logRangeSchema.exactOptional(),
});

/**
 * The record archive of a Restate cluster, as commands print it. Times are in milliseconds since 1970, by the
 * nodes' clocks. The archive of a native cluster lists no histories, and all its ranges have the history 1.
 */
export const archiveReportSchema = z.object({
  /** Oldest first. A new history begins after a gap, and after a recovery that reuses LSNs. */
  histories: z.array(
    z.object({
      number: z.number(),
      startedAt: z.number(),
      reason: z.enum(['first', 'gap', 'diverged']),
      /** The records before this history that could not be archived. */
      gaps: z.array(logRangeSchema),
      /** The logs that had lost archived records when this history began. */
      rolledBack: z.array(z.string()),
      /**
       * All records that were committed before this time are archived. `null` until the follower has caught
       * up.
       */
      completeUntil: z.number().nullable(),
      /**
       * Whether `backup --follow` has written to this history, and was not stopped permanently since.
       */
      isFollowed: z.boolean(),
      logs: z.array(logRangeSchema),
    }),
  ),
  /** The ranges of moments that can be restored, oldest first. Both ends are included. */
  restorable: z.array(z.object({ history: z.number(), from: z.number(), until: z.number() })),
  /** When the objects of these ranges were listed. */
  checkedAt: z.number().exactOptional(),
  /** When the older objects were last listed, if the report relies on a saved summary of them. */
  olderCheckedAt: z.number().exactOptional(),
  problems: z.array(archiveProblemSchema),
});

export type LogRange = z.output<typeof logRangeSchema>;

export type ArchiveReport = z.output<typeof archiveReportSchema>;

export function toLogRange({ logId, from, to }: LogGap): LogRange {
  return { logId: String(logId), from, to };
}

const MOST_GAPS_NAMED = 5;

export function describeGaps(gaps: readonly LogRange[]): string {
  const named = gaps
    .slice(0, MOST_GAPS_NAMED)
    .map(({ logId, from, to }) => `${from} to ${to - 1n} of log ${logId}`);
  const more =
    gaps.length > named.length ? ` and records of ${plural(gaps.length - named.length, 'more log')}` : '';
  return `Records ${named.join(', ')}${more} were trimmed or lost before they were archived.`;
}

export function describeRollback(logIds: readonly (number | string)[]): string {
  const named = logIds.slice(0, MOST_GAPS_NAMED).join(', ');
  const more = logIds.length > MOST_GAPS_NAMED ? ` and ${logIds.length - MOST_GAPS_NAMED} more` : '';
  const logs = inflect(logIds.length, `Log ${named} has`, `Logs ${named}${more} have`);
  return (
    `${logs} gone back in time: the cluster no longer has records that it had acknowledged. ` +
    'Unless you restored it or accepted a loss, a volume was replaced by an older copy.'
  );
}
