import { coverageOf, type DataObject, type Span, without } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import type { Chain, Entry, Segment } from '../../../core/native/chain.ts';
import { LOGLET_TRAITS } from '../../../core/native/logletKinds.ts';
import { MERGE_LIMITS, MergePlanner } from '../../../core/native/merging.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { DataObjectBuilder, entryBytes } from '../../../repository/native/data/dataObject.ts';
import type { MergeOutcome } from '../../../repository/native/data/merge.ts';
import { mergeObjects } from '../../../repository/native/data/merge.ts';
import { listHidden, listLoglet } from '../../../repository/native/moments/stored.ts';
import type { TaskPool } from '../../../system/concurrency.ts';
import { readSpan, type Unread } from '../client/readSpan.ts';
import type { DataBackup } from '../cluster.ts';
import { type Comparison, compareWithBackup, type Depth } from '../observe/compareBackup.ts';
import { findAbsent } from '../observe/gaps.ts';

interface SegmentWork extends DataBackup {
  readonly chain: Chain;
  readonly segment: Segment;
  /** The range of the segment that is determined and not trimmed. */
  readonly wanted: Span;
  /** The gaps of the log. They are neither read nor reported as missing. */
  readonly gaps: readonly Span[];
  /** True if the segment's end can no longer move, so a manifest may declare the segment complete. */
  readonly final: boolean;
  /** The upload pool that all segments share. */
  readonly uploads: TaskPool;
  readonly progress: (segment: Segment, object: DataObject) => void;
}

export interface SegmentOutcome {
  readonly index: number;
  readonly wanted: Span;
  readonly missing: readonly Span[];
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
  const { archive, chain, wanted, segment } = work;
  const { logId } = chain;
  const { index, logletId } = segment;
  const { mayReassignPositions } = LOGLET_TRAITS[segment.kind];
  const { objects, pages } = await listLoglet(archive, { logId, logletId }, () => !mayReassignPositions);
  // Readers get an archived segment from the repository, so its objects are the log's own entries.
  const compared: Comparison =
    segment.kind === 'archive' ? { isComplete: true } : await compare(work, objects);
  const refused = { index, wanted, unread: [], whole: false };
  if (compared.difference !== undefined) {
    const { from } = compared.difference;
    const conflict =
      `The repository holds different entries of segment ${index} than the servers, ` +
      `starting at position ${from}.`;
    const missing = [{ from, to: largest(wanted.to, from + 1n) }];
    return { ...refused, missing, conflict };
  }
  if (compared.rolledBack !== undefined) {
    const { from, to } = compared.rolledBack;
    const conflict =
      `Segment ${index} ends at ${from} on its servers, ` +
      `but the repository holds its entries up to ${to}.`;
    return { ...refused, missing: [compared.rolledBack], conflict };
  }
  const added: DataObject[] = [];
  const unread: Unread[] = [];
  for (const span of without(wanted, [...work.gaps, ...pages, ...objects])) {
    const left = await fillAround(work, span, added);
    if (left !== undefined) unread.push(left);
  }
  const stored = [...objects, ...added];
  const merge = segment.kind === 'archive' || work.skipsMerging ? undefined : await mergeNewest(work, stored);
  if (merge?.outcome === 'merged') stored.push(merge.object);
  // The archive hides an object as soon as it is found damaged, so another pass uploads its entries again.
  if (merge?.outcome === 'damaged' && archive.repository.hiddenKeys?.().includes(merge.key))
    return await backupSegment(work);
  const { used, gaps } = coverageOf(stored, wanted);
  const missing = gaps.flatMap((span) => without(span, [...work.gaps, ...pages]));
  const end = segment.end;
  // A segment with a manifest is not compared again, so the manifest waits for the comparison if entries can
  // differ.
  const isCompared = compared.isComplete || !mayReassignPositions;
  const whole = work.final && isCompared && gaps.length === 0 && end !== undefined;
  if (whole) {
    const held = { spans: [wanted], objects: used };
    await archive.putManifest(logId, { ...segment, end }, held);
  }
  return { index, wanted, missing, unread: missing.length > 0 ? unread : [], whole };
}

/**
 * The name of a damaged object still has the digest of its entries. If the servers hold other entries, uploading them
 * would change the older moments, which name only positions.
 */
