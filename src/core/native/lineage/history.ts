import type { ClusterId } from '../../ids.ts';
import { DAY_MS } from '../../quantities.ts';
import { listOf } from '../../text.ts';
import type { ClusterLineage, ClusterProgress } from './lineage.ts';

/** Decides which cluster's history a restore continues, and which clusters it replaces (protocol §10). */

/** The cluster that the configuration describes, and what the operator has said about it. */
export interface Destination {
  readonly clusterId: ClusterId;
  readonly name?: string | undefined;
  /** The configuration is that of a lost cluster, so the backups of unrelated clusters are not considered. */
  readonly isLost?: boolean | undefined;
  /** The id that the configuration had before an unfinished restore, which the repository may not know of. */
  readonly formerId?: ClusterId | undefined;
  readonly asCopy?: boolean | undefined;
  /** The id of the cluster whose history the operator has chosen, or its beginning. */
  readonly from?: string | undefined;
}

/** `entries` counts only those in moments, unless `listToMeasure` names the cluster. */
export interface ObservedCluster extends ClusterProgress {
  readonly name: string | undefined;
  /** It has a moment or a restore point. */
  readonly hasCuts: boolean;
  /** For the clusters of `listRecentlyReplaced`: the time of the newest chain snapshot that its restored point lacks. */
  readonly lastChainAt?: number;
}

/** The native clusters of a repository, as they matter to a destination. */
export interface HistoryObservation {
  readonly destination: Partial<Destination>;
  readonly lineage: ClusterLineage;
  readonly clusters: ReadonlyMap<ClusterId, ObservedCluster>;
  /** Present if the configured cluster shares its name with another one, and was neither restored nor declared a new start. */
  readonly unlinked?: { readonly clusterId: ClusterId; readonly firstBackupAt: number | undefined };
}

/** Lists the clusters whose history may be meant. With more than one, the operator must choose. */
export function chooseHistory(observed: HistoryObservation): ClusterId[] {
  const recorded = chooseByRecords(observed);
  const undecided = listUndecided(observed, recorded);
  const configured = listOwn(observed).find((id) => id === observed.unlinked?.clusterId);
  const lost = configured
    ? listLostWithSameName(observed, observed.clusters.get(configured)?.lastAt ?? 0)
    : [];
  return [...new Set([...recorded, ...undecided, ...lost])];
}

/**
 * Adds the clusters that may be production although the records say otherwise, because a restore may have been a rehearsal.
 * A restore writes its new id into the configuration that it was given. So one with a replaced id is either out of date, or
 * belongs to a production that was down during a rehearsal. One with an unknown id says nothing, so only recent changes count.
 */
export function withDoubted(observed: HistoryObservation, offered: readonly ClusterId[]): ClusterId[] {
  const { lineage, clusters, destination } = observed;
  const configured = findConfigured(observed);
  const own = lineage.withReplacements(listOf(configured));
  const findLastAt = (id: ClusterId): number => clusters.get(id)?.lastAt ?? 0;
  const unsettled = offered.filter(
    (id) => configured === undefined || (id !== configured && own.includes(id)),
  );
  const replaced = listReplacedInDoubt(observed, offered, (id, earlier) =>
    configured === undefined
      ? isNewCluster(Math.max(lineage.findRestore(id)?.restoredAt ?? 0, findLastAt(earlier)), findLastAt(id))
      : own.includes(earlier) && id !== destination.clusterId,
  );
  const demoted = unsettled.flatMap((id) => listRecentlyDemoted(observed, id));
  return [...new Set([...replaced.reverse(), ...offered, ...demoted])];
}

/**
 * `backup --as-production` may have been run on the rehearsal. This lists the clusters that it has turned into copies of
 * `production`, unless that one has outlived them by a week.
 */
function listRecentlyDemoted(observed: HistoryObservation, production: ClusterId): ClusterId[] {
  const { lineage, clusters } = observed;
  const findLastAt = (id: ClusterId): number => clusters.get(id)?.lastAt ?? 0;
  const demoted = lineage
    .listRestores()
    .filter(({ clusterId, isDemoted }) => isDemoted && lineage.listOriginals(clusterId).includes(production))
    .map(({ clusterId }) => clusterId);
  return filterRestorable(observed, lineage.withReplacements(demoted)).filter(
    (id) => clusters.get(id)?.hasCuts && isNewCluster(findLastAt(id), findLastAt(production)),
  );
}

/**
 * Lists the clusters that the `offered` ones have replaced, if those restores may have been rehearsals while production was
 * down. `backup --as-production` does not rule that out, because it may have been run on the rehearsal.
 */
