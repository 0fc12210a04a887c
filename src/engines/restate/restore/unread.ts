import { DrError, isFailure, reasonOf } from '../../../core/errors.ts';
import { listed, listOf } from '../../../core/text.ts';
import { listUnread, type UnreadData, writeUnread } from '../../../repository/restate/bases/unread.ts';
import type { RestateContext } from '../context.ts';

type Stores = Pick<RestateContext, 'backups' | 'partitionSnapshots'>;

/**
 * Records for later restores, on any machine, that data was set aside unread. If the repository may only be read, the note
 * goes to the snapshot destination, which a restore must be able to write anyway.
 */
export async function recordUnread(
  { backups, partitionSnapshots }: Stores,
  unread: UnreadData,
): Promise<void> {
  const reasons: string[] = [];
  for (const store of listOf(backups?.repository, partitionSnapshots)) {
    try {
      return await writeUnread(store, unread);
    } catch (error) {
      if (!isFailure(error)) throw error;
      reasons.push(reasonOf(error));
    }
  }
  throw new DrError('E_STILL_NEEDED', {
    message: `Cannot note for the restore that records were not archived: ${reasons.join(' ')}`,
    effect: 'The nodes are stopped, and their data was not moved.',
    hint: 'Use credentials that can write to the repository or to `partitionSnapshots`, and resume the run.',
  });
}

/**
 * Describes the data of this cluster that was set aside unread. A later base shows that the data was moved back, and
 * that the cluster ran again.
 */
export async function describeUnread(
  { backups, partitionSnapshots }: Stores,
  fingerprint: string,
  baseAt: number,
): Promise<string[]> {
  const stores = listOf(backups?.repository, partitionSnapshots);
  const found = await Promise.all(stores.map((store) => listUnread(store, fingerprint)));
  return found
    .flat()
    .filter(({ at = Infinity }) => at >= baseAt)
    .map(({ runId, nodes = ['the old nodes'], reasons = [] }) =>
      [
        `Data of ${listed(nodes)} was set aside UNREAD, in the subdirectory data.${runId}.old.`,
        'It may hold acknowledged work that the restored cluster lacks.',
        ...reasons,
      ].join(' '),
    );
}
