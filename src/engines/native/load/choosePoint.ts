import { positionsIn } from '../../../core/archive.ts';
import { type DrError, refusal } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { type IncompleteMoment, offerIncomplete } from '../../../core/incompleteMoment.ts';
import type { ClusterProgress } from '../../../core/lineage.ts';
import { formatTime, LATEST, parseSelector, type Selector } from '../../../core/moment.ts';
import { logsText, plural } from '../../../core/text.ts';
import type { LaterEntries } from '../../../repository/native/succession.ts';
import { listGrowth, listLaterEntries } from '../../../repository/native/succession.ts';
import type { NativePoint, RestorePoint } from '../../../repository/restorePoint.ts';
import { pickPoint, type RestorePoints, unknownPoint } from '../../../repository/restorePoints.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Choices, Destination } from './chooseHistory.ts';
import { askForHistory, findNamedHistory, listChoices, listReplaced } from './chooseHistory.ts';
import { ClusterHistories } from './clusterHistories.ts';
import type { IncompleteCut, StoredCut } from './cuts.ts';
import { findExactCut, findIncompleteCut, findNewestCut, toSelector } from './cuts.ts';
import { filterNamesakes } from './namesakes.ts';
import type { OpenCut } from './openCut.ts';
import { openCut } from './openCut.ts';

export interface ChosenPoint extends OpenCut {
  /** Backed-up entries of related clusters that the point lacks. */
  readonly leftBehind: readonly LaterEntries[];
  /** The clusters that a restore of the point replaces. Empty if it makes a copy. */
  readonly replaces: readonly ClusterProgress[];
  /** The point belongs to a cluster that has replaced the configured one. */
  readonly isOfSuccessor?: boolean;
  /** A later, incomplete moment that was not chosen. */
  readonly newer?: IncompleteMoment | undefined;
  /** Remarks on the choice, for the operator. */
  readonly notes: readonly string[];
}

/** A cut, and the cluster in whose history it was found. That cluster may descend from the cut's own. */
interface Found {
  readonly history: ClusterId;
  /** It is incomplete only if the history has no complete cut, or was restored from this one. */
  readonly cut: StoredCut;
  readonly newer?: IncompleteCut | undefined;
}

/**
 * Selects the restore point or the archived moment to restore into the cluster `target`. `latest` and times
 * follow the replacements. `latest` is refused if a successor has backed-up entries but no cut.
 * A later, incomplete moment is selected by its exact time, or if `takesIncomplete` agrees.
 */
export async function findPointToRestore(
  points: RestorePoints,
  wanted: string,
  target: ClusterId,
  details: Omit<Destination, 'clusterId'> = {},
  takesIncomplete: (logIds: readonly LogId[]) => boolean = () => false,
): Promise<ChosenPoint> {
  const destination = { ...details, clusterId: target };
  const histories = await ClusterHistories.read(points.repository, destination);
  const choices = await listChoices(histories, destination);
  const selector = parseSelector(wanted);
  const complete = await chooseCut(histories, destination, choices, selector);
  const { history, newer } = complete;
  const namesNewer = selector.kind === 'time' && selector.at === newer?.at;
  const isNewerWanted = newer && (namesNewer || takesIncomplete(newer.incomplete));
  const found: Found = isNewerWanted ? { history, cut: newer } : complete;
  const leftBehind = await listLeftBehind(histories, found.cut);
  const objection = selector.kind === 'latest' ? findLaterEntries(found, leftBehind) : undefined;
  if (objection !== undefined) throw objection;
  return {
    ...(await openCut(points.repository, found.cut)),
    leftBehind,
    newer: found.newer && { at: found.newer.at, incomplete: found.newer.incomplete },
    isOfSuccessor: histories.lineage.listSuccessors(target).includes(found.cut.cluster.id),
    replaces: await listReplaced(histories, destination, choices, found.history),
    notes: [
      ...(await describeChoice(histories, destination, choices, found)),
      ...(await describeNamesakes(histories, destination, choices)),
    ],
  };
}

