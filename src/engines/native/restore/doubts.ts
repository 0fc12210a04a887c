import { shellText } from '../../../core/commandLine.ts';
import { grouped, sumBy } from '../../../core/compare.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { formatTime } from '../../../core/moment.ts';
import type { Restore } from '../../../core/native/lineage/lineage.ts';
import { listOf } from '../../../core/text.ts';
import { readOrigins } from '../../../repository/native/lineage/graph.ts';
import type { Origin } from '../../../repository/native/lineage/origins.ts';
import { findLastCutTime, sumEnds } from '../../../repository/native/lineage/restores.ts';
import { incompletePrefix } from '../../../repository/native/moments/incomplete.ts';
import {
  compareRanks,
  type Moment,
  type Rank,
  rankMoment,
} from '../../../repository/native/moments/moment.ts';
import { type ArchiveLocation, listRecentPeriods } from '../../../repository/native/moments/periods.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import type { Reporter } from '../../../system/ports.ts';
import { listLostLinks, listUntrustedReplacements } from './lineage/hiddenReplacements.ts';
import type { UnusableCuts } from './unusableCuts.ts';
import { listUnlinked, listUntrusted, listUnusableCuts } from './unusableCuts.ts';

/** Decides whether the repository may have, or may have had, a better cut than the chosen one (protocol §10). */

/** A restore point, or a moment in the same form. */
export interface CutOutline extends Pick<NativePoint, 'id' | 'name' | 'at' | 'cluster'> {
  readonly logs: readonly Pick<NativePoint['logs'][number], 'logId' | 'end' | 'chain'>[];
  readonly moment?: Moment;
}

/** The value of `--to` that selects this cut. */
export function toSelector({ id, at, moment }: CutOutline): string {
  return moment === undefined ? id : formatTime(at);
}

/** A search for the best cut up to a time. */
export interface Search {
  /** `Infinity` for `latest`. */
  readonly at: number;
  /** The clusters that were searched, with the damage that the search has met. */
  readonly searched: ReadonlyMap<ClusterId, readonly UnusableCuts[]>;
  /** The restores of all clusters. */
  readonly restores: readonly (Origin & Restore)[];
  /** The cluster that was taken for the current one. Absent if the operator has named it. */
  readonly current?: ClusterId | undefined;
  /** The clusters with its name, or an unknown one, that no readable record links with it. */
  readonly sameNamed?: readonly ClusterId[];
}

/** Returns a few sentences for each reason to doubt the result of a search. If it has found no cut, they explain that. */
export async function findDoubts(
  repository: Repository,
  { at, searched, restores, current, sameNamed = [] }: Search,
  cut: CutOutline | undefined,
): Promise<string[]> {
  // A cut holds every entry up to its own time. Whatever anyone has stored, that time can therefore be restored.
  if (cut?.at === at) return [];
  const interval = { after: cut?.at ?? 0, at };
  const restoredFrom = new Map<ClusterId, string | undefined>(
    restores.map(({ clusterId, point }) => [clusterId, point.id]),
  );
  let unusable = [...searched.values()].flat();
  for (const clusterId of searched.keys())
    unusable = unusable.concat(await listUnusableCuts({ repository, clusterId }, interval, restores));
  const replacements =
    current && (await listUntrustedReplacements({ repository, clusterId: current }, restores, cut));
  for (const { clusterId, ...replacement } of replacements ?? []) {
    restoredFrom.set(clusterId, replacement.restoredFrom);
    const location = { repository, clusterId };
    unusable = unusable.concat(await listUntrusted(location, [], interval), await listUnlinked(location));
  }
  if (current !== undefined && cut !== undefined)
    unusable = unusable.concat(
      await listLostLinks({ repository, clusterId: current }, restores, { sameNamed, cut }),
    );

  const better = unusable.filter(
    (one) => one.from <= at && (cut === undefined || mayBeBetter(one, cut, restoredFrom.get(one.clusterId))),
  );
  const wayOut =
    cut &&
    `To restore the earlier moment, name it with \`--to ${shellText([toSelector(cut)])}\`, or add --accept-loss.`;
  return [...grouped(better, ({ cause }) => cause).values()].flatMap(([first]) =>
    first === undefined ? [] : listOf(describeCause(first), wayOut).join(' '),
  );
}

/** `restoredFrom` is the id of the cut from which the cluster of `other` was restored. */
function mayBeBetter(other: UnusableCuts, cut: CutOutline, restoredFrom: string | undefined): boolean {
  const { clusterId, key, rank } = other;
  const isLater = other.until > cut.at;
  const isIdle = other.entries === sumEnds(cut.logs);
  // The ranks of different clusters cannot be compared, and neither can their entries, unless one began with the cut.
  if (clusterId !== cut.cluster.id) return restoredFrom === cut.id ? !isIdle : isLater;
  // An incomplete moment may lack a whole log, which lowers its rank.
  if (rank === undefined || key?.startsWith(incompletePrefix(clusterId))) return isLater && !isIdle;
  return compareRanks(rank, cut.moment ? rankMoment(cut.moment) : rankPoint(cut, rank)) > 0;
}

/** A restore point does not record the indexes of its segments, so they count as equal to those of `other`. */
function rankPoint({ logs }: CutOutline, other: Rank): Rank {
  return [BigInt(sumBy(logs, ({ chain }) => chain.generation.number)), other[1], sumEnds(logs)];
}

function describeCause({ cause, clusterId, key, until }: UnusableCuts): string {
  switch (cause) {
    case 'damaged':
      return `A later moment may have been recorded, but the archive is damaged at ${key}, or this machine cannot decrypt that object.`;
    case 'untrusted':
      return (
        `A later moment may be in ${key}, but no trusted key has signed that object. If the key was rotated, ` +
        'get the key that signed it, or add its public key to `repository.keys.trusted`.'
      );
    case 'unlinked':
      return (
        `Cluster ${clusterId} may be the replacement, but the record of a restore that leads to it is untrusted, damaged or ` +
        'missing, or this machine cannot decrypt it. If the keys were rotated, get the current ones. Otherwise, ' +
        `if your applications were using that cluster, pass --from ${clusterId}.`
      );
    case 'deleted':
      return `Cluster ${clusterId} had moments up to ${formatTime(until)}, which are no longer among its backups.`;
    case 'expired':
      return `The moments of cluster ${clusterId} around ${formatTime(until)} may have expired.`;
  }
}

/** Warns if a cluster's newest backups, or those of its replacements, are signed by another key. */
export async function warnOfStaleKey(
  location: ArchiveLocation,
  reporter: Pick<Reporter, 'warn'>,
): Promise<void> {
  const { repository, clusterId } = location;
  if (repository.signed === undefined) return;
  const interval = { after: await findLastCutTime(location), at: Infinity };
  const restores = (await readOrigins(repository)).flatMap(({ intent, ...origin }) =>
    intent ? { ...origin, ...intent } : [],
  );
  let untrusted = await listUntrusted(location, await listRecentPeriods(location), interval);
  for (const replacement of await listUntrustedReplacements(location, restores))
    untrusted = untrusted.concat(await listUntrusted({ ...replacement, repository }, [], interval));
  const newer = untrusted.find(({ until }) => until > interval.after);
  if (newer === undefined) return;
  reporter.warn(
    `Cluster ${clusterId} has newer backups that this key has not signed, such as ${newer.key}. ` +
      'If the key was rotated, the configuration may be outdated, and a restore lacks the later entries. ' +
      'Delete the file that this command writes, and repeat the command with the current key as --repo-key.',
  );
}