function listReplacedInDoubt(
  { lineage, clusters }: HistoryObservation,
  offered: readonly ClusterId[],
  mayBeRehearsal: (replacement: ClusterId, replaced: ClusterId) => boolean,
): ClusterId[] {
  const visited = new Set(offered);
  const found: ClusterId[] = [];
  let differs = false;
  for (const id of visited) {
    const restore = lineage.findRestore(id);
    if (restore === undefined) continue;
    for (const { clusterId } of restore.replaces) {
      if (visited.has(clusterId) || !mayBeRehearsal(id, clusterId)) continue;
      visited.add(clusterId);
      const { hasCuts = false, lastAt = 0 } = clusters.get(clusterId) ?? {};
      // The choice does not matter as long as both have the same entries.
      differs ||=
        clusters.get(id)?.hasCuts === true ||
        (hasCuts && (restore.source !== clusterId || restore.point.at < lastAt));
      if (hasCuts && differs) found.push(clusterId);
    }
  }
  return found;
}

function chooseByRecords(observed: HistoryObservation): ClusterId[] {
  const { lineage, clusters, destination } = observed;
  const isNamed = (id: ClusterId): boolean => clusters.get(id)?.name === destination.name;
  const configured = findConfigured(observed);
  if (configured === undefined) {
    const all = filterRestorable(observed, listWithBackups(observed));
    const originals = all.filter((id) => !lineage.isCopy(id));
    const named = destination.asCopy ? [] : all.filter(isNamed);
    return [originals.filter(isNamed), named, originals].find(({ length }) => length > 0) ?? all;
  }
  const originals = filterRestorable(observed, lineage.listOriginals(configured));
  // Repeating the command that made a copy refreshes it.
  if (destination.asCopy && originals.length > 0) return originals;
  // A rehearsal may have left its id in the configuration of production.
  return [...originals.filter(isNamed), ...listStillRunning(observed), ...listOwn(observed)];
}

/**
 * Lists the clusters that the configured one has replaced, and has not outlived by a week. Its restore may have been a
 * rehearsal with production's only configuration.
 */
export function listRecentlyReplaced(observed: HistoryObservation): ClusterId[] {
  const { lineage, clusters } = observed;
  const configured = findConfigured(observed);
  if (configured === undefined) return [];
  const findLastAt = (id: ClusterId): number => clusters.get(id)?.lastAt ?? 0;
  const restoredAt = lineage.findRestore(configured)?.restoredAt ?? 0;
  return lineage
    .listAllReplaced(configured)
    .filter((id) => clusters.get(id)?.hasCuts)
    .filter((id) => isNewCluster(Math.max(restoredAt, findLastAt(id)), findLastAt(configured)));
}

function listStillRunning(observed: HistoryObservation): ClusterId[] {
  return listRecentlyReplaced(observed).filter((id) => hasRunSince(observed, id));
}

/** Whether anything of a replaced cluster was backed up after every restore that has replaced it. */
function hasRunSince({ lineage, clusters }: HistoryObservation, id: ClusterId): boolean {
  const { lastAt = 0, entries = 0n, lastChainAt = 0 } = clusters.get(id) ?? {};
  return lineage.listDirectReplacements(id).every(({ replaces, restoredAt }) => {
    const then = replaces.find(({ clusterId }) => clusterId === id);
    return lastAt > (then?.lastAt ?? 0) || entries > (then?.entries ?? entries) || lastChainAt > restoredAt;
  });
}

/** Finds the cluster that the configuration stands for. An unfinished restore has not changed that. */
export function findConfigured({
  lineage,
  clusters,
  destination,
}: HistoryObservation): ClusterId | undefined {
  const { clusterId, isLost, formerId } = destination;
  const isKnown = (id: ClusterId) => isLost || clusters.get(id)?.hasCuts || lineage.findRestore(id);
  const ids = new Set(formerId ? [formerId] : listOf(clusterId).filter(isKnown));
  for (const id of ids) {
    const restore = lineage.findRestore(id);
    if (restore?.isFinished !== false) return id;
    if (restore.formerId !== undefined) ids.add(restore.formerId);
  }
  return undefined;
}

/** Lists the candidates among the configured cluster and its replacements. */
function listOwn(observed: HistoryObservation): ClusterId[] {
  return filterRestorable(observed, observed.lineage.withReplacements(listOf(findConfigured(observed))));
}

/** Lists the clusters that have a cut, and their replacements. */
export function listWithBackups({ lineage, clusters }: HistoryObservation): ClusterId[] {
  return lineage.withReplacements([...clusters.keys()].filter((id) => clusters.get(id)?.hasCuts));
}

/** Selects the candidates that have a cut, or stand for the one from which they were restored. */
function filterRestorable({ lineage, clusters }: HistoryObservation, ids: readonly ClusterId[]): ClusterId[] {
  const candidates = lineage.filterCandidates(ids, clusters);
  return candidates.filter((id) => clusters.get(id)?.hasCuts || lineage.findRestore(id));
}

/**
 * Lists the copies that may have replaced one of these clusters. Releases up to 0.6.0 did not record the
 * difference, so the operator must decide, unless the source has gained entries and has run for longer.
 */
