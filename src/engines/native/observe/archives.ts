import { type ArchiveRef, type DataObject, within } from '../../../core/archive.ts';
import type { Segment } from '../../../core/chain.ts';
import { isFailure, reasonOf } from '../../../core/errors.ts';
import type { ChainEvidence, Observation, ObservedArchive } from '../../../core/evidence.ts';
import { compareMoments } from '../../../core/generation.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { allDataPrefix, decodeDataManifest, objectKey } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { readObject } from '../../../repository/repository.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';

/** A chain only claims that the repository holds a restored segment. This file checks the claim (protocol §9). */

interface ArchivedSegment {
  readonly logId: LogId;
  readonly segment: Segment;
  readonly ref: ArchiveRef;
}

const PARALLEL_MANIFESTS = 8;
const PARALLEL_DOWNLOADS = 4;

/**
 * Reads the manifest of each archive and lists its objects. Like a copy on a server, an object is taken to be
 * intact unless a read has found it damaged. `source` is the repository, or the reason why there is none.
 */
export async function listArchives(
  source: LogArchive | string,
  chains: readonly ChainEvidence[],
): Promise<ObservedArchive[]> {
  const segments = findArchivedSegments(chains);
  if (segments.length === 0) return [];
  if (typeof source === 'string') return toUnreachable(segments, source);
  return await unlessUnreachable(segments, async () => {
    const { clusterId, repository } = source;
    const { intact, problems } = await KnownDamage.read(repository, clusterId);
    const damaged = new Set(problems.map(({ key }) => key));
    const keys = new Set(await toArray(intact.list(allDataPrefix(clusterId))));
    return await TaskPool.each(segments, PARALLEL_MANIFESTS, (one) =>
      examine(source, one, async (object) => {
        const { logletId } = one.segment;
        const key = objectKey(clusterId, one.logId, logletId, object);
        return damaged.has(key) ? await source.isRecoverable(one.logId, logletId, object) : keys.has(key);
      }),
    );
  });
}

/** Downloads every object of the selected archives, for a decision that must not rest on a listing. */
export async function withArchivesRead(
  archive: LogArchive | undefined,
  observation: Observation,
  isSelected: (one: ArchivedSegment) => boolean,
): Promise<Observation> {
  const segments = findArchivedSegments(observation.chains).filter(isSelected);
  if (archive === undefined || segments.length === 0) return observation;
  const read = await unlessUnreachable(segments, () =>
    TaskPool.each(segments, 1, (one) =>
      examine(archive, one, (object) => archive.isRecoverable(one.logId, one.segment.logletId, object)),
    ),
  );
  const byLoglet = new Map([...(observation.archives ?? []), ...read].map((one) => [one.logletId, one]));
  return { ...observation, archives: [...byLoglet.values()] };
}

/** The latest chain that lists a segment decides whether it is archived. */
function findArchivedSegments(chains: readonly ChainEvidence[]): ArchivedSegment[] {
  const found = new Map<LogletId, ArchivedSegment>();
  for (const { logId, segments } of chains.map(({ chain }) => chain).sort(compareMoments))
    for (const segment of segments) {
      if (segment.archive === undefined) found.delete(segment.logletId);
      else found.set(segment.logletId, { logId, segment, ref: segment.archive });
    }
  return [...found.values()];
}

async function examine(
  archive: LogArchive,
  { logId, segment, ref }: ArchivedSegment,
  isReadable: (object: DataObject) => Promise<boolean>,
): Promise<ObservedArchive> {
  // The manifest is read from the repository, because a cached one would hide its loss.
  const manifest = await readObject(
    archive.repository,
    archive.manifestKeyAt(logId, segment, ref),
    decodeDataManifest,
  );
  const objects = manifest?.ok && manifest.value.digest === ref.manifest ? manifest.value.objects : [];
  const results = await TaskPool.each(objects, PARALLEL_DOWNLOADS, isReadable);
  const readable = objects.filter((_, index) => results[index]);
  return { logletId: segment.logletId, spans: ref.spans.flatMap((span) => within(span, readable)) };
}

async function unlessUnreachable(
  segments: readonly ArchivedSegment[],
  observe: () => Promise<ObservedArchive[]>,
): Promise<ObservedArchive[]> {
  try {
    return await observe();
  } catch (error) {
    if (!isFailure(error)) throw error;
    return toUnreachable(segments, reasonOf(error));
  }
}

function toUnreachable(segments: readonly ArchivedSegment[], unreachable: string): ObservedArchive[] {
  return segments.map(({ segment }) => ({ logletId: segment.logletId, spans: [], unreachable }));
}
