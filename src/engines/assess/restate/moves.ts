import { ignorePortError } from '../../../core/errors.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import { reportUnfinishedRestore } from '../../../core/findings/restate/checks/clusterLost.ts';
import { reportUnfinishedRebuild } from '../../../core/findings/restate/checks/metaStore.ts';
import {
  reportReplacement,
  reportSealedProduction,
  reportUnfinishedReplacement,
} from '../../../core/findings/restate/checks/standby.ts';
import type { RestateState } from '../../../core/findings/restate/clusterState.ts';
import { hasHadFollower, isFollowed } from '../../../core/restate/restore/history.ts';
import { newestCopy, withholdsPartitions } from '../../../core/restate/sets.ts';
import { isStopped } from '../../../core/restate/standby/standby.ts';
import { CHAINS, NODES, PARTITIONS } from '../../../core/restate/values.ts';
import { listLineage, readOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion } from '../../../repository/restate/bases/promotions.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { RestateContext } from '../../restate/context.ts';
import { decodedOrUndefined, decodeNodes, decodePartitionTable } from '../../restate/format/decode.ts';
import { readLineage } from '../../restate/moments/lineage/replacement.ts';
import { readUnlisted, wasSeededAsStandby, withUnlistedClusters } from '../../restate/moments/unlisted.ts';
import { orUnreadable, readNewestRegisters } from '../../restate/observe/backedUp.ts';
import { cachedNodes } from '../../restate/observe/identity.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';
import { findHalfRestored } from '../../restate/restore/claim.ts';
import { readState } from '../../restate/standby/state.ts';
import { readMark } from '../../restate/standby/switchoverMark.ts';

/** Finds out how a restore or a move between sites has affected a cluster that is not a standby. */

/**
 * Returns the only finding of nodes whose partitions a restore or a rebuild has not yet started. The other checks
 * would take them for a cluster that was provisioned by accident, or for one whose recovery has finished.
 */
export async function findUnfinishedRecovery(
  { cluster, backups, fingerprint: configured }: RestateContext,
  { store }: RestateObservation,
): Promise<Finding[] | undefined> {
  const table = decodedOrUndefined(store.registers.get(PARTITIONS), decodePartitionTable);
  if (!withholdsPartitions(table)) return undefined;
  const fingerprint = await findHalfRestored(cluster);
  if (fingerprint === undefined) {
    const own = decodedOrUndefined(store.registers.get(NODES), decodeNodes)?.fingerprint;
    return own === (configured ?? own) ? [reportUnfinishedRebuild()] : undefined;
  }
  const { value: origin } = await orUnreadable(
    async () => backups && readOrigin(backups.repository, fingerprint),
  );
  return [reportUnfinishedRestore(origin?.source.at)];
}

/**
 * Returns the only finding of a cluster that a switchover has sealed. Its leaders keep rewriting the
 * registers, so the other checks would take its metadata store for lost, and a rebuild would reopen its logs.
 */
export async function findSealedProduction(
  context: RestateContext,
  { evidence }: RestateObservation,
): Promise<Finding[] | undefined> {
  const chains = newestCopy(CHAINS, evidence.sets)?.set.chains;
  if (chains === undefined || !isStopped(chains)) return undefined;
  const mark = await ignorePortError(() => readMark(context.cluster));
  const { standbyConfig: standby = mark?.standby, configFile: production = mark?.production } = context;
  const record = await findRecord(context);
  const replacement = record?.isBackedUp ? record : mark?.finished;
  return [
    replacement ? reportReplacement(replacement, standby) : reportSealedProduction(standby, production),
  ];
}

export async function findReplacement(context: RestateContext): Promise<Finding | undefined> {
  const record = await findRecord(context);
  const report = record?.isBackedUp ? reportReplacement : reportUnfinishedReplacement;
  return record && report(record, context.standbyConfig);
}

/** Finds the cluster whose backups a restore would use, if that is not the configured one. */
export async function findSuccessor(
  context: RestateContext,
  { nodes }: RestateObservation,
): Promise<bigint | undefined> {
  const { fingerprint } = context;
  // The usual case needs no request to the repository.
  if (nodes.some((node) => cachedNodes(node)?.fingerprint === fingerprint)) return undefined;
  const { value } = await orUnreadable(() => readLineage(context, nodes));
  return value?.current === fingerprint || value?.isPromoted ? undefined : value?.current;
}

/** A promotion backs up the new cluster as soon as that cluster has answered a call. */
async function findRecord({ backups, fingerprint }: RestateContext) {
  if (!backups || !fingerprint) return undefined;
  const { value } = await orUnreadable(async () => {
    const promotion = await readPromotion(backups.repository, fingerprint);
    return (
      promotion && { ...promotion, isBackedUp: (await backups.list(BigInt(promotion.successor))).length > 0 }
    );
  });
  return value;
}

/**
 * For a cluster that no follower archives: finds the cluster that it has replaced, if that one was archived better.
 * The operator can end this with `--stop-following`.
 */
export async function findArchivedPredecessor(
  { cluster, backups, name }: RestateContext,
  { store }: RestateObservation,
  fingerprint: bigint | undefined,
): Promise<RestateState['archivedPredecessor']> {
  if (backups === undefined || fingerprint === undefined || store.state !== 'serves') return undefined;
  const { repository } = backups;
  const listHistories = async (one: bigint) =>
    (await new RecordArchive(repository, one).summarize()).histories;
  const { value } = await orUnreadable(async () => {
    const state = await readState(cluster);
    const promotedFrom = state?.fingerprint === String(fingerprint) ? state.source.fingerprint : undefined;
    const replaces = promotedFrom ?? (await readOrigin(repository, fingerprint))?.replaces;
    if (replaces === undefined) return undefined;
    const own = await listHistories(fingerprint);
    if (own.some(hasHadFollower)) return undefined;
    if (promotedFrom !== undefined) return promotedFrom;
    // A cluster with another name is a rehearsal, and a copy records no origin at all.
    const { nodes } = (await readNewestRegisters(backups, BigInt(replaces))) ?? {};
    if ((nodes?.clusterName ?? name) !== name) return undefined;
    for await (const ancestor of listLineage(repository, BigInt(replaces))) {
      const histories = await listHistories(ancestor.fingerprint);
      if (own.length === 0 && histories.length > 0) return replaces;
      if (histories.some(hasHadFollower))
        return histories.some((history) => isFollowed(history, histories)) ? replaces : undefined;
    }
    return undefined;
  });
  return value;
}

/** The configuration of a staging copy names production. Returns the copy's fingerprint if the nodes are such a copy. */
export async function findStagingCopy(
  context: RestateContext,
  { nodes }: Pick<RestateObservation, 'nodes'>,
): Promise<bigint | undefined> {
  const { fingerprint, backups, partitionSnapshots: destination } = withUnlistedClusters(context);
  const [own, ...others] = new Set(nodes.flatMap((node) => cachedNodes(node)?.fingerprint ?? []));
  if (destination === undefined || own === undefined || own === (fingerprint ?? own) || others.length > 0)
    return undefined;
  const { value } = await orUnreadable(
    async () =>
      (await readUnlisted(destination, own)) !== undefined &&
      !(await wasSeededAsStandby(destination, own)) &&
      (await readOrigin(backups?.repository ?? destination, own)) === undefined,
  );
  return value ? own : undefined;
}