export interface Preview {
  readonly cut: StoredCut;
  readonly newer: IncompleteMoment | undefined;
  /** The error with which `latest` would be refused. */
  readonly objection: DrError | undefined;
  /** The clusters whose history may be meant. */
  readonly offered: readonly ClusterId[];
}

/** Returns the cut that `latest` would select. */
export async function previewLatest(
  points: RestorePoints,
  destination: Destination,
): Promise<Preview | undefined> {
  const histories = await ClusterHistories.read(points.repository, destination);
  const { offered } = await listChoices(histories, destination);
  const all = await findInEach(histories, offered, LATEST);
  const [found] = all.toSorted((a, b) => b.cut.at - a.cut.at);
  if (found === undefined) return undefined;
  const objection =
    offered.length > 1
      ? await ambiguous(histories, 'latest', offered)
      : findLaterEntries(found, await listLeftBehind(histories, found.cut));
  return { cut: found.cut, newer: found.newer, objection, offered };
}

async function chooseCut(
  histories: ClusterHistories,
  destination: Destination,
  choices: Choices,
  selector: Selector,
): Promise<Found> {
  const { from, isLost } = destination;
  const { points } = histories;
  const offered = from === undefined ? choices.offered : [await findNamedHistory(histories, choices, from)];
  const all = await findInEach(histories, offered, selector);
  // Even a time before the histories diverged needs a choice, because the restore records which one it continues.
  const possible = selector.kind === 'point' ? all.map(({ history }) => history) : offered;
  if (possible.length > 1) throw await ambiguous(histories, selector.text, possible);
  if (all[0] !== undefined) return all[0];
  if (selector.kind === 'time')
    throw tooEarly(points, selector.at, await describeNamesakes(histories, destination, choices));
  if (selector.kind === 'latest' && (isLost || offered.length > 0))
    throw unknownPoint(points.repository, selector.text);
  const cut = requireNative(await points.find(selector.text, from && offered[0]));
  return { history: cut.cluster.id, cut };
}

async function findInEach(
  histories: ClusterHistories,
  clusters: readonly ClusterId[],
  selector: Selector,
): Promise<Found[]> {
  const found: Found[] = [];
  for (const history of clusters) {
    const { cut, newer } = await findInHistory(histories, history, selector);
    if (cut !== undefined) found.push({ history, cut, newer });
    else if (newer !== undefined) found.push({ history, cut: newer });
  }
  return found;
}

/** Goes back through the restores until it reaches the cluster that has the point, or was in use at the time. */
async function findInHistory(
  { points, lineage }: ClusterHistories,
  newest: ClusterId,
  selector: Selector,
): Promise<{ readonly cut: StoredCut | undefined; readonly newer: IncompleteCut | undefined }> {
  let newer: IncompleteCut | undefined;
  const doubts: string[] = [];
  const withDoubts = (cut: StoredCut | undefined): StoredCut | undefined =>
    cut && { ...cut, doubts: [...(cut.doubts ?? []), ...doubts] };
  const at = selector.kind === 'point' ? undefined : selector.at;
  const clusters = new Set([newest]);
  for (const cluster of clusters) {
    const cut =
      at === undefined
        ? await findNamed(points, cluster, selector.text)
        : await findNewestCut(points, cluster, at);
    if (at !== undefined && newer === undefined) {
      const found = await findIncompleteCut(points, cluster, cut, at);
      newer = found.cut;
      doubts.push(...found.doubts);
    }
    const restore = lineage.findRestore(cluster);
    if (cut !== undefined || restore === undefined) return { cut: withDoubts(cut), newer };
    // Until its first moment, a cluster is known to hold only what it was restored with.
    const wasInUse =
      at !== undefined && restore.isFinished && at >= Math.max(restore.restoredAt, restore.point.at);
    if (wasInUse || selector.text === restore.point.id)
      return { cut: withDoubts(await findExactCut(points, restore.source, restore.point)), newer };
    clusters.add(restore.replaces[0]?.clusterId ?? restore.source);
  }
  return { cut: undefined, newer };
}

