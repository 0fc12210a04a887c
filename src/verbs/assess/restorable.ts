import { nextCommand } from '../../core/commandLine.ts';
import { ignorePortError } from '../../core/errors.ts';
import type { Finding } from '../../core/findings/finding.ts';
import { durationText, momentText } from '../../core/text.ts';
import { secondsSince } from '../../plans/text.ts';
import { type CheckedCluster, openTestRestores } from '../../repository/checks/documents.ts';
import { describeProblem, KnownDamage } from '../../repository/checks/knownDamage.ts';
import { checkPoint } from '../../repository/checks/points.ts';
import type { Repository } from '../../repository/repository.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import type { Assessment } from './result.ts';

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

/** A test may run for this long even if its interval is shorter. */
const GRACE_MS = 3_600_000;

type Found = Pick<Finding, 'code' | 'message'> & { readonly next: NonNullable<Finding['next']> };

/**
 * The findings about the newest restore point and the last test restore. They are the same for both engines.
 */
export function findUnrestorable(backups: Pick<Assessment, 'restorePoint' | 'testRestore'>): Found[] {
  const { restorePoint, testRestore } = backups;
  const found: Found[] = [];
  const [problem] = restorePoint?.problems ?? [];
  if (restorePoint !== undefined && problem !== undefined)
    found.push({
      code: 'RESTORE_POINT_DAMAGED',
      message:
        `The newest restore point, ${restorePoint.name ?? restorePoint.id}, cannot be restored from ` +
        `the repository: ${problem} A new point uploads the data that the cluster still holds.`,
      next: nextCommand('restore-point create'),
    });
  if (testRestore === undefined) return found;
  const { ok, startedAt, ageSeconds, everyMs = Infinity, hasCheck, problems } = testRestore;
  const next = nextCommand('backups test-restore', '--record');
  const check = hasCheck ? ' That test ran a check command; add `--check` to run it again.' : '';
  if (!ok)
    found.push({
      code: 'TEST_RESTORE_FAILED',
      message: `The test restore of ${momentText(startedAt)} failed. ${problems.join(' ')}${check}`,
      next,
    });
  else if (ageSeconds * 1_000 > 2 * everyMs + GRACE_MS)
    found.push({
      code: 'TEST_RESTORE_OVERDUE',
      message:
        `A test restore is due every ${durationText(everyMs)}, but the last one was at ` +
        `${momentText(startedAt)}. Check that the follower still runs with --test-restore. ` +
        'A test that is recorded by hand ends this warning.',
      next,
    });
  return found;
}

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
    const found = await checkPoint(await KnownDamage.read(repository, cluster), newest);
    const checked = found && { checkedAt: now, problems: found.map(describeProblem) };
    return { restorePoint: { id, ageSeconds, ...(name !== undefined && { name }), ...checked } };
  } catch {
    return {};
  }
}