async function compare(work: SegmentWork, objects: readonly DataObject[]): Promise<Comparison> {
  const { archive, chain, segment } = work;
  const damaged = await listHidden(archive, { logId: chain.logId, logletId: segment.logletId });
  const compareWith = (some: readonly DataObject[], depth: Depth): Promise<Comparison> =>
    compareWithBackup(work, chain, { segment, objects: some, depth });
  const ofDamaged = await compareWith(damaged, 'all');
  if (ofDamaged.difference !== undefined || ofDamaged.rolledBack !== undefined) return ofDamaged;
  return await compareWith(objects, 'held');
}

/** Frequent backups leave many small objects. Only the newest are merged, because a follower merges a backlog. */
async function mergeNewest(
  { archive, chain, segment, wanted, progress }: SegmentWork,
  stored: readonly DataObject[],
): Promise<MergeOutcome | undefined> {
  const planner = new MergePlanner({
    ...MERGE_LIMITS,
    smallBytes: Math.min(MERGE_LIMITS.smallBytes, archive.objectBytes),
  });
  for (const object of coverageOf(stored, wanted).used) if (object.to <= wanted.to) planner.add(object);
  const span = planner.finish().at(-1);
  if (span === undefined) return undefined;
  const result = await mergeObjects(archive, { logId: chain.logId, logletId: segment.logletId, ...span });
  if (result.outcome === 'merged') progress(segment, result.object);
  return result;
}

/** Like `fill`, but continues after unreadable entries with those that the servers still hold. */
async function fillAround(work: SegmentWork, span: Span, added: DataObject[]): Promise<Unread | undefined> {
  const unread = await fill(work, span, added);
  if (unread === undefined) return undefined;
  const { absent } = await findAbsent(work.cluster, work.segment, unread);
  for (const rest of without(unread, absent)) await fill(work, rest, added);
  return unread;
}

/** Uploads a span as one or more objects, and resolves when all of them are durable. */
function fill(work: SegmentWork, gap: Span, added: DataObject[]): Promise<Unread | undefined> {
  const { segment, cluster } = work;
  const reading = readSpan(storesOf(segment, cluster.logServers), gap, cluster.clock);
  return cluster.budget.takeForReading(gap.to - gap.from, reading, (chunks) =>
    upload(work, { gap, chunks }, added),
  );
}

async function upload(
  work: SegmentWork,
  { gap, chunks }: { readonly gap: Span; readonly chunks: ReturnType<typeof readSpan> },
  added: DataObject[],
): Promise<Unread | undefined> {
  const pending: Promise<void>[] = [];
  /** A builder whose object is durable, and whose memory can be reused. */
  const spare: DataObjectBuilder[] = [];
  const send = async (builder: DataObjectBuilder) => {
    const { archive, cluster, uploads, progress } = work;
    const endUpload = await cluster.budget.enterUpload(builder.entryBytes);
    const put = async (): Promise<void> => {
      const object = await archive.putEncoded(builder.finish()).finally(endUpload);
      added.push(object);
      spare[0] = builder;
      progress(work.segment, object);
    };
    const begin = (): Promise<void> => {
      const sent = put();
      // The error is thrown below, where the uploads are awaited. Until then it must not count as an
      // unhandled rejection.
      sent.catch(() => {});
      pending.push(sent);
      return sent;
    };
    await uploads.begin(begin).catch((error: unknown) => {
      endUpload();
      throw error;
    });
  };
  let builder: DataObjectBuilder | undefined;
  for (;;) {
    const read = await chunks.next();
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
  }
}

/** A follower writes many small objects, so the size is estimated from the first entry. */
function startObject(
  { archive, chain, segment }: SegmentWork,
  first: Entry,
  gap: Span,
  previous?: DataObjectBuilder,
): DataObjectBuilder {
  const { clusterId, objectBytes } = archive;
  const head = { clusterId, logId: chain.logId, logletId: segment.logletId, from: first.position };
  const remainingBytes = entryBytes(first) * Number(gap.to - first.position);
  // The last entry usually ends beyond the target size.
  return new DataObjectBuilder(
    head,
    Math.min(remainingBytes, objectBytes + Math.ceil(objectBytes / 32)),
    previous,
  );
}
