import { z } from 'zod';
import { type DataObject, type Span, without } from '../../../core/archive.ts';
import { type Chain, endOfSegment, type Segment } from '../../../core/chain.ts';
import { positionSchema } from '../../../core/codec/common.ts';
import { grouped, largest } from '../../../core/compare.ts';
import { DrError, ignorePortError, messageOf } from '../../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import { joined } from '../../../core/reconstruct/segments.ts';
import { plural } from '../../../core/text.ts';
import { describeReplies } from '../../../log/askAll.ts';
import type { LogContext } from '../../../log/client/context.ts';
import { commitBound, endIsFinal, isKnownActive } from '../../../log/client/finality.ts';
import { openLoglet, storesOf } from '../../../log/loglets/kinds.ts';
import type { Loglet } from '../../../log/loglets/loglet.ts';
import type { SegmentRef } from '../../../repository/native/data/format.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { type DataBackup, logContext } from '../cluster.ts';
import { backupSegment, type SegmentOutcome } from './backupSegment.ts';

/** The number of concurrent uploads. A backup holds each of these objects in memory twice. */
const UPLOADS = 4;
/** The number of segments processed concurrently, so that the round trips for many small segments overlap. */
const SEGMENTS = 4;

/**
 * Backs up the entries of these logs, as far as they are determined. A failed log does not stop the other
 * logs, and an unreadable segment does not stop the other segments.
 */
export async function backupData(
  { cluster, archive }: DataBackup,
  logs: readonly LogId[],
): Promise<LogDataBackup[]> {
  const results: LogDataBackup[] = [];
  for (const logId of logs) {
    const stage = cluster.reporter.stage(`backing up the entries of log ${logId}`);
    try {
      const result = await backupLog({ cluster, archive }, logId, (detail) => stage.update(detail));
      stage.done(`${plural(result.sentObjects, 'object')}, ${result.sentBytes} bytes`);
      results.push(result);
    } catch (error) {
      stage.failed(messageOf(error));
      if (!(error instanceof DrError)) throw error;
      const problem = { code: error.code, message: error.message };
      results.push({ logId, ...NOTHING, problem });
    }
  }
  return results;
}

const NOTHING = {
  outcome: 'refused' as const,
  from: 0n,
  upTo: null,
  determined: null,
  segments: 0,
  whole: 0,
  sentObjects: 0,
  sentBytes: 0,
  missing: [],
};

async function backupLog(
  { cluster, archive }: DataBackup,
  logId: LogId,
  report: (detail: string) => void,
): Promise<LogDataBackup> {
  const ctx = logContext(cluster, logId);
  const chain = await ctx.view.fromRegister();
  const held = grouped(await archive.segments(logId), ({ logletId }) => logletId);
  const segments = await wantedSegments(ctx, chain);
  const uploads = new TaskPool(UPLOADS);
  const pool = new TaskPool(SEGMENTS);
  const done: SegmentOutcome[] = [];
  const sent = { sentObjects: 0, sentBytes: 0 };
  for (const { segment, wanted, final } of segments) {
    if (isHeld(held, segment, wanted)) {
      done.push({ ...segment, wanted, gaps: [], unread: [], whole: true });
      continue;
    }
    const progress = ({ sizeBytes }: DataObject): void => {
      sent.sentObjects += 1;
      sent.sentBytes += sizeBytes;
      report(`segment ${segment.index}, ${sent.sentBytes} bytes sent`);
    };
    await pool.begin(async () => {
      const loglet = openLoglet(segment, cluster.logServers);
      done.push(await backupSegment({ cluster, archive, chain, wanted, final, uploads, loglet, progress }));
    });
  }
  await pool.end();
  return toResult(chain, done, sent);
}

interface BackupScope {
  readonly segment: Segment;
  readonly wanted: Span;
  readonly final: boolean;
}

/**
 * Finds the range of each segment that this client itself observes to be determined. Nothing else is ever
 * reported as backed up.
 */
async function wantedSegments(ctx: LogContext, chain: Chain): Promise<BackupScope[]> {
  const wanted: BackupScope[] = [];
  for (const segment of chain.segments) {
    const from = largest(segment.start, chain.trimPoint);
    // An archived segment is already in the repository, and no server holds it.
    if (segment.kind === 'archive') continue;
    const final = await endIsFinal(ctx, chain, segment);
    const to = final && segment.end !== undefined ? segment.end : await determined(ctx, segment);
    // The last segment is compared with its backup even if it seems empty, because it may have lost its
    // entries.
    if (from < to || segment.end === undefined)
      wanted.push({ segment, wanted: { from, to: largest(from, to) }, final });
  }
  return wanted;
}

