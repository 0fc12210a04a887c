import { largest } from '../../core/compare.ts';
import { attempt, isPortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import type { Cluster } from './cluster.ts';

/**
 * Returns the position after the last entry of a loglet that the repository holds, or 0 if it holds none. Call it before
 * asking the stores, because entries may be appended and backed up in between.
 */
export async function readBackedUpEnd(
  { archive }: Pick<Cluster, 'archive'>,
  logId: LogId,
  logletId: LogletId,
): Promise<Position | 'unknown'> {
  const objects = await attempt(async () => (await archive?.objects(logId, logletId)) ?? []);
  return isPortError(objects) ? 'unknown' : objects.map(({ to }) => to).reduce(largest, 0n);
}