export function listUndecided(observed: HistoryObservation, ids: readonly ClusterId[]): ClusterId[] {
  const { lineage, clusters } = observed;
  const findLastAt = (id: ClusterId): number => clusters.get(id)?.lastAt ?? 0;
  const found = new Set(ids);
  for (const source of found)
    for (const { clusterId, undeclared } of lineage.listUndeclared(source)) {
      const replacements = lineage.withReplacements([clusterId]);
      if (!undeclared?.hasOwnEntries && replacements.length === 1) continue;
      const hasOutlived = replacements.some((id) => findLastAt(id) > findLastAt(source));
      if (!hasOutlived && undeclared?.hasSourceContinued) continue;
      for (const id of lineage.filterCandidates(replacements, clusters)) found.add(id);
    }
  return [...found].filter((id) => !ids.includes(id));
}

/** Lists the candidates that have the destination's name, and are not copies. */
export function listWithSameName(observed: HistoryObservation): ClusterId[] {
  const { lineage, clusters, destination } = observed;
  const named = listWithBackups(observed).filter(
    (id) => destination.name && clusters.get(id)?.name === destination.name,
  );
  return lineage.filterCandidates(named, clusters).filter((id) => !lineage.isCopy(id));
}

/** An operator who has used a new cluster for a week knows that the earlier entries are missing. */
export function isNewCluster(firstBackupAt: number | undefined, now: number): boolean {
  return now - (firstBackupAt ?? now) < 7 * DAY_MS;
}

/**
 * After a total loss, automation may set up a cluster with the same name and a new id, which no restore links to the
 * lost one. If the configured cluster is new at `now`, this lists the clusters with its name
 * whose backups ended before its own began.
 */
export function listLostWithSameName(observed: HistoryObservation, now: number): ClusterId[] {
  const { lineage, clusters, unlinked } = observed;
  if (unlinked === undefined || !isNewCluster(unlinked.firstBackupAt, now)) return [];
  const own = lineage.withReplacements([unlinked.clusterId]);
  return listWithSameName(observed).filter((id) => {
    // A restored cluster may have been lost before its first moment.
    const activeUntil = Math.max(clusters.get(id)?.lastAt ?? 0, lineage.findRestore(id)?.restoredAt ?? 0);
    return !own.includes(id) && activeUntil <= (unlinked.firstBackupAt ?? now);
  });
}

/**
 * Lists the clusters that a restore of `history` replaces. It replaces those that the configuration stands for,
 * and those that have its name. Only the clusters that the operator could choose from are included, so that a
 * restore never decides against a candidate that the operator has not seen.
 */
export function listReplaced(observed: HistoryObservation, history: ClusterId): ClusterId[] {
  const { lineage, clusters, destination } = observed;
  if (destination.asCopy) return [];
  const own = listOwn(observed);
  // A choice of an undecided or demoted copy says that it has replaced its original.
  const isUndecided =
    listUndecided(observed, chooseByRecords(observed)).includes(history) ||
    (lineage.isCopy(history) &&
      lineage.listConnected(history).some((id) => lineage.findRestore(id)?.isDemoted));
  const chosen = listOf(history, isUndecided && lineage.findOriginal(history));
  const related = chosen.flatMap((id) => lineage.listConnected(id));
  const isOwn = own.some((id) => related.includes(id));
  const names = chosen.map((id) => clusters.get(id)?.name);
  const hasSameName = names.includes(destination.name);
  const offered = chooseHistory(observed).filter((id) => related.includes(id));
  const passedOver = lineage.filterCandidates(
    [...lineage.listAllReplacements(history), ...offered],
    clusters,
  );
  const replaced = new Set(
    isOwn || hasSameName ? [history, ...passedOver, ...listStillRunning(observed), ...own] : own,
  );
  return [...replaced].filter((id) => destination.isLost || id !== destination.clusterId);
}

/**
 * Lists the clusters whose entries must be counted exactly, which costs a listing of their data. The count matters
 * only for a replaced cluster that the choice may consider, because new entries make it a candidate again.
 */
export function listToMeasure(observed: HistoryObservation): ClusterId[] {
  const { lineage, clusters, destination } = observed;
  const configured = findConfigured(observed);
  const isConsidered = (id: ClusterId): boolean => {
    if (configured === undefined || id === configured) return true;
    if (destination.from !== undefined && id.startsWith(destination.from.toLowerCase())) return true;
    if (lineage.listConnected(configured).includes(id)) return listRecentlyReplaced(observed).includes(id);
    const mayCompete = clusters.get(id)?.name === destination.name || lineage.findRestore(id)?.undeclared;
    return Boolean(mayCompete) || lineage.listOriginals(configured).includes(id);
  };
  const considered = lineage.withReplacements([...clusters.keys()].filter(isConsidered));
  return considered.filter((id) => lineage.listDirectReplacements(id).length > 0);
}
