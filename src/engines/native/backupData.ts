import { z } from 'zod';
import { coverageOf, type DataObject, type Span, without } from '../../core/archive.ts';
import { type Chain, type Entry, endOfSegment, type Segment } from '../../core/chain.ts';
import { positionSchema } from '../../core/codec/common.ts';
import { largest } from '../../core/compare.ts';
import { DrError, ignorePortError, messageOf } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { joined } from '../../core/reconstruct/segments.ts';
import { describeReplies, type Reply } from '../../log/client/askAll.ts';
import type { LogContext } from '../../log/client/context.ts';
import { commitBound, endIsFinal, isKnownActive } from '../../log/client/finality.ts';
import type { Loglet } from '../../log/client/loglets/loglet.ts';
import { openLoglet } from '../../log/client/loglets/loglets.ts';
import { entryBytes, type SegmentRef } from '../../repository/data/format.ts';
import type { LogArchive } from '../../repository/data/LogArchive.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { type Cluster, logContext } from './cluster.ts';

export interface DataBackupDeps {
  readonly cluster: Cluster;
  readonly archive: LogArchive;
}

/** Objects on their way at a time: what a backup holds in memory, twice. */
const UPLOADS = 4;
/** Segments worked on at a time: many small ones are not one round trip each. */
const SEGMENTS = 4;

/**
 * The entries of these logs, as far as they are determined. A log that fails stops none of the others, and a segment that
 * cannot be read none of its log's.
 */
