import type { Repository } from '../../repository/Repository.ts';
import { RestorePoints } from '../../repository/snapshots/restorePoints.ts';
import type { Assessment } from './result.ts';

/**
 * Finds the newest restore point of a cluster from object names alone. Repository failures are ignored, because they
 * are reported as a separate finding.
 */
export async function newestPoint(
  repository: Repository | undefined,
  cluster: string | undefined,
  now: number,
): Promise<Pick<Assessment, 'restorePoint'>> {
  if (repository === undefined || cluster === undefined) return {};
  try {
    const newest = (await new RestorePoints(repository).list(cluster)).at(-1);
    if (newest === undefined) return {};
    const { id, name, at } = newest;
    const ageSeconds = Math.max(0, Math.round((now - at) / 1_000));
    return { restorePoint: { id, ageSeconds, ...(name !== undefined && { name }) } };
  } catch {
    return {};
  }
}
