import { coverageOf, type DataObject, type Span } from '../../../core/archive.ts';
import type { Chain, Entry } from '../../../core/chain.ts';
import { largest, sumBy } from '../../../core/compare.ts';
import { LOGLET_TRAITS } from '../../../core/logletKinds.ts';
import type { Loglet } from '../../../log/loglets/loglet.ts';
import { DataObjectBuilder, entryBytes } from '../../../repository/native/data/dataObject.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { TaskPool } from '../../../system/concurrency.ts';
import { discardTransferred } from '../../../system/garbage.ts';
import { readSpan, type Unread } from '../client/readSpan.ts';
import type { DataBackup } from '../cluster.ts';
import { compareWithBackup } from '../observe/compareBackup.ts';

interface SegmentWork extends DataBackup {
  readonly chain: Chain;
  readonly loglet: Loglet;
  /** The range of the segment that is determined and not trimmed. */
  readonly wanted: Span;
  /** True if the segment's end can no longer move, so a manifest may declare the segment complete. */
  readonly final: boolean;
  /** The upload pool that all segments share. */
  readonly uploads: TaskPool;
  readonly progress: (object: DataObject) => void;
}

export interface SegmentOutcome {
  readonly index: number;
  readonly wanted: Span;
  readonly gaps: readonly Span[];
  readonly unread: readonly Unread[];
  /** True if a manifest declares the segment complete. */
  readonly whole: boolean;
  /** Explains how the segment contradicts its earlier backup. Nothing of it was uploaded. */
  readonly conflict?: string;
}

/**
 * Uploads the parts of a segment that the repository lacks: first the objects, each durable by itself, then
 * the manifest. If the backup is killed at any point, the next run finds the objects by name and resumes
 * without sending them again.
 *
 * The names alone do not show that the objects hold the entries which the servers have now, so they are
 * compared first.
 */
export async function backupSegment(work: SegmentWork): Promise<SegmentOutcome> {
  const { archive, chain, wanted, loglet } = work;
  const { logId } = chain;
  const { segment } = loglet;
  const { index } = segment;
  const objects = await archive.objects(logId, segment.logletId);
  const compared = await compareWithBackup(work, chain, { segment, objects, depth: 'held' });
  const refused = { index, wanted, unread: [], whole: false };
  if (compared.difference !== undefined) {
    const { from } = compared.difference;
    const conflict =
      `The repository holds different entries of segment ${index} than the servers, ` +
      `starting at position ${from}.`;
    const gaps = [{ from, to: largest(wanted.to, from + 1n) }];
    return { ...refused, gaps, conflict };
  }
  if (compared.rolledBack !== undefined) {
    const { from, to } = compared.rolledBack;
    const conflict =
      `Segment ${index} ends at ${from} on its servers, ` +
      `but the repository holds its entries up to ${to}.`;
    return { ...refused, gaps: [compared.rolledBack], conflict };
  }
  const there = mergeable(archive, objects, wanted);
  const added: DataObject[] = [];
  const unread: Unread[] = [];
  for (const gap of coverageOf(there, wanted).gaps) {
    const left = await fill(work, gap, added);
    if (left !== undefined) unread.push(left);
  }
  const { used, gaps } = coverageOf([...there, ...added], wanted);
  const end = segment.end;
  // A segment with a manifest is not compared again, so the manifest waits for the comparison if entries can
  // differ.
  const isCompared = compared.isComplete || !LOGLET_TRAITS[segment.kind].mayReassignPositions;
  const whole = work.final && isCompared && gaps.length === 0 && end !== undefined;
  if (whole) {
    const held = { spans: [wanted], objects: used };
    await archive.putManifest(logId, { ...segment, end }, held);
  }
  return { index, wanted, gaps, unread, whole };
}

/**
 * If a segment ends with this many consecutive small objects, as a follower leaves them, they are rewritten
 * as one.
 */
const SMALL_ONES = 32;

/**
 * Returns the existing objects, minus the small ones that should be rewritten. Those stay in the repository
 * until a prune, because a manifest may name them.
 */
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

/** Uploads a gap as one or more objects, and resolves when all of them are durable. */
async function fill(work: SegmentWork, gap: Span, added: DataObject[]): Promise<Unread | undefined> {
  const pending: Promise<void>[] = [];
  /** The builders whose objects are durable, and whose memory can be reused. */
  const spare: DataObjectBuilder[] = [];
  const send = async (builder: DataObjectBuilder) => {
    const { archive, uploads, progress } = work;
    await uploads.begin(() => {
      const sent = archive.putEncoded(builder.finish()).then((object) => {
        added.push(object);
        spare.push(builder);
        progress(object);
      });
      // The error is thrown below, where the uploads are awaited. Until then it must not count as an
      // unhandled rejection.
      sent.catch(() => {});
      pending.push(sent);
      return sent;
    });
  };
  const reading = readSpan(work.loglet, gap, work.cluster.clock);
  let builder: DataObjectBuilder | undefined;
  for (;;) {
    const read = await reading.next();
    if (read.done === true) {
      if (builder !== undefined) await send(builder);
      await Promise.all(pending);
      return read.value;
    }
    for (const entry of read.value) {
      builder ??= startObject(work, entry, gap, spare.pop());
      builder.add(entry);
      if (builder.entryBytes < work.archive.objectBytes) continue;
      await send(builder);
      builder = undefined;
    }
    // Each response was received in pieces, and then joined.
    discardTransferred(2 * sumBy(read.value, entryBytes));
  }
}

/** A follower writes many small objects, so the size is estimated from the first entry. */
function startObject(
  { archive, chain, loglet }: SegmentWork,
  first: Entry,
  gap: Span,
  previous?: DataObjectBuilder,
): DataObjectBuilder {
  const { clusterId, objectBytes } = archive;
  const head = { clusterId, logId: chain.logId, logletId: loglet.segment.logletId, from: first.position };
  const remainingBytes = entryBytes(first) * Number(gap.to - first.position);
  // The last entry usually ends beyond the target size.
  return new DataObjectBuilder(
    head,
    Math.min(remainingBytes, objectBytes + Math.ceil(objectBytes / 32)),
    previous,
  );
}
