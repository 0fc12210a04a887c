import { DrError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import type { ClusterLineage, ClusterProgress } from '../../../core/lineage.ts';
import { listOf } from '../../../core/text.ts';
import { viewIncomplete } from '../../../repository/native/moments/incomplete.ts';
import { listPeriods } from '../../../repository/native/moments/periods.ts';
import { isFingerprint } from '../../../repository/retentionPolicy.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { ClusterHistories, DescribedCluster } from './clusterHistories.ts';
import { listArchiveWindows } from './cuts.ts';
import { listLostNamesakes } from './namesakes.ts';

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

export interface Choices {
  /** The clusters that the configuration stands for, by its id. */
  readonly own: readonly ClusterId[];
  /** The clusters whose history may be meant. With more than one, the operator must choose. */
  readonly offered: readonly ClusterId[];
  /** Those of `offered` that count as copies, but may have replaced another one. */
  readonly undecided: readonly ClusterId[];
  /** The clusters that have a moment or a restore point. */
  readonly stored: ReadonlySet<ClusterId>;
}

export async function listChoices(histories: ClusterHistories, destination: Destination): Promise<Choices> {
  const { own, offered, stored } = await listRecordedChoices(histories, destination);
  const possible = await histories.listPossibleReplacements(offered);
  const undecided = possible.filter((id) => !own.includes(id));
  const lost = await listLostBefore(histories, destination, { own, stored });
  return { own, offered: [...new Set([...offered, ...undecided, ...lost])], stored, undecided };
}

/** The configuration may be that of a cluster which automation has set up in place of a lost one. */
async function listLostBefore(
  histories: ClusterHistories,
  { name }: Destination,
  { own: [clusterId], stored }: Pick<Choices, 'own' | 'stored'>,
): Promise<ClusterId[]> {
  if (name === undefined || clusterId === undefined || stored.size === 1) return [];
  const { lastAt: now } = await histories.measure(clusterId);
  return await listLostNamesakes(histories, { clusterId, name }, { clusters: [...stored], now });
}

async function listRecordedChoices(
  histories: ClusterHistories,
  destination: Destination,
): Promise<Omit<Choices, 'undecided'>> {
  const { lineage, points } = histories;
  const cuts = [...(await points.list()), ...(await listArchiveWindows(points.repository))];
  const stored = new Set(
    cuts.filter(({ cluster }) => !isFingerprint(cluster)).map(({ cluster }) => cluster as ClusterId),
  );
  // A follower that began during the trouble of a log has recorded only incomplete moments.
  for (const clusterId of [destination.clusterId, destination.formerId]) {
    if (clusterId === undefined || stored.has(clusterId)) continue;
    if (
      (await listPeriods(viewIncomplete({ repository: points.repository, clusterId }))).some(
        ({ lastAt }) => lastAt > 0,
      )
    )
      stored.add(clusterId);
  }
  const filterCurrent = async (clusters: readonly ClusterId[]): Promise<ClusterId[]> =>
    (await histories.filterContenders(clusters)).filter((id) => stored.has(id) || lineage.findRestore(id));
  const filterNamed = async (clusters: readonly ClusterId[]): Promise<ClusterId[]> => {
    const names = await TaskPool.each(clusters, 1, (id) => histories.findName(id));
    return clusters.filter((_, index) => names[index] === destination.name);
  };

  const anchor = findAnchor(lineage, destination, stored);
  if (anchor === undefined) {
    const all = await filterCurrent([...stored].flatMap((id) => [id, ...lineage.listSuccessors(id)]));
    const originals = all.filter((id) => !lineage.isCopy(id));
    const namesakes = destination.asCopy ? [] : await filterNamed(all);
    const offered =
      [await filterNamed(originals), namesakes, originals].find(({ length }) => length > 0) ?? all;
    return { own: [], offered, stored };
  }

  const own = await filterCurrent([anchor, ...lineage.listSuccessors(anchor)]);
  const original = lineage.isCopy(anchor) ? lineage.findOriginal(anchor) : undefined;
  if (original === undefined) return { own, offered: own, stored };
  const originals = await filterCurrent(lineage.listFamily(original));
  // Repeating the command that made a copy refreshes it.
  if (destination.asCopy && originals.length > 0) return { own, offered: originals, stored };
  // A rehearsal may have left its id in the configuration of production.
  return { own, offered: [...(await filterNamed(originals)), ...own], stored };
}

/** Finds the cluster that the configuration stands for. An unfinished restore has not changed that. */
function findAnchor(
  lineage: ClusterLineage,
  { clusterId, isLost, formerId }: Destination,
  stored: ReadonlySet<ClusterId>,
): ClusterId | undefined {
  const isKnown = isLost || stored.has(clusterId) || lineage.findRestore(clusterId) !== undefined;
  const seen = new Set<ClusterId>();
  let id = formerId ?? (isKnown ? clusterId : undefined);
  while (id !== undefined && !seen.has(id)) {
    seen.add(id);
    const restore = lineage.findRestore(id);
    if (restore?.isFinished !== false) return id;
    id = restore.formerId;
  }
  return undefined;
}

/** Resolves `--from`. Any cluster may be named, including a copy and one that was replaced. */
export async function findNamedHistory(
  histories: ClusterHistories,
  { stored }: Choices,
  from: string,
): Promise<ClusterId> {
  const all = [...new Set([...stored].flatMap((id) => [id, ...histories.lineage.listSuccessors(id)]))];
  const [only, ...others] = all.filter((id) => from !== '' && id.startsWith(from.toLowerCase()));
  if (only !== undefined && others.length === 0) return only;
  const problem = `--from takes the id of one cluster in ${histories.points.repository.url}, not ${JSON.stringify(from)}.`;
  throw await askForHistory(histories, problem, all);
}

/**
 * Lists the clusters that a restore of `history` replaces. It replaces those that the configuration stands for,
 * and those that have its name. Only the clusters that the operator could choose from are included, so that a
 * restore never settles a competition that the operator has not seen.
 */
export async function listReplaced(
  histories: ClusterHistories,
  destination: Destination,
  { own, offered, undecided }: Choices,
  history: ClusterId,
): Promise<ClusterProgress[]> {
  if (destination.asCopy) return [];
  const { lineage } = histories;
  const family = lineage.listFamily(history);
  // A choice of an undecided cluster says that it has replaced its original.
  const original = undecided.includes(history) ? lineage.findOriginal(history) : undefined;
  const related = [...family, ...(original === undefined ? [] : lineage.listFamily(original))];
  const isOwn = own.some((id) => related.includes(id));
  const names = await TaskPool.each(listOf(history, original), 1, (id) => histories.findName(id));
  const isNamesake = names.includes(destination.name);
  const relatives = [
    history,
    ...lineage.listSuccessors(history),
    ...offered.filter((id) => related.includes(id)),
  ];
  const continued = isOwn || isNamesake ? [history, ...(await histories.filterContenders(relatives))] : [];
  const replaced = [...new Set([...continued, ...own])];
  return await histories.listProgress(
    replaced.filter((id) => destination.isLost || id !== destination.clusterId),
  );
}

/** The operator must choose between the histories of several clusters. */
export class AmbiguousHistory extends DrError {
  readonly histories: readonly DescribedCluster[];

  constructor(problem: string, histories: readonly DescribedCluster[]) {
    const lines = histories.map(({ clusterId, description }) => `\n  --from ${clusterId}: ${description}`);
    super('E_USAGE', {
      message: `${problem}${lines.join('')}`,
      hint: 'Repeat the command with the --from option of the history that your applications were using.',
      context: { histories },
    });
    this.histories = histories;
  }
}

async function askForHistory(
  histories: ClusterHistories,
  problem: string,
  clusters: readonly ClusterId[],
): Promise<AmbiguousHistory> {
  return new AmbiguousHistory(problem, await TaskPool.each(clusters, 1, (id) => histories.describe(id)));
}

export function ambiguous(
  histories: ClusterHistories,
  wanted: string,
  clusters: readonly ClusterId[],
): Promise<DrError> {
  const problem = `Several clusters in ${histories.points.repository.url} may hold the history that you mean, so ${wanted} is ambiguous.`;
  return askForHistory(histories, problem, clusters);
}
