import { type DataObject, type Span, union, within } from '../../../core/archive.ts';
import { digestOf } from '../../../core/canonical.ts';
import { largest, sumBy } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { findLoglet, findVerdict, type LogState } from '../../../core/findings/native/clusterState.ts';
import { endedSegments } from '../../../core/findings/native/redundancy.ts';
import { type LogId, type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import type { Chain, Segment } from '../../../core/native/chain.ts';
import { liveCopies } from '../../../core/native/reconstruct/candidates.ts';
import { uncoveredInAnyStripe } from '../../../core/native/reconstruct/segments.ts';
import type { RestoredSegment } from '../../../core/native/restoredSegment.ts';
import { plural } from '../../../core/text.ts';
import type { DecodedObject } from '../../../repository/native/data/dataObject.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Piece } from '../../../repository/native/resolve/cover.ts';
import type { Resolver } from '../../../repository/native/resolve/resolver.ts';
import type { Reporter } from '../../../system/ports.ts';

/**
 * A segment that the servers cannot supply completely, and the parts that the repository holds. It is plain
 * data.
 */
export interface SegmentInNeed
  extends Pick<
    RestoredSegment,
    'place' | 'missing' | 'held' | 'objects' | 'bytes' | 'objectsRead' | 'damaged' | 'silent'
  > {
  readonly segment: Segment;
  /** The first position that should be readable: the start of the segment, or the trim point. */
  readonly from: Position;
  /** The first position at which intact objects hold different entries. */
  readonly differs?: Position;
  /** For the last loglet, the highest local tail among the reachable servers. */
  readonly reached?: Position;
}

type RegisteredLog = LogState & { readonly register: Chain };

/**
 * Finds the loglets whose end is final. Either the servers show that now, or a manifest does, since a
 * manifest is written only after the end was seen to be final. Every loglet before a final one is final too.
 * The continuous archive writes no manifests, but a backed-up entry shows that all earlier ends are final.
 */
export async function findFinalLoglets(archive: LogArchive, log: RegisteredLog): Promise<Set<LogletId>> {
  const { logId, segments } = log.register;
  const seen = new Set(endedSegments(log, log.register).map(({ info }) => info.logletId));
  const manifests = await archive.segments(logId);
  const last = segments.findLastIndex(
    ({ logletId, end }) =>
      seen.has(logletId) || manifests.some((one) => one.logletId === logletId && one.end === end),
  );
  const backedUp = new Set((await archive.loglets()).map(({ logletId }) => logletId));
  const lastBackedUp = segments.findLastIndex(({ logletId }) => backedUp.has(logletId));
  return new Set(segments.slice(0, Math.max(last + 1, lastBackedUp)).map(({ logletId }) => logletId));
}

/**
 * Trusts the servers' reports of their copies, but checks every object in the repository, because the verdict
 * depends on it. Changes nothing.
 */
export async function findSegmentsInNeed(
  resolver: Resolver,
  log: RegisteredLog,
  reporter: Reporter,
): Promise<SegmentInNeed[]> {
  const segments: SegmentInNeed[] = [];
  for (const need of listNeeds(log)) {
    const stage = reporter.stage(`reading segment ${need.segment.index} from the repository`);
    const progress = (bytes: number): void => stage.update(`${bytes} bytes`);
    const held = await readHeld(resolver, log.logId, need, progress);
    stage.done(`${plural(held.objects, 'object')}, ${held.bytes} bytes`);
    segments.push({ ...need, ...held });
  }
  return segments;
}

type Holdings = Pick<SegmentInNeed, 'held' | 'objects' | 'bytes' | 'objectsRead' | 'damaged' | 'differs'>;
type Need = Omit<SegmentInNeed, keyof Holdings>;

export function listNeeds(log: RegisteredLog): Need[] {
  const { register, rebuilt } = log;
  return register.segments.flatMap((segment): Need[] => {
    const from = largest(segment.start, register.trimPoint);
    const verdict = findVerdict(log, segment.logletId);
    const silent = [...new Set(verdict?.missing.flatMap((gap) => gap.wouldReturn) ?? [])];
    if (segment.end !== undefined) {
      const missing = verdict?.missing.map((gap) => ({ from: gap.from, to: gap.to })) ?? [];
      return missing.length > 0 ? [{ segment, place: 'ended', from, missing, silent }] : [];
    }
    const last = rebuilt.end?.last;
    const reached = last?.state === 'unsealable' ? last.tailAcceptingLoss : rolledBackTail(log, segment);
    if (reached === undefined) return [];
    const info = findLoglet(log, segment.logletId);
    const copies = info === undefined ? [] : liveCopies(info);
    const answering = new Set(copies.map(({ serverId }) => serverId));
    const missing = reached > from ? uncoveredInAnyStripe({ from, to: reached }, segment, copies) : [];
    const absent = segment.nodeset.map(({ serverId }) => serverId).filter((id) => !answering.has(id));
    return [{ segment, place: 'last', from, missing, silent: absent, reached }];
  });
}

/** The tail of a last loglet that can be sealed, but that ends below its backup. */
function rolledBackTail({ rebuilt, last }: LogState, { loss }: Segment): Position | undefined {
  if (loss === undefined) return rebuilt.beyondEnd.found;
  if (loss.from <= rebuilt.trimPoint) return undefined;
  const stored = last?.live.map(({ state }) => state.localTail) ?? [];
  return stored.length > 0 && stored.every((tail) => tail < loss.from) ? stored.reduce(largest) : undefined;
}

type Progress = (bytes: number) => void;

/** Downloads the objects that the resolver names. It uses others in place of those that do not match their digest. */
async function readHeld(
  resolver: Resolver,
  logId: LogId,
  { segment, from }: Need,
  progress: Progress,
): Promise<Holdings> {
  const { logletId, end = MAX_POSITION } = segment;
  const wanted = { from, to: end };
  const need = await resolver.toCurrentNeed({ logId, logletId, ...wanted });
  const before = new Set(resolver.listUnreadable());
  let bytes = 0;
  const { pieces } = await resolver.verify(
    need,
    () => true,
    ({ object }) => {
      bytes += object.sizeBytes;
      progress(bytes);
    },
  );
  const used = pieces.map(({ object }) => object);
  const own = pieces.filter((piece) => isStoredFor(resolver, piece)).map(({ object }) => object);
  const differs = await whereTheyDiffer(resolver.archive, { logId, logletId, wanted }, own);
  return {
    ...(differs !== undefined && { differs }),
    held: union(pieces),
    objectsRead: namesDigest(used),
    objects: used.length,
    bytes: sumBy(used, ({ sizeBytes }) => sizeBytes),
    damaged: resolver
      .listUnreadable()
      .filter((key) => !before.has(key))
      .sort(),
  };
}

/** Whether the piece's object is among those of the resolver's own cluster, so that a manifest can name it. */
export function isStoredFor({ archive }: Resolver, { holder, isAssembled }: Piece): boolean {
  return holder.clusterId === archive.clusterId && !isAssembled;
}

/**
 * Finds the first position at which two objects differ. The entries of a loglet never change, so objects that
 * cover the same positions must hold the same entries, no matter who backed them up. If they differ, one is
 * forged, and we cannot tell which. The check is cheap, because it compares only the few objects that were
 * not chosen.
 */
async function whereTheyDiffer(
  archive: LogArchive,
  { logId, logletId, wanted }: { readonly logId: LogId; readonly logletId: LogletId; readonly wanted: Span },
  used: readonly DataObject[],
): Promise<Position | undefined> {
  const chosen = new Set(used.map(({ sha256 }) => sha256));
  for (const other of await archive.objects(logId, logletId)) {
    if (chosen.has(other.sha256) || within(wanted, [other]).length === 0) continue;
    const beside = used.filter((one) => one.from < other.to && other.from < one.to);
    const theirs = await readSound(archive, { logId, logletId, object: other });
    if (theirs === undefined) continue;
    for (const one of beside) {
      const ours = await archive.readObject(logId, logletId, one);
      const first = theirs.slice(wanted).findDifference(ours);
      if (first !== undefined) return first;
    }
  }
  return undefined;
}

/** A digest that identifies these objects and their order. */
export function namesDigest(objects: readonly DataObject[]): string {
  return digestOf(objects.map(({ sha256 }) => sha256));
}

/**
 * Reads the entries of an object. Returns `undefined` if the object is missing or does not match its digest.
 */
async function readSound(
  archive: LogArchive,
  { logId, logletId, object }: { logId: LogId; logletId: LogletId; object: DataObject },
): Promise<DecodedObject | undefined> {
  return await ignorePortError(() => archive.readObject(logId, logletId, object), 'corrupt', 'notFound');
}
