import { describeReplacement } from '../../../core/findings/native/checks/restores.ts';
import { findReplacement } from '../../../repository/native/lineage/restores.ts';
import type { Alarms } from '../../common/follow/alarms.ts';
import { runTask } from '../../common/follow/loop.ts';
import type { BackedUpCluster } from '../cluster.ts';
import { prepareRestoredBackup } from '../restore/recordRestore.ts';

const CHECK_MS = 15_000;

/**
 * Raises the alarm `replaced` while a restore has replaced the cluster. The follower keeps archiving, because that
 * restore may have been a rehearsal.
 */
export function watchReplacement(
  cluster: BackedUpCluster,
  alarms: Alarms,
  signal: AbortSignal,
): Promise<void> {
  const unrelated = new Set<string>();
  let isRecorded = false;
  return runTask(cluster.clock, signal, {
    round: async () => {
      const replacement = await findReplacement(cluster.archive, unrelated);
      if (signal.aborted) return CHECK_MS;
      if (replacement === undefined) alarms.clear(null, 'replaced');
      else alarms.update('replaced', null, describeReplacement(replacement));
      if (!isRecorded) await prepareRestoredBackup(cluster);
      isRecorded = true;
      return CHECK_MS;
    },
    // The other tasks report a repository or a MetaStore that fails.
    failed: () => CHECK_MS,
  });
}
