import { type Chain, findSegment } from '../../core/chain.ts';
import { smallest } from '../../core/compare.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import type { NamedData } from '../../repository/native/data/format.ts';
import type { LogArchive } from '../../repository/native/data/logArchive.ts';

const NEVER = 1n << 63n;

/** An object in a log's backed-up data, and whether the manifests of its segment still need it. */
interface NamedObject {
  readonly named: NamedData;
  /** True if its segment has an intact manifest and no manifest lists this object. */
  readonly superfluous: boolean;
}

/**
 * Returns the keys that no retained chain needs: everything below the trim points of all retained chains, and
 * the objects of a segment that has a manifest if no manifest lists them. The retained chains are the
 * register's chain and those of the remaining snapshots. `pointsFrom` is the first position that a restore
 * point needs. Pure.
 */
export function prunableData(
  all: readonly NamedObject[],
  retained: readonly Chain[],
  pointsFrom: Position = NEVER,
): string[] {
  // Without a chain, there is no way to know what is needed.
  if (retained.length === 0) return [];
  const trimmed = retained.map(({ trimPoint }) => trimPoint).reduce(smallest, pointsFrom);
  return all
    .filter(({ named, superfluous }) => superfluous || endOf(named, retained) <= trimmed)
    .map(({ named }) => named.key);
}

/**
 * Returns the position at which an object or a manifest ends. A partial manifest counts as ending where its
 * segment ends. If no chain lists that segment, the manifest is kept.
 */
function endOf(named: NamedData, retained: readonly Chain[]): Position {
  if (named.kind === 'object') return named.object.to;
  if (named.kind === 'segment') return named.ref.end;
  return retained.flatMap((chain) => findSegment(chain, named.logletId) ?? [])[0]?.end ?? NEVER;
}

/**
 * Reads every manifest of the log. If a manifest is damaged, none of its segment's objects counts as
 * superfluous.
 */
export async function namedData(archive: LogArchive, logId: LogId): Promise<NamedObject[]> {
  const all: NamedData[] = [];
  for await (const named of archive.names(logId)) all.push(named);
  const needed = new Map<LogletId, Set<string> | 'all'>();
  for (const named of all) {
    if (named.kind === 'object') continue;
    const digest = named.kind === 'segment' ? named.ref.digest : named.digest;
    const manifest = await archive.manifest(named.key, digest).catch(() => undefined);
    const digests = manifest?.objects.map(({ sha256 }) => sha256);
    const before = needed.get(named.logletId);
    needed.set(
      named.logletId,
      digests === undefined || before === 'all' ? 'all' : new Set([...(before ?? []), ...digests]),
    );
  }
  // Only a manifest of the whole segment can make an object superfluous. Without one, any object may still be
  // needed.
  const ends = new Map(
    all.flatMap((named) => (named.kind === 'segment' ? [[named.logletId, named.ref.end] as const] : [])),
  );
  return all.map((named) => {
    const shas = needed.get(named.logletId);
    const isNamed =
      named.kind !== 'object' || shas === undefined || shas === 'all' || shas.has(named.object.sha256);
    // An object beyond the segment's end holds entries that the log lost in a rollback. It is their only
    // copy.
    const isInside = named.kind === 'object' && named.object.to <= (ends.get(named.logletId) ?? -1n);
    return { named, superfluous: !isNamed && isInside };
  });
}