async function findNamed(
  points: RestorePoints,
  cluster: ClusterId,
  wanted: string,
): Promise<StoredCut | undefined> {
  const ref = pickPoint(await points.list(cluster), wanted);
  return ref && requireNative(await points.find(ref.id, cluster));
}

async function listLeftBehind(
  { points, lineage }: ClusterHistories,
  { cluster, logs }: StoredCut,
): Promise<LaterEntries[]> {
  const successors = lineage.listSuccessors(cluster.id).flatMap((id) => lineage.findRestore(id) ?? []);
  const later = await TaskPool.each(successors, 1, (origin) => listLaterEntries(points.repository, origin));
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
      `To leave them behind, run \`vlog-dr restore --to ${toSelector(cut)}\`.`,
    context: { point: cut.id, successor: history },
  });
}

/** Describes a history that is not the configured cluster's own, and the copies that have run for longer. */
async function describeChoice(
  histories: ClusterHistories,
  { clusterId, from, isLost }: Destination,
  { stored }: Choices,
  { history }: Found,
): Promise<string[]> {
  const { lineage } = histories;
  const notes: string[] = [];
  if (history !== clusterId && lineage.findRestore(history) !== undefined) {
    const other =
      isLost && from === undefined
        ? ` For the configured cluster's own history, pass --from ${clusterId}.`
        : '';
    notes.push(
      `The history is that of cluster ${history}: ${(await histories.describe(history)).description}${other}`,
    );
  }
  const family = lineage.listFamily(history);
  const copies = [...stored].filter(
    (id) => !family.includes(id) && family.includes(lineage.findOriginal(id) ?? id),
  );
  if (copies.length === 0) return notes;
  const { lastAt } = await histories.measure(history);
  const later = (await histories.listProgress(copies)).filter((copy) => copy.lastAt > lastAt);
  const [newest] = later.sort((a, b) => b.lastAt - a.lastAt);
  if (newest === undefined) return notes;
  const { description } = await histories.describe(newest.clusterId);
  const note = `Cluster ${newest.clusterId} has later moments, which are not restored: ${description}`;
  return [...notes, `${note} If it is production, pass --from ${newest.clusterId}.`];
}

/** Describes the unrelated clusters with the configured name that are not among the choices. */
async function describeNamesakes(
  histories: ClusterHistories,
  { name, from }: Destination,
  { offered, stored }: Choices,
): Promise<string[]> {
  if (from !== undefined || name === undefined) return [];
  const { lineage } = histories;
  const related = offered.flatMap((id) => lineage.listFamily(lineage.findOriginal(id) ?? id));
  const others = [...stored].filter((id) => !related.includes(id));
  const notes: string[] = [];
  for (const id of await filterNamesakes(histories, others, name)) {
    const { description } = await histories.describe(id);
    notes.push(
      `Another cluster has the same name: ${description} To restore its history, pass --from ${id}.`,
    );
  }
  return notes;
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

function ambiguous(
  histories: ClusterHistories,
  wanted: string,
  clusters: readonly ClusterId[],
): Promise<DrError> {
  const problem = `Several clusters in ${histories.points.repository.url} may hold the history that you mean, so ${wanted} is ambiguous.`;
  return askForHistory(histories, problem, clusters);
}

function tooEarly({ repository }: RestorePoints, at: number, namesakes: readonly string[]): DrError {
  const whose = namesakes.length === 0 ? '' : ' of this cluster';
  return refusal('E_UNKNOWN_POINT', {
    message: `${repository.url} has no archived moment or restore point${whose} at or before ${formatTime(at)}.${namesakes.map((one) => ` ${one}`).join('')}`,
    hint: 'Run `vlog-dr restore-point list` to see which times can be restored.',
  });
}
