import { KnownDamage } from '../../checks/knownDamage.ts';
import { toMissing } from '../../checks/problem.ts';
import { findArchiveEnd } from './archiveEnd.ts';
import { ArchiveCheck, type CheckedArchive } from './check.ts';
import type { ArchiveProblem } from './format.ts';
import type { RecordArchive } from './recordArchive.ts';

export type ArchiveVerdict = Pick<CheckedArchive, 'restorable' | 'problems'>;

/**
 * Checks that every object of the bases and of the record archive exists. With `isDeep`, it also downloads
 * each one and checks its content.
 */
export async function verifyArchive(
  { repository, fingerprint }: RecordArchive,
  isDeep: boolean,
): Promise<ArchiveVerdict> {
  const depth = isDeep ? 'content' : 'objects';
  const { restorable, problems } = await new ArchiveCheck(new KnownDamage(repository), fingerprint, {
    depth,
  }).run();
  return { restorable, problems };
}

/**
 * Returns the verdict's problems, or a problem of its own if the newest records cannot be restored. An incomplete copy
 * of a repository can be in that state although each of its objects is intact.
 */
export async function requireRestorable(
  archive: RecordArchive,
  { restorable, problems }: ArchiveVerdict,
): Promise<readonly ArchiveProblem[]> {
  if (problems.length > 0) return problems;
  const [numbers, { beyond }] = await Promise.all([archive.listNumbers(), findArchiveEnd(archive)]);
  if (beyond.length > 0) return beyond;
  const newest = numbers.at(-1);
  if (newest === undefined || restorable.some(({ history }) => history === newest)) return [];
  const problem =
    'No base is continued by the newest archived records, so they cannot be restored. If this repository is a ' +
    'copy, synchronize it again. Otherwise run `vlog-dr backup`.';
  return [toMissing(archive.keys(newest).prefix, problem)];
}
