import type { Repository } from '../../repository/Repository.ts';
import { RestorePoints } from '../../repository/snapshots/restorePoints.ts';
import type { Assessment } from './result.ts';

/** The newest restore point of a cluster, by names alone. Of a repository that fails nothing is said: that is a finding of its own. */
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
