import type { Span } from '../../../core/archive.ts';
import { grouped, largest, smallest } from '../../../core/compare.ts';
import type { ClusterId, LogId, Position } from '../../../core/ids.ts';
import { MAX_POSITION } from '../../../core/ids.ts';
import type { Inheritance, LogletLocation } from '../../../core/native/inheritance.ts';
import { mayBeRestored } from '../../../core/native/restorePoint.ts';
import { withoutKnownDamage } from '../../checks/knownDamage.ts';
import type { Repository } from '../../repository.ts';
import { objectOfKey } from '../data/format.ts';
import { LogArchive } from '../data/logArchive.ts';
import { Recent } from '../data/recent.ts';
import { toLocation, toPrefix } from '../inheritance/record.ts';
import { listRecords, readOrigin } from '../lineage/origins.ts';
import type { ArchiveLocation } from '../location.ts';
import { documentRefs, findLastSnapshot } from '../snapshots/read.ts';
import { Resolver } from './resolver.ts';
import { findInheritance, listInheritances, listSourceSpans } from './restoredLoglets.ts';
import type { Retained } from './retained.ts';
import { NEVER, readRetained } from './retained.ts';

/** Positions of a loglet that the backups of another cluster need. */
interface Claim extends Span {
  readonly by: ClusterId;
}

export interface ClaimsRequest {
  /** The keys that a prune wants to delete. */
  readonly keys: readonly string[];
  /** The clusters whose backups it deletes completely. */
  readonly expiring?: ReadonlySet<ClusterId>;
}

/**
 * Finds the keys that the retained backups of other clusters need, and a cluster that needs each of them. Clusters
 * share entries in two ways. A restored cluster reads the objects that it has inherited, through any number of
 * restores. A source reads a restored cluster's objects if it has lost its own.
 *
 * It does not matter whether a cluster is a copy or a replacement. A claim covers every object with a needed position,
 * because the resolver may fall back on any of them.
 */
export async function findClaimed(
  repository: Repository,
  { keys, expiring = new Set() }: ClaimsRequest,
): Promise<Map<string, ClusterId>> {
  const located = keys.flatMap((key) => {
    const location = toLocation(key);
    return location === undefined ? [] : { key, location };
  });
  if (located.length === 0) return new Map();
  const claims = new Claims(repository, expiring);
  const logIds = new Set(located.map(({ location }) => location.logId));
  const pruned = new Set(located.map(({ location }) => location.clusterId));
  for (const inheritance of await listInheritances(repository, logIds))
    if (expiring.size > 0 || !pruned.has(inheritance.restored.clusterId))
      await claims.addInherited(inheritance);
  const restored = located.map(({ location }) => location).filter(({ logletId }) => mayBeRestored(logletId));
  for (const [clusterId, loglets] of grouped(restored, (location) => location.clusterId))
    await claims.addBorrowed(clusterId, new Set(loglets.map(({ logId }) => logId)));

  const claimed = new Map<string, ClusterId>();
  for (const { key, location } of located) {
    // Records and markers stay as long as any object of their loglet is needed.
    const claim = claims.find(location, objectOfKey(key) ?? { from: 0n, to: MAX_POSITION });
    if (claim !== undefined) claimed.set(key, claim.by);
  }
  return claimed;
}

class Claims {
  readonly #repository: Repository;
  readonly #expiring: ReadonlySet<ClusterId>;
  readonly #byLoglet = new Map<string, Claim[]>();
  readonly #retained = new Recent<ClusterId, Retained>(Infinity);

  constructor(repository: Repository, expiring: ReadonlySet<ClusterId>) {
    this.#repository = repository;
    this.#expiring = expiring;
  }

  find(location: LogletLocation, span: Span): Claim | undefined {
    return this.#byLoglet.get(toPrefix(location))?.find(({ from, to }) => from < span.to && span.from < to);
  }

  async addInherited(inheritance: Inheritance): Promise<void> {
    const { clusterId: by, logId } = inheritance.restored;
    await this.#passOn(inheritance, { by, from: await this.#findStart(by, logId), to: MAX_POSITION });
  }

  /** Adds the entries that the source of a restored cluster can read only from that cluster's objects. */
  async addBorrowed(restored: ClusterId, logIds: ReadonlySet<LogId>): Promise<void> {
    const origin = await readOrigin(this.#repository, restored);
    if (origin === undefined || this.#expiring.has(origin.source)) return;
    const { source: by, point } = origin;
    const intact = await withoutKnownDamage(this.#repository, by);
    const resolver = new Resolver(new LogArchive({ repository: intact, clusterId: by }), {
      cutId: point.id,
    });
    for (const need of [...logIds].flatMap((logId) => listSourceSpans(origin, logId)))
      for (const piece of (await resolver.check(need)).pieces) {
        if (piece.holder.clusterId === by) continue;
        const from = largest(piece.from, await this.#findStart(by, need.logId, { onlyCuts: true }));
        await this.#add(piece.holder, { by, from, to: piece.to });
      }
  }

  async #add(location: LogletLocation, claim: Claim): Promise<void> {
    if (claim.from >= claim.to) return;
    const prefix = toPrefix(location);
    this.#byLoglet.set(prefix, [...(this.#byLoglet.get(prefix) ?? []), claim]);
    const stored = this.#repository.inheritances?.stored ?? this.#repository;
    const inheritance = mayBeRestored(location.logletId) ? await findInheritance(stored, prefix) : undefined;
    if (inheritance !== undefined) await this.#passOn(inheritance, claim);
  }

  async #passOn({ restored, source, loglets }: Inheritance, claim: Claim): Promise<void> {
    for (const { logletId, from, to } of loglets) {
      const part = { by: claim.by, from: largest(from, claim.from), to: smallest(to, claim.to) };
      await this.#add({ clusterId: source, logId: restored.logId, logletId }, part);
    }
  }

  /** Finds the first position of a log that a cluster still needs. */
  async #findStart(clusterId: ClusterId, logId: LogId, { onlyCuts = false } = {}): Promise<Position> {
    if (this.#expiring.has(clusterId)) return NEVER;
    const location = { repository: this.#repository, clusterId };
    const retained = await this.#retained.get(clusterId, () => readRetained(location));
    const ofCuts = retained.findStart(logId);
    if (onlyCuts) return ofCuts;
    const refs = await documentRefs(location, logId);
    const newest = (await findLastSnapshot(location, refs))?.chain;
    // A rehearsal that has left no cut needs nothing once its servers have the history.
    if (
      !retained.hasCuts &&
      (await isFinishedCopy(location)) &&
      newest?.segments.every(({ archive }) => !archive)
    )
      return NEVER;
    const oldest = await findLastSnapshot(location, refs.toReversed());
    return [oldest?.chain, newest].map((chain) => chain?.trimPoint ?? 0n).reduce(smallest, ofCuts);
  }
}

export async function isFinishedCopy({ repository, clusterId }: ArchiveLocation): Promise<boolean> {
  return (await listRecords(repository, clusterId))[0]?.kind === 'copy';
}

export function countByCluster(
  claimed: ReadonlyMap<string, ClusterId>,
): { clusterId: ClusterId; objects: number }[] {
  return [...grouped([...claimed.values()], (id) => id)].map(([clusterId, { length }]) => ({
    clusterId,
    objects: length,
  }));
}
