import { listReachable } from '../../core/compare.ts';
import { DrError, type PortError } from '../../core/errors.ts';
import { listOf, plural } from '../../core/text.ts';
import type { ObjectProblem } from '../../repository/checks/problem.ts';
import { listFolders } from '../../repository/folders.ts';
import { readLinks } from '../../repository/native/lineage/graph.ts';
import type { Repository } from '../../repository/repository.ts';
import { readOrigin } from '../../repository/restate/bases/origins.ts';
import { isFingerprint } from '../../repository/retentionPolicy.ts';
import { TaskPool, toArray } from '../../system/concurrency.ts';

/**
 * Unrelated clusters may share a repository and use their own keys. An untrusted object therefore concerns a cluster
 * only if restores connect that cluster with the object's owner, in either direction. A cluster is named by its id
 * or its fingerprint.
 */

export interface RelatedClusters {
  /** The given cluster comes first. */
  readonly clusters: readonly string[];
  /** The keys of their damaged origins, behind which there may be further clusters. */
  readonly damaged: readonly string[];
}

/** The clusters before a restored one: its source, and those that it has replaced. */
interface Predecessors {
  readonly cluster: string;
  readonly earlier: readonly string[];
  /** Why they are unknown. */
  readonly failure?: DrError | PortError | undefined;
}

/** Follows the origins that any of the views of a repository can read. */
export async function findRelatedClusters(
  views: readonly Repository[],
  cluster: string,
): Promise<RelatedClusters> {
  const read = isFingerprint(cluster) ? readRestatePredecessors : readNativePredecessors;
  const restores = (await TaskPool.each(views, 1, read)).flat();
  for (const { failure } of restores) if (failure !== undefined && !isDamage(failure)) throw failure;
  const groups = restores.map(({ cluster: restored, earlier }) => [restored, ...earlier]);
  const clusters = listReachable(cluster, (one) => groups.filter((group) => group.includes(one)).flat());
  const damaged = restores.flatMap(({ cluster: restored, failure }) =>
    isDamage(failure) && clusters.includes(restored) ? String(failure.context.key) : [],
  );
  return { clusters, damaged: [...new Set(damaged)] };
}

export async function listFingerprints(repository: Repository): Promise<string[]> {
  const found: string[] = [];
  for (const prefix of ['restate/', 'restate-bases/'])
    found.push(...(await listFolders(repository, prefix, (key) => key.split('/')[1])));
  return [...new Set(found)];
}

function isDamage(error: unknown): error is DrError {
  return error instanceof DrError && error.code === 'E_BAD_SNAPSHOT';
}

async function readRestatePredecessors(repository: Repository): Promise<Predecessors[]> {
  return await TaskPool.each(await listFingerprints(repository), 1, async (cluster) => {
    try {
      const origin = await readOrigin(repository, BigInt(cluster));
      return { cluster, earlier: listOf(origin?.source.fingerprint, origin?.replaces) };
    } catch (failure) {
      if (!isDamage(failure)) throw failure;
      return { cluster, earlier: [], failure };
    }
  });
}

async function readNativePredecessors(repository: Repository): Promise<Predecessors[]> {
  const links = await readLinks(repository, { includesUnrecorded: true });
  return links.map(({ clusterId, origin, failure }) => {
    const replaced = origin?.intent?.replaces.map((one) => one.clusterId) ?? [];
    return { cluster: clusterId, earlier: listOf(origin?.source, origin?.formerId, ...replaced), failure };
  });
}

/** Lists the clusters in a native cluster's past. Its copies are not among them, and may have keys of their own. */
export async function listEarlierClusters(repository: Repository, cluster: string): Promise<string[]> {
  const restores = await readNativePredecessors(repository);
  return listReachable(cluster, (one) => {
    const { earlier = [], failure } = restores.find((restore) => restore.cluster === one) ?? {};
    if (failure !== undefined) throw failure;
    return earlier;
  }).slice(1);
}

export function listClusterPrefixes(cluster: string): string[] {
  const folders = isFingerprint(cluster)
    ? ['restate', 'restate-bases', 'restate-records']
    : ['clusters', 'moments'];
  return [...folders, 'restore-points'].map((folder) => `${folder}/${cluster}/`);
}

/** For `backups verify`. Returns one problem for each of the clusters that has objects which no trusted key has signed. */
export async function findUntrustedBackups(
  repository: Repository,
  listClusters: () => Promise<readonly string[]>,
): Promise<ObjectProblem[]> {
  const { signed } = repository;
  if (signed === undefined) return [];
  const problems: ObjectProblem[] = [];
  for (const one of await listClusters()) {
    const listings = await Promise.all(
      listClusterPrefixes(one).map((prefix) => toArray(signed.listUntrusted(prefix))),
    );
    const keys = listings.flat();
    if (keys[0] === undefined) continue;
    const others = keys.length > 1 ? ` or ${plural(keys.length - 1, 'other object')}` : '';
    const problem = `No trusted key signed this object${others} of cluster ${one}. Run \`vlog-dr keys list\`.`;
    problems.push({ key: keys[0], state: 'damaged', problem });
  }
  return problems;
}
