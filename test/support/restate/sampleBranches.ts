import type { Repository } from '../../../src/repository/repository.ts';
import { writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { SampleArchive } from './sampleArchive.ts';

/**
 * Adds a branch that a restore began at this time. Its history is complete for 61 milliseconds, with bases
 * after 15 and 45 of them. `restoredAt` must be a multiple of ten.
 */
export async function addBranch(
  repository: Repository,
  { fingerprint, replaces, restoredAt }: { fingerprint: bigint; replaces: bigint; restoredAt: number },
  { isBackedUp = true, name = 'lab' } = {},
): Promise<SampleArchive> {
  const source = { fingerprint: String(replaces), at: 50 };
  await writeOrigin(repository, {
    fingerprint: String(fingerprint),
    replaces: source.fingerprint,
    source,
    restoredAt,
  });
  const branch = new SampleArchive(repository, fingerprint);
  await branch.addSet(restoredAt + 1, 'store', name);
  if (!isBackedUp) return branch;
  await branch.addHistory(1, restoredAt, BigInt(restoredAt + 61));
  for (const after of [15, 45]) await branch.addBase(restoredAt + after);
  return branch;
}