/**
 * Returns the position below which entries are determined: they were acknowledged, a commit quorum holds
 * them, or a store was told that they are committed. It never includes entries whose outcome is still open.
 */
async function determined(ctx: LogContext, segment: Segment): Promise<Position> {
  const loglet = openLoglet(segment, ctx.logServers);
  const end = endOfSegment(segment);
  const [answers, acknowledged] = await Promise.all([
    storesOf(segment, ctx.logServers).states(),
    end === undefined ? acknowledgedBy(loglet) : undefined,
  ]);
  // If one member is down, the others may not yet have been told of the acknowledgement.
  const reported = largest(acknowledged ?? 0n, segment.start);
  if (!(await isKnownActive(ctx, segment, answers))) return reported;
  const known = answers.copies.map(({ state }) => state.knownCommitted);
  const bound = known.reduce(largest, largest(reported, commitBound(segment, answers.copies)));
  return end !== undefined && bound > end ? end : bound;
}

async function acknowledgedBy(loglet: Loglet): Promise<Position | undefined> {
  const answer = await ignorePortError(() => loglet.tail());
  return answer?.ok ? answer.value.tail : undefined;
}

function isHeld(held: Map<LogletId, SegmentRef[]>, { logletId, end }: Segment, { from }: Span): boolean {
  return (held.get(logletId) ?? []).some((ref) => ref.from <= from && ref.end === end);
}

function toResult(
  chain: Chain,
  done: readonly SegmentOutcome[],
  sent: { readonly sentObjects: number; readonly sentBytes: number },
): LogDataBackup {
  const ordered = [...done].sort((a, b) => a.index - b.index);
  const missing = ordered.flatMap((one) => one.gaps);
  const held = ordered.flatMap(({ wanted, gaps }) => without(wanted, gaps));
  const [first] = joined(held);
  const unread = ordered.flatMap((one) => one.unread);
  const conflicts = ordered.flatMap(({ conflict }) => conflict ?? []);
  const message = unread
    .map(({ from, replies }) => `No server returned position ${from}: ${describeReplies(replies)}.`)
    .join(' ');
  return {
    logId: chain.logId,
    outcome: missing.length > 0 ? 'partly' : 'done',
    from: first?.from ?? chain.trimPoint,
    upTo: first?.to ?? chain.trimPoint,
    determined: ordered.findLast(({ wanted }) => wanted.from < wanted.to)?.wanted.to ?? chain.trimPoint,
    segments: chain.segments.length,
    whole: ordered.filter((one) => one.whole).length,
    ...sent,
    missing: missing.map(({ from, to }) => ({ from, to })),
    ...(message !== '' && { problem: { code: 'E_UNREACHABLE', message } }),
    ...(conflicts.length > 0 && {
      problem: {
        code: 'E_CONTRADICTION',
        message:
          `${conflicts.join(' ')} The servers may have been restored from an older copy. ` +
          'The earlier backup was not changed; run `vlog-dr verify`.',
      },
    }),
  };
}

/** The result of backing up a log's entries. */
export const logDataBackupSchema = z.object({
  logId: z.string(),
  /**
   * `partly` means that no server returns the entries in `missing`, or that they contradict an earlier
   * backup. `refused` means that nothing of this log was written, and `problem` gives the reason.
   */
  outcome: z.enum(['done', 'partly', 'refused']),
  /** The backup has no gaps from this position to `upTo`. */
  from: positionSchema,
  upTo: positionSchema.nullable(),
  /** The position up to which entries were known to be determined. A backup may not go beyond it. */
  determined: positionSchema.nullable(),
  segments: z.number(),
  /** The number of segments that a manifest declares complete. */
  whole: z.number(),
  /** The number of objects that this run uploaded. */
  sentObjects: z.number(),
  sentBytes: z.number(),
  missing: z.array(z.object({ from: positionSchema, to: positionSchema })),
  problem: z.object({ code: z.string(), message: z.string() }).exactOptional(),
});

export type LogDataBackup = z.output<typeof logDataBackupSchema>;
