import { causeOf } from '../../core/errors.ts';
import type { StoreRecord } from '../../repository/checks/storeRecord.ts';
import { compareConfig, isOnlyProgress, recordMismatch, recordStore } from '../clusters/compareConfig.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import { runTask, type TaskContext } from '../common/follow/loop.ts';

/** The interval if the follower does not assess the cluster. */
const EVERY_MS = 5 * 60_000;
/** The members' revisions change all the time, so they alone cause a new record only this often. */
const REVISIONS_EVERY_MS = 60 * 60_000;

/** Raises an alarm while the cluster differs from the configuration, and keeps the record of the MetaStore current. */
export async function watchDifferences(
  { clock, alarms, reporter }: Omit<TaskContext, 'emit'>,
  connection: AnyConnection,
  { assessMs, signal }: { readonly assessMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const everyMs = assessMs || EVERY_MS;
  let record: StoreRecord | undefined;
  let recordedAt = clock.now();
  await runTask(clock, signal, {
    round: async () => {
      const comparison = await compareConfig(connection, { record });
      const messages = comparison.differences.map(({ message }) => message);
      if (messages.length > 0) alarms.update('configOutdated', null, messages.join(' '));
      else if (comparison.failure === undefined && !comparison.isIncomplete)
        alarms.clear(null, 'configOutdated');
      await recordMismatch(connection, comparison);
      record = comparison.record;
      const isDue = clock.now() - recordedAt >= REVISIONS_EVERY_MS || !isOnlyProgress(comparison);
      if (isDue && (await recordStore(connection, comparison)))
        [record, recordedAt] = [comparison.unrecorded, clock.now()];
      return everyMs;
    },
    failed: (error, failures) => {
      if (failures === 1)
        reporter.warn(`Cannot record the members of the MetaStore: ${causeOf(error)} Retrying.`);
      return everyMs;
    },
  });
}
