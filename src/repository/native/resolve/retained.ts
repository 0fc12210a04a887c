import { largest, smallest } from '../../../core/compare.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withoutKnownDamage } from '../../checks/knownDamage.ts';
import { RestorePoints } from '../../restorePoints.ts';
import { LogArchive } from '../data/logArchive.ts';
import { Recent } from '../data/recent.ts';
import type { ArchiveLocation } from '../location.ts';
import type { PeriodPrune } from '../moments/prune.ts';
import { findNeededByAllMoments } from '../moments/retention.ts';
import type { SnapshotRef } from '../snapshots/format.ts';
import type { Need } from './needs.ts';
import { Resolver } from './resolver.ts';
/** Beyond every position. */
export const NEVER: Position = 1n << 63n;

/** The parts of one log's backups that the cluster's restore points need. */
export interface PointNeeds {
  /** The first position that any point holds. */
  readonly from: Position;
  /** The needs of the points, by the key of their manifest. */
  readonly manifests: ReadonlyMap<string, Need>;
  /**
   * How far each loglet reaches in the oldest unnamed point, if there is a newer one too. A point that is
   * still being written reaches at least as far.
   */
  readonly reached: ReadonlyMap<LogletId, Position>;
}

/** Returns `undefined` if a point is damaged, because its needs are then unknown. */
export async function neededByPoints({
  repository,
  clusterId,
}: ArchiveLocation): Promise<ReadonlyMap<LogId, PointNeeds> | undefined> {
  const points = new RestorePoints(repository);
  const refs = await points.list(clusterId);
  const unnamed = refs.filter(({ name }) => name === undefined);
  const needed = new Map<
    LogId,
    PointNeeds & { manifests: Map<string, Need>; reached: Map<LogletId, Position> }
  >();
  for (const ref of refs) {
    const item = await points.read(ref);
    if (!('point' in item)) return undefined;
    if (item.point.engine !== 'native') continue;
    for (const { logId, from, segments } of item.point.logs) {
      const needs = needed.get(logId) ?? { from, manifests: new Map(), reached: new Map() };
      needed.set(logId, { ...needs, from: smallest(needs.from, from) });
      for (const segment of segments) {
        const { logletId, to, manifest } = segment;
        const before = needs.manifests.get(manifest.key) ?? segment;
        needs.manifests.set(manifest.key, {
          ...segment,
          logId,
          from: smallest(before.from, segment.from),
          to: largest(before.to, to),
        });
        if (ref === unnamed[0] && unnamed.length > 1) needs.reached.set(logletId, to);
      }
    }
  }
  return needed;
}

/** The needs of a cluster's restore points and moments. */
export interface Retained {
  readonly hasCuts: boolean;
  /** An open period counts, even before it has a moment. */
  readonly hasMoments: boolean;
  /** Absent if a point is damaged. */
  readonly points: ReadonlyMap<LogId, PointNeeds> | undefined;
  /** The first position of a log that any of them needs. It is 0 if one of them cannot be read. */
  findStart(logId: LogId): Position;
}

/** `pruned` are the periods that are about to be deleted. */
export async function readRetained(
  location: ArchiveLocation,
  pruned?: readonly PeriodPrune[],
): Promise<Retained> {
  const points = await neededByPoints(location);
  const ofMoments = await findNeededByAllMoments(location, pruned);
  return {
    hasCuts: points?.size !== 0 || ofMoments !== undefined,
    hasMoments: ofMoments !== undefined,
    points,
    findStart: (logId) =>
      points === undefined ? 0n : smallest(ofMoments?.(logId) ?? NEVER, points.get(logId)?.from ?? NEVER),
  };
}

export type FindProof = (newest: Chain) => Promise<SnapshotRef | undefined>;

/**
 * Returns a function that finds the oldest chain snapshot of a log without which a restore point could not replace a
 * lost object. Only the loglets that have left the log's newest chain can depend on such a snapshot.
 */
export function openProofs({ repository, clusterId }: ArchiveLocation): FindProof {
  const shared = new Recent<void, { readonly resolver: Resolver; readonly points: Retained['points'] }>(1);
  const open = async () => ({
    resolver: new Resolver(
      new LogArchive({ repository: await withoutKnownDamage(repository, clusterId), clusterId }),
    ),
    points: await neededByPoints({ repository, clusterId }),
  });
  return async ({ logId, segments }) => {
    if (segments[0]?.index === 0) return undefined;
    const { resolver, points } = await shared.get(undefined, open);
    const current = new Set(segments.map(({ logletId }) => logletId));
    const needs = [...(points?.get(logId)?.manifests.values() ?? [])].filter(
      ({ logletId }) => !current.has(logletId),
    );
    const proofs = await TaskPool.each(needs, 1, async (need) => (await resolver.resolve(need)).proof ?? []);
    return proofs.flat().sort(compareMoments)[0];
  };
}
