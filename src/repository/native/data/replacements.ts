import { coverageOf, type DataObject, type Span, within, without } from '../../../core/archive.ts';
import { findSegment } from '../../../core/chain.ts';
import { ascending } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import { LOGLET_TRAITS } from '../../../core/logletKinds.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import type { Repository } from '../../repository.ts';
import type { NativePoint } from '../../restorePoint.ts';
import { documentRefs, newestFirst } from '../snapshots/read.ts';
import { dataPrefix, objectKey, objectsPrefix, SET_ASIDE } from './format.ts';
import { LogArchive } from './logArchive.ts';

type PointLog = NativePoint['logs'][number];
type PointSegment = PointLog['segments'][number];
type CutKind = 'point' | 'moment';

const LOGS_AT_A_TIME = 8;
const MANIFESTS_AT_A_TIME = 8;

/**
 * Makes a point use other objects of the same loglet where its own are missing or known to be damaged. After a
 * trim, a backup can upload only the untrimmed part of a lost object, which has another digest. `view` must come
 * from `viewForRestore`, because the new manifests are written to it.
 */
export async function withReplacements(
  view: Repository,
  point: NativePoint,
  kind: CutKind,
): Promise<NativePoint> {
  const clusterId = point.cluster.id;
  const damage = await ignorePortError(() => KnownDamage.read(view, clusterId));
  // The manifests of a moment were just made from a listing, so none of its objects is missing.
  if (kind === 'moment' && !damage?.problems.length) return point;
  const intact = new LogArchive({ repository: damage?.intact ?? view, clusterId });
  const scratch = intact.withRepository(view);
  const logs = await TaskPool.each(point.logs, LOGS_AT_A_TIME, async (log) => {
    const { logId } = log;
    const keys = new Set(await toArray(intact.repository.list(dataPrefix(clusterId, logId))));
    const segments = await TaskPool.each(log.segments, MANIFESTS_AT_A_TIME, async (segment) => {
      const { logletId } = segment;
      const lost = await findLostSpans(scratch, segment, (object) =>
        keys.has(objectKey(clusterId, logId, logletId, object)),
      );
      if (lost.length === 0) return segment;
      if (kind === 'point' && !(await hasFixedEntries(intact, logId, logletId))) return segment;
      return await replaceSpans(scratch, logId, segment, {
        lost,
        objects: await intact.objects(logId, logletId),
      });
    });
    return { ...log, segments: segments.flat() };
  });
  return { ...point, logs };
}

async function findLostSpans(
  archive: LogArchive,
  { manifest: { key, digest }, from, to }: PointSegment,
  isUsable: (object: DataObject) => boolean,
): Promise<Span[]> {
  const manifest = await ignorePortError(() => archive.manifest(key, digest), 'corrupt', 'notFound');
  if (manifest === undefined) return [{ from, to }];
  const unusable = coverageOf(manifest.objects, { from, to }).used.filter((object) => !isUsable(object));
  return within({ from, to }, unusable);
}

async function replaceSpans(
  scratch: LogArchive,
  logId: LogId,
  segment: PointSegment,
  { lost, objects }: { readonly lost: readonly Span[]; readonly objects: readonly DataObject[] },
): Promise<PointSegment[]> {
  const { logletId } = segment;
  const replaced: PointSegment[] = [];
  for (const span of lost.flatMap((one) => without(one, coverageOf(objects, one).gaps))) {
    const manifest = await scratch.putPage({ logId, logletId }, span, coverageOf(objects, span).used);
    replaced.push({ logletId, ...span, manifest });
  }
  const kept = without(segment, replaced).map((span) => ({ ...segment, ...span }));
  return [...kept, ...replaced].sort((a, b) => ascending(a.from, b.from));
}

/**
 * Whether a chain snapshot shows that the loglet is of a kind that never assigns a position twice. Even such a loglet
 * does so if its sequencer's memory is rolled back, so a loglet with dismissed objects does not count.
 */
export async function hasFixedEntries(
  archive: LogArchive,
  logId: LogId,
  logletId: LogletId,
): Promise<boolean> {
  for await (const key of archive.repository.list(objectsPrefix(archive.clusterId, logId, logletId)))
    if (key.endsWith(SET_ASIDE)) return false;
  for await (const item of newestFirst(archive, await documentRefs(archive, logId))) {
    const segment = 'document' in item ? findSegment(item.document.chain, logletId) : undefined;
    // An archived segment does not say what kind its loglet was.
    if (segment !== undefined && segment.kind !== 'archive')
      return !LOGLET_TRAITS[segment.kind].mayReassignPositions;
  }
  return false;
}
