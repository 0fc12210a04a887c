import { TaskPool } from '../../system/concurrency.ts';
import { loadConfig, type SavedConfig } from '../identity.ts';
import { listRecords, readOrigin } from '../native/lineage/origins.ts';
import type { ArchiveLocation } from '../native/location.ts';
import { configPrefix } from '../native/snapshots/format.ts';
import { listed, lists, type Repository } from '../repository.ts';
import { RestorePoints } from '../restorePoints.ts';
import type { ObjectProblem } from './problem.ts';

const PARALLEL_READS = 32;

/** Reads the documents of a native cluster's restore points, and the record of its restore. */
export async function findDamagedDocuments({
  repository,
  clusterId,
}: ArchiveLocation): Promise<ObjectProblem[]> {
  const points = new RestorePoints(repository);
  const items = await TaskPool.each(await points.list(clusterId), PARALLEL_READS, (ref) => points.read(ref));
  const problems: ObjectProblem[] = [];
  for (const item of items) {
    // A follower may have pruned the point since it was listed.
    if (!('problem' in item) || !(await lists(repository, item.ref.key))) continue;
    const problem = `${item.problem} This restore point cannot be restored. Put its object back, or delete it.`;
    problems.push({ key: item.ref.key, state: 'damaged', problem });
  }
  const [record] = await listRecords(repository, clusterId);
  if (record !== undefined && (await readOrigin(repository, clusterId)) === undefined) {
    const problem =
      'It records the restore of this cluster. `vlog-dr backup` writes it again while the cluster is running.';
    problems.push({ key: record.key, state: 'damaged', problem });
  }
  return problems;
}

export function findDamagedConfig(location: ArchiveLocation): Promise<ObjectProblem[]> {
  return checkConfigs(location.repository, configPrefix(location.clusterId), () => loadConfig(location));
}

/** Reports the saved configurations if `load` finds none of them intact. A damaged one is never replaced. */
export async function checkConfigs(
  repository: Repository,
  prefix: string,
  load: () => Promise<SavedConfig | undefined>,
): Promise<ObjectProblem[]> {
  const [key] = await listed(repository, prefix, (one) => one);
  if (key === undefined || (await load()) !== undefined) return [];
  const problem = 'No saved configuration of the cluster is intact. `vlog-dr backup` saves a new one.';
  return [{ key, state: 'damaged', problem }];
}
