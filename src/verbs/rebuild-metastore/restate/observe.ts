import type { IgnoredRegister } from '../../../core/restate/application/recoveredServices.ts';
import type { LostMajority } from '../../../core/restate/nodes/lostMajority.ts';
import { observeLostMajority } from '../../../engines/restate/archive/lostMajority.ts';
import { type BackedUp, orUnreadable, readBackedUp } from '../../../engines/restate/observe/backedUp.ts';
import { findIgnoredRegisters } from '../../../engines/restate/observe/ignoredServices.ts';
import { observeRestate, type RestateObservation } from '../../../engines/restate/observe/observe.ts';

export interface RebuildObservation extends RestateObservation {
  /** Absent if the repository holds nothing of the cluster, or could not be read. */
  readonly backedUp?: BackedUp;
  readonly ignoredRegisters?: readonly IgnoredRegister[];
  /** It is looked for only if nodes are given up. */
  readonly lostMajority?: LostMajority | undefined;
}

/**
 * Reads how far the backed-up logs reach, and then observes the cluster. `compareWithBackups` depends on that
 * order.
 */
export async function observeForRebuild(
  ...[deps, extra, remains]: Parameters<typeof observeRestate>
): Promise<RebuildObservation> {
  const { value: backedUp, problem } = await orUnreadable(() => readBackedUp(deps));
  const observed = await observeRestate(deps, { ...extra, backedUpEnds: backedUp?.ends }, remains);
  const observation = {
    ...observed,
    ignoredRegisters: await findIgnoredRegisters(deps.cluster, observed),
    lostMajority: extra.stated.lost && (await observeLostMajority(deps, observed.evidence)),
  };
  if (problem === undefined) return { ...observation, ...(backedUp && { backedUp }) };
  const unread = `The logs were not compared with the repository, which could not be read: ${problem}`;
  return { ...observation, damaged: [...observation.damaged, unread] };
}
