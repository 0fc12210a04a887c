import { largest } from '../../../core/compare.ts';
import { causeOf, DrError, isFailure, PortError } from '../../../core/errors.ts';
import { describeMissingJsonSchemas } from '../../../core/restate/application/services.ts';
import type { Subscription } from '../../../core/restate/application/subscriptions.ts';
import { listKnownSubscriptions } from '../../../core/restate/application/subscriptions.ts';
import {
  hasOwnSegment,
  hasReached,
  isFed,
  type StandbyCut,
  type StandbyLoss,
} from '../../../core/restate/standby/standby.ts';
import { CHAINS, SCHEMA } from '../../../core/restate/values.ts';
import { plural } from '../../../core/text.ts';
import type { Repository } from '../../../repository/repository.ts';
import { writeOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion, writePromotion } from '../../../repository/restate/bases/promotions.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import { readClusterTime } from '../client/clusterClock.ts';
import { decodeChains } from '../format/decode.ts';
import { listWithoutJsonSchemas } from '../format/jsonSchemas.ts';
import { rereadEpochs } from '../registers/patch.ts';
import { writeServices } from '../restore/registers.ts';
import { pauseSubscriptions } from '../restore/subscriptions.ts';
import type { Standby } from './context.ts';
import { raiseEpochs } from './epochs.ts';
import { saveJsonSchemas } from './jsonSchemas.ts';
import { describeUnknownLoss } from './observe.ts';
import { Replicator, watchStandby } from './replicator.ts';
import { enterPhase, loadServices, RETRYING, readRegister, requireState, writeState } from './state.ts';
import { findSubscriptions } from './subscriptions.ts';
import { writeMark } from './switchoverMark.ts';

/**
 * The changes that turn a standby into a working cluster, in their order. Every function here is idempotent.
 */

export interface Ends {
  readonly logs: readonly { readonly logId: number | string; readonly end: bigint }[];
}

function findEnd({ logs }: Ends, wanted: number): bigint {
  return logs.find(({ logId }) => Number(logId) === wanted)?.end ?? 0n;
}

/** Takes the standby over from its follower, applies the rest of the archive, and makes that cut final. */
export function finishAtArchive(
  context: Standby,
  planned: Ends,
  readsArchive: boolean,
): Promise<StandbyLoss> {
  return retry(context.clock, RETRYING, async () => {
    const replicator = new Replicator(context, await enterPhase(context, 'promoting'));
    // A failover takes the place of any unfinished switchover.
    await writeMark(context, undefined);
    if (hasReached(replicator.state, 'final')) return describeUnknownLoss(replicator.state.cut);
    const [finder] = await Promise.all([readsArchive && replicator.openFinder(), replicator.feed()]);
    for (let hasMore = readsArchive; hasMore; ) ({ hasMore } = await replicator.advance());
    const { state } = replicator;
    if (state.cut.logs.some(({ logId, end }) => end < findEnd(planned, logId)))
      throw new DrError('E_PLAN_OUT_OF_DATE', {
        message:
          'The archive no longer reaches the cut of the plan, so more work would be lost. No partition ' +
          'has a leader yet.',
        hint: 'Plan again.',
      });
    await writeState(context.cluster, { ...state, phase: 'final' });
    return finder ? finder.describeLoss() : describeUnknownLoss(state.cut);
  });
}

/**
 * Makes the ends of a stopped production the final cut. It needs no proof, because it leaves out no record.
 */
export function finishAtEnds(context: Standby, ends: Ends & { readonly at: number }): Promise<void> {
  return retry(context.clock, RETRYING, async () => {
    const state = await enterPhase(context, 'promoting');
    const logs = state.cut.logs.map((log) => ({ ...log, end: findEnd(ends, log.logId) }));
    const isFinal = hasReached(state, 'final');
    const conflicts = ({ logId, end }: StandbyCut['logs'][number]): boolean =>
      isFinal ? end !== findEnd(ends, logId) : end > findEnd(ends, logId);
    if (state.cut.logs.some(conflicts))
      throw new DrError('E_STANDBY', {
        message:
          'The cut of the standby contradicts the ends of production’s logs. Another promotion may have run.',
      });
    if (!isFinal)
      await writeState(context.cluster, {
        ...state,
        phase: 'final',
        cut: { at: ends.at, newestAt: ends.at, logs },
      });
  });
}

/** Stores any missing record of the final cut, and ends each chain exactly there. */
export function sealAtCut(context: Standby): Promise<void> {
  const { cluster } = context;
  return retry(context.clock, RETRYING, async () => {
    const [state, chains] = await Promise.all([
      requireState(cluster),
      readRegister(cluster, CHAINS, decodeChains),
    ]);
    const open = state.cut.logs.filter(
      ({ logId, end }) => !chains.logs.get(logId)?.some((one) => one.base >= end && !isFed(one)),
    );
    await new Replicator(context, state).feed(open);
    const seals = open.map(async ({ logId, end }) => {
      // A controller that has not learned of the newest segment yet reports the previous seal.
      const { lsn } = await cluster.seal({ logId, reason: 'promotion' });
      if (lsn !== end)
        throw new PortError('conflict', {
          subject: `seal log ${logId}`,
          message: `it ends at ${lsn}, not at ${end}`,
        });
    });
    await Promise.all(seals);
  });
}

