import { findPointDoubt } from '../../../core/native/restorePoint.ts';
import type { LogOfCut, NativeCut } from '../../../repository/native/resolve/needs.ts';
import { asSnapshot, findDocument } from '../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../repository/repository.ts';

/** Like `findPointDoubt`, but leaves out the logs that the repository's snapshots show to be complete. */
export async function checkPointDoubt(repository: Repository, point: NativeCut): Promise<string | undefined> {
  if (findPointDoubt(point) === undefined) return undefined;
  const logs: LogOfCut[] = [];
  for (const log of point.logs)
    if (log.mayLackStart && !(await wasTrimmedEarlier(repository, point, log))) logs.push(log);
  return findPointDoubt({ ...point, logs });
}

/** Whether a snapshot from before the point's moment shows that the log already began where the point does. */
async function wasTrimmedEarlier(
  repository: Repository,
  { cluster, at }: NativeCut,
  { logId, chain, from }: LogOfCut,
): Promise<boolean> {
  const found = await findDocument({ repository, clusterId: cluster.id }, { logId, ...chain });
  const snapshot = found && asSnapshot(found);
  if (snapshot === undefined || !('document' in snapshot)) return false;
  return snapshot.document.takenAt < at && snapshot.document.chain.trimPoint >= from;
}
