import { DrError } from '../../core/errors.ts';
import { clusterId } from '../../core/ids.ts';
import { plural } from '../../core/text.ts';
import type { ObjectProblem } from '../../repository/checks/problem.ts';
import { listFolders } from '../../repository/folders.ts';
import { clustersIn } from '../../repository/identity.ts';
import { listRecords, readOrigin as readNativeOrigin } from '../../repository/native/lineage/origins.ts';
import type { Repository } from '../../repository/repository.ts';
import { readOrigin as readRestateOrigin } from '../../repository/restate/bases/origins.ts';
import { isFingerprint } from '../../repository/retentionPolicy.ts';
import { toArray } from '../../system/concurrency.ts';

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

/** Follows the origins that any of the views of a repository can read. */
export async function findRelatedClusters(
  views: readonly Repository[],
  cluster: string,
): Promise<RelatedClusters> {
  const candidates = new Set([cluster]);
  for (const view of views)
    for (const one of await (isFingerprint(cluster) ? listFingerprints(view) : listNativeIds(view)))
      candidates.add(one);
  const restores: string[][] = [];
  const damaged = new Map<string, string>();
  for (const one of candidates)
    for (const view of views)
      try {
        restores.push([one, ...(await listSourceAndReplaced(view, one))]);
      } catch (error) {
        if (!(error instanceof DrError) || error.code !== 'E_BAD_SNAPSHOT') throw error;
        damaged.set(one, String(error.context?.key));
      }
  const related = new Set([cluster]);
  // A set's iterator also visits the elements that are added on the way.
  for (const one of related)
    for (const other of restores.filter((members) => members.includes(one)).flat()) related.add(other);
  return { clusters: [...related], damaged: [...related].flatMap((one) => damaged.get(one) ?? []) };
}

export async function listFingerprints(repository: Repository): Promise<string[]> {
  const found: string[] = [];
  for (const prefix of ['restate/', 'restate-bases/'])
    found.push(...(await listFolders(repository, prefix, (key) => key.split('/')[1])));
  return [...new Set(found)];
}

async function listNativeIds(repository: Repository): Promise<string[]> {
  return [...(await clustersIn(repository)), ...(await listRecords(repository)).map((ref) => ref.clusterId)];
}

/** Lists the source of a restored cluster, and the clusters that it has replaced. */
async function listSourceAndReplaced(repository: Repository, cluster: string): Promise<string[]> {
  if (isFingerprint(cluster)) {
    const origin = await readRestateOrigin(repository, BigInt(cluster));
    return origin === undefined ? [] : [origin.source.fingerprint, origin.replaces];
  }
  const origin = await readNativeOrigin(repository, clusterId(cluster));
  if (origin === undefined) return [];
  const replaced = origin.intent?.replaces.map((one) => one.clusterId) ?? [];
  return [origin.source, origin.formerId ?? origin.source, ...replaced];
}

/** Lists the clusters in a native cluster's past. Its copies are not among them, and may have keys of their own. */
export async function listEarlierClusters(repository: Repository, cluster: string): Promise<string[]> {
  const found = new Set([cluster]);
  for (const one of found)
    for (const earlier of await listSourceAndReplaced(repository, one)) found.add(earlier);
  return [...found].slice(1);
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