/**
 * Returns whether the repository was written. Otherwise the new cluster's first base copies the documents
 * there.
 */
export async function recordPromotion(
  standby: Standby,
  plan: Readonly<Record<'fingerprint' | 'replaces' | 'source', string> & { isRepositoryReadable: boolean }>,
): Promise<boolean> {
  const { cluster, backups, partitionSnapshots, reporter } = standby;
  const { fingerprint, replaces } = plan;
  const [{ cut }, now] = await Promise.all([requireState(cluster), readClusterTime(standby)]);
  let successor = fingerprint;
  const record = async (repository: Repository): Promise<boolean> => {
    try {
      await writePromotion(repository, { fingerprint: replaces, successor, promotedAt: now });
      successor = (await readPromotion(repository, replaces))?.successor ?? successor;
      if (successor === fingerprint)
        await writeOrigin(repository, {
          fingerprint,
          replaces,
          source: { fingerprint: plan.source, at: cut.at },
          restoredAt: now,
        });
      return true;
    } catch (error) {
      if (!isFailure(error)) throw error;
      reporter.warn(`Cannot write to ${repository.url}: ${causeOf(error)} The promotion continues.`);
      return false;
    }
  };
  const isRecorded = plan.isRepositoryReadable && (await record(backups.repository));
  if (successor !== fingerprint)
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: `Another standby, cluster ${successor}, was promoted first. This one has no leaders.`,
      hint: 'Use that cluster, and seed this standby again.',
    });
  if (!isRecorded && partitionSnapshots !== undefined) await record(partitionSnapshots);
  return isRecorded;
}

/**
 * Gives the nodes production's deployments, subscriptions and rules, and waits until the reachable ones have
 * them.
 */
export async function activateServices(
  context: Standby,
  plan: {
    readonly plannedAt: number;
    readonly isRepositoryReadable: boolean;
    readonly subscriptions?: readonly Subscription[];
  },
): Promise<void> {
  const { cluster, clock } = context;
  const state = await requireState(cluster);
  if (plan.isRepositoryReadable)
    await retry(clock, RETRYING, () => saveJsonSchemas(context, state.source.fingerprint));
  const registers = await retry(clock, RETRYING, () => loadServices(cluster));
  for (const warning of describeMissingJsonSchemas(listWithoutJsonSchemas(registers.get(SCHEMA))))
    context.reporter.warn(warning);
  const current = await cluster.registers.get(SCHEMA);
  const chains = await readRegister(cluster, CHAINS, decodeChains);
  // After an interrupted promotion the cluster may already serve, and may have newer deployments.
  if (current !== undefined && [...chains.logs.values()].some(hasOwnSegment)) return;
  // The final cut may be later than the planned one, so the offsets are found again.
  const paused = plan.subscriptions ? await findSubscriptions(context, state, plan.isRepositoryReadable) : [];
  await writeServices(
    context,
    { name: 'the standby', registers: pauseSubscriptions(registers, listKnownSubscriptions(paused)) },
    plan.plannedAt,
  );
  const wanted = (await cluster.registers.get(SCHEMA))?.version ?? 0;
  const watch = watchStandby(context, state);
  await retry(clock, RETRYING, async () => {
    const { reachable } = await watch.poll();
    const idents = await Promise.all([...reachable.values()].map((address) => cluster.identify(address)));
    if (idents.every(({ versions }) => (versions.get(SCHEMA) ?? 0) >= wanted)) return;
    throw new PortError('unavailable', { subject: `restate ${SCHEMA}`, message: 'a node has not loaded it' });
  });
}

/**
 * Allows elections once a replica of each partition has applied the cut, and so knows production's last
 * epoch.
 */
export async function electLeaders(context: Standby): Promise<void> {
  const { cluster, clock } = context;
  const { cut } = await requireState(cluster);
  const countUnapplied = async (): Promise<bigint> => {
    const replicas = (await cluster.replicas()) ?? [];
    return cut.logs.reduce((sum, { logId, end }) => {
      const applied = replicas.flatMap((one) => (one.partitionId === logId ? one.appliedLsn : []));
      return sum + largest(0n, end - 1n - applied.reduce(largest, 0n));
    }, 0n);
  };
  for (let left = await countUnapplied(); left > 0n; ) {
    const before = left;
    left = await pollUntil(clock, RETRYING, countUnapplied, (count) => count === 0n);
    if (left >= before)
      throw new DrError('E_UNREACHABLE', {
        message:
          `The partitions have yet to apply ${plural(left, 'record')}, and made no progress for a minute. No leader ` +
          'was elected.',
        hint: 'Check the output of the nodes, then resume the run.',
      });
  }
  await retry(clock, RETRYING, () => commit(context));
  await retry(clock, RETRYING, () => raiseEpochs(context, { unfreezes: true }));
  await rereadEpochs(cluster);
}

/** After this write, the promotion can no longer be abandoned. */
async function commit({ cluster }: Standby): Promise<void> {
  const state = await requireState(cluster);
  if (state.outcome === 'abandoned')
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: 'The promotion was abandoned. No leader was elected.',
      hint: 'Run `vlog-dr assess`.',
    });
  if (state.outcome === undefined) await writeState(cluster, { ...state, outcome: 'committed' });
}
