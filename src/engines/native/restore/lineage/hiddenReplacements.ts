import { ignorePortError } from '../../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../../core/ids.ts';
import type { Restore } from '../../../../core/native/lineage/lineage.ts';
import { ClusterLineage } from '../../../../core/native/lineage/lineage.ts';
import { mayBeRestored, restoredPrefix } from '../../../../core/native/restorePoint.ts';
import { endOfPrefix } from '../../../../repository/keyRange.ts';
import { dataPrefix, logletOfKey } from '../../../../repository/native/data/format.ts';
import { readLinks } from '../../../../repository/native/lineage/graph.ts';
import type { RecordRef } from '../../../../repository/native/lineage/origins.ts';
import type { ArchiveLocation } from '../../../../repository/native/location.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { viewUntrusted } from '../../../../repository/signed/untrusted.ts';
import { toArray } from '../../../../system/concurrency.ts';
import type { UnusableCuts } from '../unusableCuts.ts';
import { listUnlinked } from '../unusableCuts.ts';

/** Finds the clusters that may have replaced the chosen one, although no trusted and readable record says so. */

/** A cut, as far as the ids of the loglets that were restored from it depend on it. */
interface RestorableCut {
  readonly id: string;
  readonly logs: readonly { readonly logId: LogId }[];
}

/**
 * Lists the clusters that have replaced this one, if the untrusted records of their restores are true. Clusters
 * with keys of their own may share the repository, so an untrusted name alone says nothing.
 */
export async function listUntrustedReplacements(
  { repository, clusterId }: ArchiveLocation,
  trusted: readonly Restore[],
  cut?: RestorableCut,
): Promise<{ readonly clusterId: ClusterId; readonly restoredFrom: string | undefined }[]> {
  const view = viewUntrusted(repository);
  if (view === undefined) return [];
  const claimed: Restore[] = [];
  for (const { clusterId: restored, origin } of await readLinks(view, {
    isWanted: ({ kind }) => kind === 'replacement',
  })) {
    if (origin?.intent !== undefined) claimed.push({ ...origin, ...origin.intent });
    else if (cut !== undefined && (await hasRestoredLoglet(view, restored, cut))) {
      const replaces = [{ clusterId, lastAt: 0 }];
      const point = { id: cut.id, at: 0 };
      claimed.push({
        clusterId: restored,
        source: clusterId,
        point,
        restoredAt: 0,
        isFinished: true,
        replaces,
      });
    }
  }
  const lineage = new ClusterLineage([...trusted, ...claimed]);
  const known = new ClusterLineage(trusted).listAllReplacements(clusterId);
  return lineage
    .listAllReplacements(clusterId)
    .filter((id) => !known.includes(id))
    .map((id) => ({ clusterId: id, restoredFrom: lineage.findRestore(id)?.point.id }));
}

/** The id of a restored loglet shows its cut even if the cluster's objects are encrypted for other recipients. */
async function hasRestoredLoglet(
  view: Repository,
  clusterId: ClusterId,
  { id, logs: [log] }: RestorableCut,
): Promise<boolean> {
  if (log === undefined) return false;
  const prefix = `${dataPrefix(clusterId, log.logId)}objects/${restoredPrefix(id, log.logId)}`;
  const keys = await ignorePortError(() => toArray(view.list(prefix)), 'denied');
  return keys !== undefined && keys.length > 0;
}

/**
 * Lists the backups of the clusters that were restored, but whose origin cannot be read. The key of a record shows
 * such a restore. If the records are gone too, the first loglet's id shows it, in a cluster with the same name.
 */
export async function listLostLinks(
  { repository, clusterId }: ArchiveLocation,
  restores: readonly Restore[],
  { sameNamed, cut }: { readonly sameNamed: readonly ClusterId[]; readonly cut: RestorableCut },
): Promise<UnusableCuts[]> {
  const known = new Set([
    ...new ClusterLineage(restores).listConnected(clusterId),
    ...restores.flatMap((restore) => [restore.clusterId, restore.source]),
  ]);
  const isWanted = (newest: RecordRef): boolean => !known.has(newest.clusterId);
  const links = await ignorePortError(() => readLinks(repository, { isWanted }), 'denied');
  const records = new Map(links?.map((link) => [link.clusterId, link.records]));
  const found: UnusableCuts[][] = [];
  for (const id of new Set([...records.keys(), ...sameNamed])) {
    const location = { repository, clusterId: id };
    const kind = records.get(id)?.[0]?.kind;
    if (
      known.has(id) ||
      (kind === undefined ? !(await beginsWithRestoredLoglet(location, cut)) : kind !== 'replacement')
    )
      continue;
    const cuts = (await ignorePortError(() => listUnlinked(location), 'denied')) ?? [];
    // A replacement may have backed up entries without any cut, which matters only to `latest`.
    found.push(
      cuts.length > 0 ? cuts : [{ cause: 'unlinked', clusterId: id, from: Infinity, until: Infinity }],
    );
  }
  return found.flat();
}

/** A restored loglet sorts before the cluster's other ones, because its id begins with the time of its cut. */
async function beginsWithRestoredLoglet(
  { repository, clusterId }: ArchiveLocation,
  { logs: [log] }: RestorableCut,
): Promise<boolean> {
  if (log === undefined) return false;
  const prefix = `${dataPrefix(clusterId, log.logId)}objects/`;
  for await (const key of repository.list(prefix, { before: endOfPrefix(prefix) })) {
    const loglet = logletOfKey(key);
    return loglet !== undefined && mayBeRestored(loglet.logletId);
  }
  return false;
}
