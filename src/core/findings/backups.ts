import { nextCommand } from '../commandLine.ts';
import { durationText, momentText } from '../text.ts';
import type { Assessment } from './assessment.ts';
import type { Finding } from './finding.ts';

/**
 * Unsigned objects are harmless, because nothing relies on them. But they show that another party can write
 * to the repository, or that a client writes without the key.
 */
export function findUnsigned(
  [first, ...others]: readonly { readonly name: string }[],
  url: string,
): Finding[] {
  if (first === undefined) return [];
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  const message =
    `No trusted key signed ${first.name}${more} in ${url}. Unsigned objects are ignored. Either a client ` +
    'of this cluster writes its backups without the key, or an outsider has write access to the repository.';
  return [{ code: 'UNSIGNED_OBJECTS', message }];
}

export function reportUnreadableRepository(url: string, detail: string): Finding {
  return { code: 'REPOSITORY_UNREACHABLE', message: `The repository ${url} could not be read: ${detail}` };
}

/** A test may run for this long even if its interval is shorter. */
const GRACE_MS = 3_600_000;

/**
 * The findings about the newest restore point and the last test restore. They are the same for both engines.
 */
export function findUnrestorable(backups: Pick<Assessment, 'restorePoint' | 'testRestore'>): Finding[] {
  const { restorePoint, testRestore } = backups;
  const found: Finding[] = [];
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
  const next = nextCommand('backups test-restore');
  const check = hasCheck
    ? ' Only a test with `--check` ends this finding. If you no longer use a check, pass `--check true`.'
    : '';
  if (!ok)
    found.push({
      code: 'TEST_RESTORE_FAILED',
      message: `The test restore of ${momentText(startedAt)} failed. ${problems.join(' ')}${check}`,
      // The check command is not stored, because it may contain a secret.
      next: hasCheck ? null : next,
    });
  else if (ageSeconds * 1_000 > 2 * everyMs + GRACE_MS)
    found.push({
      code: 'TEST_RESTORE_OVERDUE',
      message:
        `A test restore is due every ${durationText(everyMs)}, but the last one was at ` +
        `${momentText(startedAt)}. Check that the follower still runs with --test-restore. ` +
        'A test that is run by hand ends this warning.',
      next,
    });
  return found;
}

export function reportDamagedObject(key: string): Finding {
  const message = `${key} is damaged, so the backups that need it cannot be restored.`;
  return { code: 'ARCHIVE_DAMAGED', message, next: nextCommand('backup') };
}
