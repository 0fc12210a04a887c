import { positionsIn } from '../../../core/archive.ts';
import { shellText } from '../../../core/commandLine.ts';
import { type DrError, refusal } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { formatTime, LATEST, parseSelector, type Selector } from '../../../core/moment.ts';
import { type IncompleteMoment, offerIncomplete } from '../../../core/native/incompleteMoment.ts';
import {
  chooseHistory,
  type Destination,
  listReplaced,
  listWithSameName,
} from '../../../core/native/lineage/history.ts';
import type { ClusterProgress } from '../../../core/native/lineage/lineage.ts';
import { logsText, plural } from '../../../core/text.ts';
import type { LaterEntries } from '../../../repository/native/lineage/restores.ts';
import { findLastCutTime, listGrowth } from '../../../repository/native/lineage/restores.ts';
import type { NativePoint, RestorePoint } from '../../../repository/restorePoint.ts';
import type { RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { assertUndamaged, type StoredCut } from './cuts.ts';
import { findDoubts, toSelector } from './doubts.ts';
import { ambiguous, type Histories, listOffered, observeHistories } from './lineage/chooseHistory.ts';
import { type HistorySearch, searchHistory } from './lineage/searchHistory.ts';
import type { OpenCut } from './openCut.ts';
import { openCut } from './openCut.ts';

export interface ChosenPoint extends OpenCut {
  /** Backed-up entries of related clusters that the point lacks. */
  readonly leftBehind: readonly LaterEntries[];
  /** The clusters that a restore of the point replaces. Empty if it makes a copy. */
  readonly replaces: readonly ClusterProgress[];
  /** The point belongs to a cluster that has replaced the configured one. */
  readonly isOfReplacement?: boolean;
  /** A later, incomplete moment that was not chosen. */
  readonly newer?: IncompleteMoment | undefined;
  /** Remarks on the choice, for the operator. */
  readonly notes: readonly string[];
}

/** A cut, and the cluster in whose history it was found. That cluster may descend from the cut's own. */
interface Found extends HistorySearch {
  readonly cut: StoredCut;
}

/**
 * Selects the restore point or the archived moment to restore into the cluster `target`. `latest` and times
 * follow the replacements. `latest` is refused if a replacement has backed-up entries but no cut.
 * A later, incomplete moment is selected by its exact time, or if `takesIncomplete` agrees.
 */
export async function findPointToRestore(
  points: RestorePoints,
  wanted: string,
  target: ClusterId,
  details: Omit<Destination, 'clusterId'> = {},
  takesIncomplete: (logIds: readonly LogId[]) => boolean = () => false,
): Promise<ChosenPoint> {
  const histories = await observeHistories(points.repository, { ...details, clusterId: target });
  const selector = parseSelector(wanted);
  const complete = await chooseCut(histories, selector);
  const { newer } = complete;
  const namesNewer = selector.kind === 'time' && selector.at === newer?.at;
  const isNewerWanted = newer && (namesNewer || takesIncomplete(newer.incomplete));
  const found: Found = isNewerWanted ? { ...complete, cut: newer, newer: undefined } : complete;
  const leftBehind = await listLeftBehind(histories, found.cut);
  const objection = selector.kind === 'latest' ? findLaterEntries(found, leftBehind) : undefined;
  if (objection !== undefined) throw objection;
  const [doubts, opened, replaces] = await Promise.all([
    listDoubts(histories, selector, found),
    openCut(points.repository, found.cut),
    histories.reader.listProgress(listReplaced(histories, found.history)),
  ]);
  // A consent names a log, so nothing could accept the doubts about a cut without logs.
  if (doubts.length > 0 && found.cut.logs.length === 0) throw noCut(points, selector, doubts);
  return {
    ...opened,
    doubts,
    leftBehind,
    newer: found.newer && { at: found.newer.at, incomplete: found.newer.incomplete },
    isOfReplacement: histories.lineage.listAllReplacements(target).includes(found.cut.cluster.id),
    replaces,
    notes: [...(await describeChoice(histories, found)), ...(await describeWithSameName(histories))],
  };
}

/** Selects a cut in the past of a running cluster, whichever cluster may have replaced it. */
export async function findOwnPast(
  { clusterId, name }: Pick<Cluster, 'clusterId' | 'name'>,
  points: RestorePoints,
  wanted: string,
  {
    from,
    takesIncomplete,
  }: {
    readonly from?: string | undefined;
    readonly takesIncomplete?: (logIds: readonly LogId[]) => boolean;
  } = {},
): Promise<ChosenPoint> {
  // A cut that cannot be read counts too.
  const hasCuts = (await findLastCutTime({ repository: points.repository, clusterId })) > 0;
  const destination = { name, from: from ?? (hasCuts ? clusterId : undefined) };
  return await findPointToRestore(points, wanted, clusterId, destination, takesIncomplete);
}

export interface Preview {
  readonly cut: StoredCut;
  readonly newer: IncompleteMoment | undefined;
  /** The error with which `latest` would be refused. */
  readonly objection: DrError | undefined;
  /** Why the repository may have, or may have had, a later cut. With any, `latest` needs `--accept-loss`. */
  readonly doubts: readonly string[];
  /** The clusters whose history may be meant. */
  readonly offered: readonly ClusterId[];
}

/** Returns the cut that `latest` would select. */
export async function previewLatest(
  points: RestorePoints,
  destination: Destination,
): Promise<Preview | undefined> {
  const histories = await observeHistories(points.repository, destination);
  const offered = await listOffered(histories);
  const all = await TaskPool.each(offered, 1, (id) => searchHistory(histories, id, LATEST));
  const [found] = all.filter(hasCut).sort((a, b) => b.cut.at - a.cut.at);
  if (found === undefined) return undefined;
  const objection =
    offered.length > 1
      ? await ambiguous(histories, 'latest', offered)
      : findLaterEntries(found, await listLeftBehind(histories, found.cut));
  const doubts = await listDoubts(histories, LATEST, found);
  return { cut: found.cut, newer: found.newer, objection, doubts, offered };
}

async function chooseCut(histories: Histories, selector: Selector): Promise<Found> {
  const { clusterId, from, isLost, asCopy } = histories.destination;
  const { points } = histories.reader;
  const offered = await listOffered(histories, selector.kind === 'point');
  // Even a time before the histories diverged needs a choice, because the restore records which one it continues.
  if (selector.kind !== 'point' && offered.length > 1)
    throw await ambiguous(histories, selector.text, offered);
  const searches = await TaskPool.each(offered, 1, (id) => searchHistory(histories, id, selector));
  const all = searches.filter(hasCut);
  const possible = all.map(({ history }) => history);
  if (possible.length > 1) throw await ambiguous(histories, selector.text, possible);
  if (all[0] !== undefined && selector.kind === 'point')
    await assertNotRehearsed(histories, selector, all[0]);
  if (all[0] !== undefined) return all[0];
  if (selector.kind !== 'point') {
    // If all cuts of the configured cluster are untrusted, it is not among the offered ones.
    const search = searches[0] ?? (clusterId && (await searchHistory(histories, clusterId, selector)));
    assertUndamaged([...(search?.searched.values() ?? [])].flat());
    const doubts = search ? await listDoubts(histories, selector, { ...search, cut: undefined }) : [];
    if (selector.kind === 'time' || doubts.length > 0)
      throw noCut(points, selector, [...doubts, ...(await describeWithSameName(histories))]);
    if (isLost || offered.length > 0) throw noCut(points, selector, []);
  }
  const cut = requireNative(await points.find(selector.text, from && offered[0]));
  // The point is in none of the offered histories, so only its id or `--from` shows that the operator means it.
  const isMeant = asCopy || from !== undefined || cut.id.startsWith(selector.text.toUpperCase());
  if (!isMeant && offered.length > 0 && !offered.includes(cut.cluster.id))
    throw await ambiguous(histories, selector.text, [...offered, cut.cluster.id]);
  return { history: cut.cluster.id, cut, searched: new Map() };
}

/** A rehearsal may have given its own point a name that production uses too. An id names one point. */
async function assertNotRehearsed(histories: Histories, { text }: Selector, { cut }: Found): Promise<void> {
  if (text === cut.id) return;
  const choices = await listOffered(histories);
  const [earliest] = choices;
  if (earliest === undefined || choices.length === (await listOffered(histories, true)).length) return;
  if (histories.lineage.listAllReplacements(earliest).includes(cut.cluster.id))
    throw await ambiguous(histories, text, choices);
}

function hasCut(search: HistorySearch): search is Found {
  return search.cut !== undefined;
}

/** The operator has chosen a named point, so only `latest` and a time leave room for doubt. */
async function listDoubts(
  histories: Histories,
  selector: Selector,
  search: HistorySearch,
): Promise<string[]> {
  if (selector.kind === 'point') return [];
  const { points, lineage } = histories.reader;
  const current = histories.destination.from === undefined ? search.history : undefined;
  const { name } = histories.clusters.get(search.history) ?? {};
  const sameNamed = [...histories.clusters.values()]
    .filter((one) => one.hasCuts && (one.name === undefined || one.name === name))
    .map(({ clusterId }) => clusterId);
  const request = {
    at: selector.at,
    searched: search.searched,
    restores: lineage.listRestores(),
    current,
    sameNamed,
  };
  return await findDoubts(points.repository, request, search.cut);
}

async function listLeftBehind({ reader }: Histories, { cluster, logs }: StoredCut): Promise<LaterEntries[]> {
  const { lineage } = reader;
  const replacements = lineage.listAllReplacements(cluster.id).flatMap((id) => lineage.findRestore(id) ?? []);
  const later = await TaskPool.each(replacements, 1, async ({ clusterId, logs: restored }) =>
    listGrowth(restored, (await reader.measure(clusterId)).logs).map((span) => ({ clusterId, ...span })),
  );
  // A follower of 0.6.0 may have recorded the cut during a restore, without the logs that it had not reached.
  const origin = lineage.findRestore(cluster.id);
  const unreached =
    origin && listGrowth(logs, origin.logs).map((span) => ({ clusterId: origin.source, ...span }));
  return [...later.flat(), ...(unreached ?? [])];
}

function findLaterEntries(
  { history, cut, newer }: Found,
  leftBehind: readonly LaterEntries[],
): DrError | undefined {
  const entries = leftBehind.filter(({ clusterId }) => clusterId === history);
  if (history === cut.cluster.id || entries.length === 0) return undefined;
  return refusal('E_NOT_RESTORABLE', {
    message:
      `${cut.moment ? 'The moment' : 'Restore point'} ${toSelector(cut)} is not the latest backup. Cluster ${history} has replaced its cluster, and ` +
      `has backed up ${plural(positionsIn(entries), 'later entry')} of ${logsText(entries.map(({ logId }) => logId))}, ` +
      `but has no restore point.${newer ? ` ${offerIncomplete(newer)}` : ''}`,
    hint:
      `To keep these entries, set \`cluster.id\` to ${history}, start the MetaStore and the LogServers on empty ` +
      'directories with that id, and run `vlog-dr playbook run restore-in-place`. ' +
      `To leave them behind, run \`vlog-dr restore --to ${shellText([toSelector(cut)])}\`.`,
    context: { point: cut.id, successor: history },
  });
}

/** Describes a history that is not the configured cluster's own, and the copies that have run for longer. */
async function describeChoice(histories: Histories, { history }: Found): Promise<string[]> {
  const { reader, lineage, clusters, destination } = histories;
  const { clusterId, from, isLost } = destination;
  const notes: string[] = [];
  if (history !== clusterId && lineage.findRestore(history) !== undefined) {
    const { description } = await reader.describe(history);
    const other =
      isLost && !from && clusterId && clusters.get(clusterId)?.hasCuts
        ? ` For the configured cluster's own history, pass --from ${clusterId}.`
        : '';
    notes.push(`The history is that of cluster ${history}: ${description}${other}`);
  }
  const lastAt = clusters.get(history)?.lastAt ?? 0;
  const [newest] = [...clusters.values()]
    .filter(
      (one) => one.hasCuts && one.lastAt > lastAt && lineage.listOriginals(one.clusterId).includes(history),
    )
    .sort((a, b) => b.lastAt - a.lastAt);
  if (newest === undefined) return notes;
  const { description } = await reader.describe(newest.clusterId);
  const note = `Cluster ${newest.clusterId} has later moments, which are not restored: ${description}`;
  return [...notes, `${note} If it is production, pass --from ${newest.clusterId}.`];
}

/** Describes the unrelated clusters with the configured name that are not among the choices. */
async function describeWithSameName(histories: Histories): Promise<string[]> {
  const { reader, lineage, destination } = histories;
  if (destination.from !== undefined) return [];
  const related = chooseHistory(histories).flatMap((id) =>
    lineage.listConnected(lineage.findOriginal(id) ?? id),
  );
  const others = await reader.describeAll(listWithSameName(histories).filter((id) => !related.includes(id)));
  return others.map(
    ({ clusterId, description }) =>
      `Another cluster has the same name: ${description} To restore its history, pass --from ${clusterId}.`,
  );
}

/** A point of another engine is restored by that engine's own command. */
export function requireNative(point: RestorePoint): NativePoint {
  if (point.engine === 'native') return point;
  throw refusal('E_WRONG_CLUSTER', {
    message:
      `Restore point ${point.id} belongs to the Restate cluster ${point.cluster.name}, ` +
      'but the configuration describes a native cluster.',
  });
}

function noCut({ repository }: RestorePoints, selector: Selector, remarks: readonly string[]): DrError {
  const when = selector.kind === 'time' ? ` at or before ${formatTime(selector.at)}` : '';
  const whose = remarks.length === 0 ? '' : ' of this cluster that can be restored';
  const missing = `${repository.url} has no archived moment or restore point${whose}${when}.`;
  return refusal('E_UNKNOWN_POINT', {
    message: [missing, ...remarks].join(' '),
    hint:
      selector.kind === 'latest' && remarks.length === 0
        ? 'Run `vlog-dr guide`. It can restore each log separately, if the repository has its entries.'
        : 'Run `vlog-dr restore-point list` to see which times can be restored.',
  });
}
