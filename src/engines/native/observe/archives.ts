import { without } from '../../../core/archive.ts';
import { isFailure, reasonOf } from '../../../core/errors.ts';
import type { ChainEvidence, Observation, ObservedArchive } from '../../../core/evidence.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import type { Segment } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Piece } from '../../../repository/native/resolve/cover.ts';
import { listArchivedNeeds } from '../../../repository/native/resolve/needs.ts';
import { Resolver } from '../../../repository/native/resolve/resolver.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { eachLog } from '../manyLogs.ts';

/** A chain only claims that the repository holds a restored segment. This file checks the claim (protocol §9). */

interface ArchivedSegment {
  readonly logId: LogId;
  readonly segment: Segment;
}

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
    const damage = await KnownDamage.read(source.repository, source.clusterId);
    // The new archive has no cached manifest, which would hide its loss.
    const resolver = new Resolver(
      new LogArchive({ repository: source.repository, clusterId: source.clusterId }),
    );
    await resolver.outline();
    return await eachLog(segments, (one) => examine(resolver, one, ({ key }) => damage.has(key)));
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
  const resolver = new Resolver(new LogArchive(archive));
  const read = await unlessUnreachable(segments, () =>
    TaskPool.each(segments, 1, (one) => examine(resolver, one, () => true)),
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
      else found.set(segment.logletId, { logId, segment });
    }
  return [...found.values()];
}

async function examine(
  resolver: Resolver,
  { logId, segment }: ArchivedSegment,
  isRead: (piece: Piece) => boolean,
): Promise<ObservedArchive> {
  const spans = await TaskPool.each(listArchivedNeeds(resolver.archive, logId, segment), 1, async (need) =>
    without(need, (await resolver.verify(need, isRead)).holes),
  );
  return { logletId: segment.logletId, spans: spans.flat() };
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
