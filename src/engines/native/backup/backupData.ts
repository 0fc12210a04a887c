import { z } from 'zod';
import { type DataObject, type Span, union, without } from '../../../core/archive.ts';
import { positionSchema } from '../../../core/codec/common.ts';
import { grouped, largest, smallest, sumBy } from '../../../core/compare.ts';
import { DrError, messageOf } from '../../../core/errors.ts';
import { type LogId, type LogletId, MAX_POSITION } from '../../../core/ids.ts';
import type { Chain, Segment } from '../../../core/native/chain.ts';
import { plural } from '../../../core/text.ts';
import { describeReplies } from '../../../log/askAll.ts';
import type { SegmentRef } from '../../../repository/native/data/format.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { type DataBackup, logContext } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { type Extent, observeExtents } from '../observe/extents.ts';
import { findLogGaps } from '../observe/gaps.ts';
import { backupSegment, type SegmentOutcome } from './backupSegment.ts';

/** One log must not take all connections to the repository. */
const UPLOADS = 4;
/** The number of segments processed concurrently, so that the round trips for many small segments overlap. */
const SEGMENTS = 4;
/** Limits the restarts for a log that is trimmed faster than it can be uploaded. */
const MOST_ROUNDS = 3;

/**
 * Backs up the entries of these logs, as far as they are determined. A failed log does not stop the other
 * logs, and an unreadable segment does not stop the other segments.
 */
export async function backupData(deps: DataBackup, logs: readonly LogId[]): Promise<LogDataBackup[]> {
  return await eachLog(logs, async (logId) => {
    const stage = deps.cluster.reporter.stage(`backing up the entries of log ${logId}`);
    try {
      const result = await backupLog(deps, logId, (detail) => stage.update(detail));
      stage.done(`${plural(result.sentObjects, 'object')}, ${result.sentBytes} bytes`);
      return result;
    } catch (error) {
      stage.failed(messageOf(error));
      if (!(error instanceof DrError)) throw error;
      return { logId, ...NOTHING, problem: { code: error.code, message: error.message } };
    }
  });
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

/** A trim deletes entries that a backup was about to read, so the backup starts again with the new chain. */
async function backupLog(
  deps: DataBackup,
  logId: LogId,
  report: (detail: string) => void,
): Promise<LogDataBackup> {
  const { view } = logContext(deps.cluster, logId);
  const replaced = (deps.replaced ?? []).filter((object) => object.logId === logId);
  const sent = { sentObjects: replaced.length, sentBytes: sumBy(replaced, ({ sizeBytes }) => sizeBytes) };
  const progress = ({ index }: Segment, { sizeBytes }: DataObject): void => {
    sent.sentObjects += 1;
    sent.sentBytes += sizeBytes;
    report(`segment ${index}, ${sent.sentBytes} bytes sent`);
  };
  let chain = await view.fromRegister();
  for (let round = 1; ; round += 1) {
    const result = { ...(await backupChain(deps, chain, progress)), ...sent };
    const [first] = result.missing;
    if (first === undefined || round === MOST_ROUNDS) return result;
    chain = await view.refreshed();
    if (chain.trimPoint <= first.from) return result;
  }
}

async function backupChain(
  deps: DataBackup,
  chain: Chain,
  progress: (segment: Segment, object: DataObject) => void,
): Promise<ChainOutcome> {
  const { cluster, archive } = deps;
  const held = grouped(await archive.segments(chain.logId), ({ logletId }) => logletId);
  const extents = await observeExtents(cluster.logServers, chain);
  const gaps = await findLogGaps(cluster, chain);
  const uploads = new TaskPool(UPLOADS);
  const pool = new TaskPool(SEGMENTS);
  const done: SegmentOutcome[] = [];
  const doubts: Doubt[] = [];
  const limit = deps.ends?.get(chain.logId) ?? MAX_POSITION;
  for (const { segment, determined, final: isFinal, doubt } of extents) {
    const { index, end } = segment;
    const wanted = { ...determined, to: smallest(determined.to, largest(determined.from, limit)) };
    const final = isFinal && wanted.to === determined.to;
    if (end !== undefined && end <= wanted.from) continue;
    if (end !== undefined && isHeld(held, segment, wanted)) {
      done.push({ index, wanted: { ...wanted, to: end }, missing: [], unread: [], whole: true });
      continue;
    }
    if (doubt !== undefined) doubts.push(doubt);
    // Even a segment that seems empty is compared with its backup, because it may have lost its entries.
    await pool.begin(async () => {
      done.push(await backupSegment({ ...deps, chain, segment, wanted, gaps, final, uploads, progress }));
    });
  }
  await pool.end();
  return toResult(chain, done, { gaps, doubts });
}

type Doubt = NonNullable<Extent['doubt']>;
type ChainOutcome = Omit<LogDataBackup, 'sentObjects' | 'sentBytes'>;

function describeDoubt(logId: LogId, { from, because }: Doubt): string {
  return (
    `Entries from position ${from} on may have been acknowledged, but cannot be confirmed: ${because}. ` +
    `Start any stopped servers or run \`vlog-dr reconfigure ${logId} --apply\`, and then repeat the backup.`
  );
}

function isHeld(held: Map<LogletId, SegmentRef[]>, { logletId, end }: Segment, { from }: Span): boolean {
  return (held.get(logletId) ?? []).some((ref) => ref.from <= from && ref.end === end);
}

function toResult(
  chain: Chain,
  done: readonly SegmentOutcome[],
  { gaps, doubts }: { readonly gaps: Span[]; readonly doubts: readonly Doubt[] },
): ChainOutcome {
  const ordered = [...done].sort((a, b) => a.index - b.index);
  const missing = ordered.flatMap((one) => one.missing);
  const [first] = union(ordered.flatMap((one) => without(one.wanted, one.missing)));
  const unread = ordered.flatMap((one) => one.unread);
  const conflicts = ordered.flatMap(({ conflict }) => conflict ?? []);
  const [doubt] = doubts;
  const message = [
    ...unread.map(({ from, replies }) => `No server returned position ${from}: ${describeReplies(replies)}.`),
    ...(doubt === undefined ? [] : [describeDoubt(chain.logId, doubt)]),
  ].join(' ');
  return {
    logId: chain.logId,
    outcome: missing.length > 0 || doubt !== undefined ? 'partly' : 'done',
    from: first?.from ?? chain.trimPoint,
    upTo: first?.to ?? chain.trimPoint,
    determined: ordered.findLast(({ wanted }) => wanted.from < wanted.to)?.wanted.to ?? chain.trimPoint,
    segments: chain.segments.length,
    whole: ordered.filter((one) => one.whole).length,
    ...(gaps.length > 0 && { gaps }),
    ...(doubt !== undefined && { unknownFrom: doubt.from }),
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
   * `partly` means that no server returns the entries in `missing`, that they contradict an earlier backup,
   * or that the log's tail is unknown. `refused` means that nothing of this log was written, and
   * `problem` gives the reason.
   */
  outcome: z.enum(['done', 'partly', 'refused']),
  /** The backup has every entry from this position to `upTo`, except for those in `gaps`. */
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
  /** The positions that the log itself lacks, because an operator gave them up. */
  gaps: z.array(z.object({ from: positionSchema, to: positionSchema })).exactOptional(),
  /** Entries from this position on may have been acknowledged, but too few servers answer to confirm them. */
  unknownFrom: positionSchema.exactOptional(),
  problem: z.object({ code: z.string(), message: z.string() }).exactOptional(),
});

export type LogDataBackup = z.output<typeof logDataBackupSchema>;
