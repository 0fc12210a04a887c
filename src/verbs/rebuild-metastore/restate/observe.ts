import { type BackedUp, orUnreadable, readBackedUp } from '../../../engines/restate/observe/backedUp.ts';
import { observeRestate, type RestateObservation } from '../../../engines/restate/observe/observe.ts';

export interface RebuildObservation extends RestateObservation {
  /** Absent if the repository holds nothing of the cluster, or could not be read. */
  readonly backedUp?: BackedUp;
}

/**
 * Reads how far the backed-up logs reach, and then observes the cluster. `compareWithBackups` depends on that
 * order.
 */
export async function observeForRebuild(
  ...[deps, extra, remains]: Parameters<typeof observeRestate>
): Promise<RebuildObservation> {
  const { value: backedUp, problem } = await orUnreadable(() => readBackedUp(deps));
  const observation = await observeRestate(deps, extra, remains);
  if (problem === undefined) return { ...observation, ...(backedUp && { backedUp }) };
  const unread = `The logs were not compared with the repository, which could not be read: ${problem}`;
  return { ...observation, damaged: [...observation.damaged, unread] };
}
