import { omitUndefined } from '../../../core/compare.ts';
import { refusal } from '../../../core/errors.ts';
import { findSplitStore } from '../../../core/findings/restate/checks/metaStore.ts';
import type {
  IgnoredRegister,
  RecoveredRegister,
} from '../../../core/restate/application/recoveredServices.ts';
import type { LostMajority } from '../../../core/restate/nodes/lostMajority.ts';
import { identify } from '../../../core/restate/nodes/nodeTable.ts';
import { FREE_THE_STORE } from '../../../core/restate/nodes/storeInUse.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import { findReplacement, findSealedProduction } from '../../../engines/assess/restate/moves.ts';
import { observeLostMajority } from '../../../engines/restate/archive/lostMajority.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import { type BackedUp, orUnreadable, readBackedUp } from '../../../engines/restate/observe/backedUp.ts';
import { findIgnoredRegisters } from '../../../engines/restate/observe/ignoredServices.ts';
import { observeRestate, type RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { describeTakenStore, readUnrelatedInCaches } from '../../../engines/restate/observe/otherOwner.ts';
import { findOnlyCopies } from '../../../engines/restate/observe/recoverServices.ts';
import { findShiftedLogs } from '../../../engines/restate/observe/shiftedLogs.ts';

export interface RebuildObservation extends RestateObservation {
  /** Absent if the repository holds nothing of the cluster, or could not be read. */
  readonly backedUp?: BackedUp;
  readonly ignoredRegisters?: readonly IgnoredRegister[];
  /** The ignored registers whose earlier version in the partitions no source has. */
  readonly onlyCopies?: readonly RecoveredRegister[];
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
  const observed = await withShiftedLogs(
    deps.cluster,
    await observeRestate(deps, { ...extra, backedUpEnds: backedUp?.ends }, remains),
  );
  if (observed.store.other !== undefined) {
    const message = await describeTakenStore(deps, observed.store.other, observed.nodes);
    throw refusal('E_WRONG_CLUSTER', { message, hint: FREE_THE_STORE });
  }
  const split =
    observed.store.kind === 'builtin'
      ? findSplitStore(observed.store.health, observed.evidence.sets)
      : undefined;
  if (split !== undefined)
    throw refusal('E_CONTRADICTION', { message: split.message, hint: 'Then run `vlog-dr assess`.' });
  const ignoredRegisters = await findIgnoredRegisters(deps.cluster, observed);
  const onlyCopies = await findOnlyCopies(deps, ignoredRegisters, observed.evidence, extra.dataDirs);
  const { sets, stored } = observed.evidence;
  const unrelatedDeployments = await readUnrelatedInCaches(deps.cluster, sets, [...stored.keys()]);
  const observation = {
    ...observed,
    evidence: { ...observed.evidence, ...omitUndefined({ unrelatedDeployments }) },
    ignoredRegisters: ignoredRegisters.map((one) => {
      const { onlyInBackup, unrelated } = onlyCopies.find(({ key }) => key === one.key) ?? {};
      return { ...one, ...omitUndefined({ onlyInBackup, unrelated }) };
    }),
    onlyCopies,
    lostMajority: extra.stated.lost && (await observeLostMajority(deps, observed.evidence)),
  };
  if (problem === undefined) return { ...observation, ...(backedUp && { backedUp }) };
  const unread = `The logs were not compared with the repository, which could not be read: ${problem}`;
  return { ...observation, damaged: [...observation.damaged, unread] };
}

/** A configuration need not name a fingerprint, but the repository knows a cluster by nothing else. */
export function withObservedFingerprint<T extends RestateContext>(
  context: T,
  { evidence }: RestateObservation,
): T {
  const fingerprint = context.fingerprint ?? identify(evidence).identity?.fingerprint;
  return fingerprint === undefined ? context : { ...context, fingerprint };
}

/** A rebuild would reopen the logs of a production that a switchover has sealed, or whose standby is being promoted. */
export async function assertNotSealed(
  context: RestateContext,
  observation: RestateObservation,
): Promise<void> {
  const named = withObservedFingerprint(context, observation);
  const sealed = (await findSealedProduction(named, observation))?.[0] ?? (await findReplacement(named));
  if (sealed !== undefined)
    throw refusal('E_WRONG_CLUSTER', {
      message: sealed.message,
      hint:
        sealed.next === undefined
          ? 'Run `vlog-dr assess` with the configuration of the standby.'
          : `Run \`${sealed.next}\`.`,
    });
}

/**
 * If a store was put back from an old copy, the nodes calculate the missing ends themselves, and may get them wrong.
 * The chains of a store that serves are therefore compared with their records.
 */
async function withShiftedLogs(
  cluster: RestateCluster,
  observed: RestateObservation,
): Promise<RestateObservation> {
  const { evidence, store, damaged } = observed;
  if (store.state !== 'serves' || observed.handover !== undefined) return observed;
  const { shifted, problems } = await findShiftedLogs(cluster, evidence, rebuildSet(evidence));
  return { ...observed, evidence: { ...evidence, shiftedLogs: shifted }, damaged: [...damaged, ...problems] };
}
