import { causeOf } from '../../core/errors.ts';
import { LOCK_LEAD_MS } from '../../repository/repository.ts';
import type { Clock } from '../../system/ports.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import { extendLocks } from '../clusters/locks.ts';
import type { Alarms } from '../common/follow/alarms.ts';
import { runTask } from '../common/follow/loop.ts';

const RENEW_EVERY_MS = LOCK_LEAD_MS / 2;
const RETRY_MS = 60_000;

/**
 * Extends the locks of the newest backup until the signal is aborted. A follower writes nothing for an
 * unchanged chain or register set, so their locks would otherwise end while they are still the newest backup.
 * Returns `undefined` if the repository has no Object Lock.
 */
export function followLocks(
  connection: AnyConnection,
  { clock, alarms }: { readonly clock: Clock; readonly alarms: Alarms },
  signal: AbortSignal,
): Promise<void> | undefined {
  if (connection.config.repository?.retention === undefined) return undefined;
  return runTask(clock, signal, {
    round: async () => {
      const startedAt = clock.now();
      await extendLocks(connection, { coverMs: LOCK_LEAD_MS, skipsBatches: true });
      alarms.clear(null, 'lockFailing');
      return Math.max(RETRY_MS, RENEW_EVERY_MS - Math.abs(clock.now() - startedAt));
    },
    failed: (error) => {
      alarms.raise('lockFailing', null, `Cannot extend the locks of the newest backup: ${causeOf(error)}`);
      return RETRY_MS;
    },
  });
}
