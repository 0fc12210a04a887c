import { TaskPool } from '../../system/concurrency.ts';
import type { ArchiveLocation } from '../native/location.ts';
import { listRecords, readOrigin } from '../native/origins.ts';
import { lists } from '../repository.ts';
import { RestorePoints } from '../restorePoints.ts';
import type { ObjectProblem } from './problem.ts';

const PARALLEL_READS = 8;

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
