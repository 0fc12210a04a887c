import { ignorePortError } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import type { ClusterId } from '../../core/ids.ts';
import { isInFuture, secondsSince } from '../../core/quantities.ts';
import { type CheckedCluster, openTestRestores } from '../../repository/checks/documents.ts';
import { KnownDamage } from '../../repository/checks/knownDamage.ts';
import { checkPoint } from '../../repository/checks/points.ts';
import { describeProblem } from '../../repository/checks/problem.ts';
import { findListedAt } from '../../repository/native/catalogue/store.ts';
import type { Repository } from '../../repository/repository.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';

/** Reads the result of the last test restore. An unreachable repository is reported as a separate finding. */
export async function lastTestRestore(
  repository: Repository | undefined,
  cluster: CheckedCluster | undefined,
  now: number,
): Promise<Pick<Assessment, 'testRestore'>> {
  if (repository === undefined || cluster === undefined) return {};
  const result = await ignorePortError(() => openTestRestores(repository, cluster).newest());
  if (result === undefined) return {};
  return { testRestore: { ...result, ageSeconds: secondsSince(result.startedAt, now) } };
}

const WITHOUT_DATA = 'Its data was never copied, so it needs copies of the nodes’ volumes.';

/**
 * Finds the newest restore point of a cluster, and checks that its objects exist. Repository failures are
 * ignored, because they are reported as a separate finding.
 */
export async function newestPoint(
  repository: Repository | undefined,
  cluster: CheckedCluster | undefined,
  now: number,
): Promise<Pick<Assessment, 'restorePoint'>> {
  if (repository === undefined || cluster === undefined) return {};
  try {
    const newest = (await new RestorePoints(repository).list(String(cluster))).at(-1);
    if (newest === undefined) return {};
    const { id, name, at } = newest;
    const ageSeconds = secondsSince(at, now);
    const dated = isInFuture(at, now) && { isDatedInFuture: true };
    const found = await checkPoint(await KnownDamage.read(repository, cluster), newest);
    const listedAt =
      typeof cluster === 'bigint'
        ? undefined
        : await findListedAt({ repository, clusterId: cluster as ClusterId });
    const checked = { checkedAt: listedAt ?? now, problems: found?.map(describeProblem) ?? [WITHOUT_DATA] };
    return { restorePoint: { id, ageSeconds, ...(name !== undefined && { name }), ...dated, ...checked } };
  } catch {
    return {};
  }
}
