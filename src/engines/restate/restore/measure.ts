import { sumBy } from '../../../core/compare.ts';
import { causeOf, isFailure } from '../../../core/errors.ts';
import { countRecords, type Selection } from '../../../core/restate/objects/selection.ts';
import type { RestoreMeasurement } from '../../../core/restate/restore/restoreTime.ts';
import { addMeasurement } from '../../../repository/restate/bases/measurements.ts';
import type { RestateConnection } from '../connection.ts';
import { requireBackups } from '../connection.ts';
import { WATCH_MS } from './oldCluster.ts';

/**
 * A restore after a disaster watches the follower's archive while it plans. A test restore does not watch it,
 * so a measurement counts at least that time for planning.
 */
export function withWatchMs(planningMs: number): number {
  return Math.max(planningMs, WATCH_MS);
}

/**
 * Stores the time of a restore for later estimates. A recovery account often may only read the repository, so
 * a failure is merely noted.
 */
export async function storeMeasurement(
  connection: RestateConnection,
  fingerprint: bigint,
  { source, durationMs, logs }: Pick<RestoreMeasurement, 'source' | 'durationMs'> & Pick<Selection, 'logs'>,
): Promise<void> {
  try {
    await addMeasurement(requireBackups(connection).repository, fingerprint, {
      source,
      at: connection.clock.now(),
      durationMs: Math.ceil(durationMs),
      snapshotBytes: sumBy(logs, ({ snapshotBytes }) => snapshotBytes),
      records: countRecords(logs),
    });
  } catch (error) {
    if (!isFailure(error)) throw error;
    connection.reporter.note(
      `The time of this restore was not stored for later estimates: ${causeOf(error)}`,
    );
  }
}
