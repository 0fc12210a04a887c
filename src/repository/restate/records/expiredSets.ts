import type { SetBackups } from '../registerSets.ts';
import type { RestorableRange } from './restorable.ts';

export interface SetRetention {
  readonly backups: SetBackups;
  /** The number of newest register sets that are kept, however old they are. */
  readonly keep: number;
  /** Sets from this time on are kept too. */
  readonly keepFrom: number;
  /** Whether a later branch of the cluster has an intact backup of its metadata store. */
  readonly isSuperseded?: boolean;
}

export const SETS_KEPT = 100;

/**
 * A restore also uses a set that was taken shortly after its moment, because the follower sees a change late.
 */
const AFTER_RANGE_MS = 60_000;

/**
 * Lists the keys of the register sets that can be deleted, oldest first. The sets within a restorable range
 * stay, because a restore takes its deployments from them. So do all sets from the newest intact backup of
 * the metadata store on, because a rebuild needs that backup.
 */
export async function findExpiredSets(
  { backups, keep, keepFrom, isSuperseded }: SetRetention,
  fingerprint: bigint,
  ranges: readonly RestorableRange[],
): Promise<string[]> {
  const refs = await backups.list(fingerprint);
  const expired = refs
    .slice(0, Math.max(0, refs.length - keep))
    .filter(({ takenAt }) => takenAt < keepFrom)
    .filter(
      ({ takenAt }) =>
        !ranges.some(({ from, until }) => from <= takenAt && takenAt <= until + AFTER_RANGE_MS),
    );
  if (expired.length === 0 || isSuperseded) return expired.map(({ key }) => key);
  for (const ref of refs.filter(({ source }) => source === 'store').toReversed())
    if ('document' in (await backups.read(ref)))
      return expired.filter(({ takenAt }) => takenAt < ref.takenAt).map(({ key }) => key);
  return [];
}
