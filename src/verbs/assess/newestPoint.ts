import type { CheckedCluster } from '../../repository/checks/documents.ts';
import { describeProblem, KnownDamage } from '../../repository/checks/knownDamage.ts';
import { checkPoint } from '../../repository/checks/points.ts';
import type { Repository } from '../../repository/repository.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import type { Assessment } from './result.ts';

/**
 * Finds the newest restore point of a cluster, and checks that its objects exist. Repository failures are ignored,
 * because they are reported as a separate finding.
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
    const ageSeconds = Math.max(0, Math.round((now - at) / 1_000));
    const found = await checkPoint(await KnownDamage.read(repository, cluster), newest);
    const checked = found && { checkedAt: now, problems: found.map(describeProblem) };
    return { restorePoint: { id, ageSeconds, ...(name !== undefined && { name }), ...checked } };
  } catch {
    return {};
  }
}