export async function backupData(
  { cluster, archive }: DataBackupDeps,
  logs: readonly LogId[],
): Promise<LogDataBackup[]> {
  const results: LogDataBackup[] = [];
  for (const logId of logs) {
    const stage = cluster.reporter.stage(`backing up the entries of log ${logId}`);
    try {
      const result = await backupLog({ cluster, archive }, logId, (detail) => stage.update(detail));
      stage.done(`${result.sentObjects} objects, ${result.sentBytes} bytes`);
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
  { cluster, archive }: DataBackupDeps,
  logId: LogId,
  progress: (detail: string) => void,
): Promise<LogDataBackup> {
  const ctx = logContext(cluster, logId);
  const chain = await ctx.view.fromRegister();
  const held = byLoglet(await archive.segments(logId));
  const segments = await wantedSegments(ctx, chain);
  const uploads = new TaskPool(UPLOADS);
  const pool = new TaskPool(SEGMENTS);
  const done: SegmentDone[] = [];
  let sentBytes = 0;
  let sentObjects = 0;
  for (const { segment, wanted, final } of segments) {
    if (isHeld(held, segment, wanted)) {
      done.push({ ...segment, wanted, gaps: [], unread: [], whole: true });
      continue;
    }
    await pool.begin(async () => {
      const work = {
        archive,
        logId,
        wanted,
        final,
        uploads,
        loglet: openLoglet(segment, cluster.logServers),
        progress: ({ sizeBytes }: { sizeBytes: number }) => {
          sentObjects += 1;
          sentBytes += sizeBytes;
          progress(`segment ${segment.index}, ${sentBytes} bytes sent`);
        },
      };
      done.push(await backupSegment(work));
    });
  }
  await pool.end();
  return toResult(chain, done, { sentObjects, sentBytes });
}

interface Wanted {
  readonly segment: Segment;
  readonly wanted: Span;
  readonly final: boolean;
}

/** What of each segment is determined, by this client's own look: nothing else is ever called backed up. */
async function wantedSegments(ctx: LogContext, chain: Chain): Promise<Wanted[]> {
  const wanted: Wanted[] = [];
  for (const segment of chain.segments) {
    const from = segment.start > chain.trimPoint ? segment.start : chain.trimPoint;
    // Read in place already: there is no server to read it from.
    if (segment.kind === 'archive') continue;
    const final = await endIsFinal(ctx, chain, segment);
    const to = final && segment.end !== undefined ? segment.end : await determined(ctx, segment);
    if (from < to) wanted.push({ segment, wanted: { from, to }, final });
  }
  return wanted;
}

/** What was acknowledged, a commit quorum holds, or a store was told: never what might be acknowledged, and might not. */
async function determined(ctx: LogContext, segment: Segment): Promise<Position> {
  const loglet = openLoglet(segment, ctx.logServers);
  const end = endOfSegment(segment);
  const [answers, acknowledged] = await Promise.all([
    loglet.states(),
    end === undefined ? acknowledgedBy(loglet) : undefined,
  ]);
  // With one member down, the others may not have been told yet.
  const reported = acknowledged !== undefined && acknowledged > segment.start ? acknowledged : segment.start;
  if (!(await isKnownActive(ctx, segment, answers))) return reported;
  const known = answers.copies.map(({ state }) => state.knownCommitted);
  const bound = known.reduce(largest, largest(reported, commitBound(segment, answers.copies)));
  return end !== undefined && bound > end ? end : bound;
}

async function acknowledgedBy(loglet: Loglet): Promise<Position | undefined> {
  const answer = await ignorePortError(() => loglet.acknowledgedTail());
  return answer?.ok ? answer.value.tail : undefined;
}

function byLoglet(refs: readonly SegmentRef[]): Map<LogletId, SegmentRef[]> {
  const map = new Map<LogletId, SegmentRef[]>();
  for (const ref of refs) map.set(ref.logletId, [...(map.get(ref.logletId) ?? []), ref]);
  return map;
}

function isHeld(held: Map<LogletId, SegmentRef[]>, { logletId, end }: Segment, { from }: Span): boolean {
  return (held.get(logletId) ?? []).some((ref) => ref.from <= from && ref.end === end);
}

function toResult(
  chain: Chain,
  done: readonly SegmentDone[],
  sent: { readonly sentObjects: number; readonly sentBytes: number },
): LogDataBackup {
  const ordered = [...done].sort((a, b) => a.index - b.index);
  const missing = ordered.flatMap((one) => one.gaps);
  const held = ordered.flatMap(({ wanted, gaps }) => without(wanted, gaps));
  const [first] = joined(held);
  const unread = ordered.flatMap((one) => one.unread.map(({ from, replies }) => ({ from, replies })));
  const message = unread
    .map(({ from, replies }) => `Position ${from} is given by no server: ${describeReplies(replies)}.`)
    .join(' ');
  return {
    logId: chain.logId,
    outcome: missing.length > 0 ? 'partly' : 'done',
    from: first?.from ?? chain.trimPoint,
    upTo: first?.to ?? chain.trimPoint,
    determined: ordered.at(-1)?.wanted.to ?? chain.trimPoint,
    segments: chain.segments.length,
    whole: ordered.filter((one) => one.whole).length,
    ...sent,
    missing: missing.map(({ from, to }) => ({ from, to })),
    ...(message !== '' && { problem: { code: 'E_UNREACHABLE', message } }),
  };
}

interface SegmentWork {
  readonly archive: LogArchive;
  readonly logId: LogId;
  readonly loglet: Loglet;
  /** What is determined of it, and not trimmed. */
  readonly wanted: Span;
  /** Its end cannot move any more, so that a manifest may say that it is whole. */
  readonly final: boolean;
  /** Uploads of all segments share them. */
  readonly uploads: TaskPool;
  readonly progress: (object: DataObject) => void;
}

interface SegmentDone {
  readonly index: number;
  readonly wanted: Span;
  readonly gaps: readonly Span[];
  readonly unread: readonly Unread[];
  /** A manifest says that it is whole. */
  readonly whole: boolean;
}

/**
 * Brings into the repository what of a segment is not there: first objects, each durable by itself, then the manifest.
 * Killed anywhere, the next run finds the objects by their names and goes on; what is there is not sent again.
 */
async function backupSegment(work: SegmentWork): Promise<SegmentDone> {
  const { archive, logId, wanted, loglet } = work;
  const { segment } = loglet;
  const there = mergeable(archive, await archive.objects(logId, segment.logletId), wanted);
  const added: DataObject[] = [];
  const unread: Unread[] = [];
  for (const gap of coverageOf(there, wanted).gaps) {
    const left = await fill(work, gap, added);
    if (left !== undefined) unread.push(left);
  }
  const { used, gaps } = coverageOf([...there, ...added], wanted);
  const end = segment.end;
  const whole = work.final && gaps.length === 0 && end !== undefined;
  if (whole) {
    const held = { spans: [wanted], objects: used };
    await archive.putManifest(logId, { ...segment, end }, held);
  }
  return { index: segment.index, wanted, gaps, unread, whole };
}

/** So many small objects in a row at the end are written again as one: what a backup that follows leaves. */
const SMALL_ONES = 32;

/** What is there, less what is better written again. The small ones stay until a prune: a manifest may name them. */
function mergeable(archive: LogArchive, there: readonly DataObject[], wanted: Span): readonly DataObject[] {
  const { used, gaps } = coverageOf(there, wanted);
  const lastLarge = used.findLastIndex(({ sizeBytes }) => sizeBytes >= archive.objectBytes);
  const small = used.slice(lastLarge + 1);
  const first = small[0];
  if (
    small.length < SMALL_ONES ||
    first === undefined ||
    gaps.some(({ to }) => to > first.from && to < wanted.to)
  )
    return there;
  return there.filter(({ from, to }) => from < first.from || to > (small.at(-1)?.to ?? 0n));
}

/** Cuts a gap into objects, and resolves when all of them are durable. */
async function fill(work: SegmentWork, gap: Span, added: DataObject[]): Promise<Unread | undefined> {
  const pending: Promise<void>[] = [];
  const send = async (entries: readonly Entry[]) => {
    const { archive, logId, loglet, uploads, progress } = work;
    await uploads.begin(() => {
      const sent = archive.putObject(logId, loglet.segment.logletId, entries).then((object) => {
        added.push(object);
        progress(object);
      });
      // Thrown below, when all of them have ended; until then it must not count as unhandled.
      sent.catch(() => {});
      pending.push(sent);
      return sent;
    });
  };
  const reading = readSpan(work.loglet, gap);
  let entries: Entry[] = [];
  let bytes = 0;
  for (;;) {
    const read = await reading.next();
    if (read.done === true) {
      if (entries.length > 0) await send(entries);
      await Promise.all(pending);
      return read.value;
    }
    for (const entry of read.value) {
      entries.push(entry);
      bytes += entryBytes(entry);
      if (bytes < work.archive.objectBytes) continue;
      await send(entries);
      entries = [];
      bytes = 0;
    }
  }
}

/** No server gives the entry there. */
interface Unread extends Span {
  readonly replies: readonly Reply<unknown>[];
}

/**
 * The entries of a span that the caller knows to be determined, a chunk at a time; the next one is asked for while one
 * is worked on. Returns what could not be read, at once: behind a hole nothing is looked for.
 */
async function* readSpan(
  loglet: Loglet,
  { from, to }: Span,
): AsyncGenerator<readonly Entry[], Unread | undefined> {
  const ask = (position: bigint) => {
    const asked = loglet.read({ from: position, to, determined: true });
    // Thrown where it is awaited; until then it must not count as unhandled.
    asked.catch(() => {});
    return asked;
  };
  let next = from;
  let asked = next < to ? ask(next) : undefined;
  while (asked !== undefined) {
    const found = await asked;
    if (found.read === 'none') return { from: next, to, replies: found.replies };
    next += BigInt(found.entries.length);
    asked = next < to ? ask(next) : undefined;
    yield found.entries;
  }
  return undefined;
}

/** What a backup of a log's entries came to. */
export const logDataBackupSchema = z.object({
  logId: z.string(),
  /** `partly`: no server gives what is `missing`. `refused`: nothing of this log was written, and `problem` says why. */
  outcome: z.enum(['done', 'partly', 'refused']),
  /** Held without a hole from here, up to `upTo`. */
  from: positionSchema,
  upTo: positionSchema.nullable(),
  /** Up to where entries were known to be determined: the end of what a backup may hold. */
  determined: positionSchema.nullable(),
  segments: z.number(),
  /** Segments of which a manifest says that they are whole. */
  whole: z.number(),
  /** By this run. */
  sentObjects: z.number(),
  sentBytes: z.number(),
  missing: z.array(z.object({ from: positionSchema, to: positionSchema })),
  problem: z.object({ code: z.string(), message: z.string() }).exactOptional(),
});

export type LogDataBackup = z.output<typeof logDataBackupSchema>;
