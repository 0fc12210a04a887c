import { causeOf, isFailure } from '../../core/errors.ts';
import { LOCK_LEAD_MS } from '../../repository/repository.ts';
import type { Clock } from '../../system/ports.ts';
import type { AnyConnection } from '../connection.ts';
import { extendLocks } from '../locks.ts';
import type { Alarms } from '../native/follow/logFollower.ts';
import { rest } from './status.ts';

const RENEW_EVERY_MS = LOCK_LEAD_MS / 2;
const RETRY_MS = 60_000;

/**
 * Extends the locks of the newest backup until the signal is aborted. A follower writes nothing for an unchanged chain or
 * register set, so their locks would otherwise end while they are still the newest backup.
 */
export async function keepLocked(
  { clock, alarms, extend }: { clock: Clock; alarms: Alarms; extend: () => Promise<void> },
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const startedAt = clock.now();
    try {
      await extend();
      alarms.clear(null, 'lockFailing');
      await rest(clock, Math.max(RETRY_MS, RENEW_EVERY_MS - Math.abs(clock.now() - startedAt)), signal);
    } catch (error) {
      if (signal.aborted) return;
      if (!isFailure(error)) throw error;
      alarms.raise('lockFailing', null, `Cannot extend the locks of the newest backup: ${causeOf(error)}`);
      await rest(clock, RETRY_MS, signal);
    }
  }
}

/** Returns `undefined` if the repository has no Object Lock. */
export function followLocks(
  connection: AnyConnection,
  deps: { readonly clock: Clock; readonly alarms: Alarms },
  signal: AbortSignal,
): Promise<void> | undefined {
  if (connection.config.repository?.retention === undefined) return undefined;
  const extend = () => extendLocks(connection, { coverMs: LOCK_LEAD_MS, skipsBatches: true });
  return keepLocked({ ...deps, extend }, signal);
}
