import { ignorePortError } from '../../../core/errors.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import { reportUnfinishedRestore } from '../../../core/findings/restate/checks/clusterLost.ts';
import {
  reportReplacement,
  reportSealedProduction,
  reportUnfinishedReplacement,
} from '../../../core/findings/restate/checks/standby.ts';
import type { RestateState } from '../../../core/findings/restate/clusterState.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { isStopped } from '../../../core/restate/standby/standby.ts';
import { CHAINS, PARTITIONS } from '../../../core/restate/values.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion } from '../../../repository/restate/bases/promotions.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { RestateContext } from '../../restate/context.ts';
import { decodedOrUndefined, decodePartitionTable } from '../../restate/format/decode.ts';
import { findHalfRestored } from '../../restate/load/claim.ts';
import { orUnreadable } from '../../restate/observe/backedUp.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';
import { readState } from '../../restate/standby/state.ts';
import { readMark } from '../../restate/standby/switchoverMark.ts';

/** Finds out how a restore or a move between sites has affected a cluster that is not a standby. */

/**
 * Returns the only finding of nodes that a restore is filling. The other checks would take them for a cluster
 * that was provisioned by accident, or for a finished restore with sealed logs.
 */
export async function findUnfinishedRestore(
  { cluster, backups }: RestateContext,
  { store }: RestateObservation,
): Promise<Finding[] | undefined> {
  const table = decodedOrUndefined(store.registers.get(PARTITIONS), decodePartitionTable);
  const fingerprint = table?.partitions.length === 0 ? await findHalfRestored(cluster) : undefined;
  if (fingerprint === undefined) return undefined;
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

/** For a cluster without an archive: finds the cluster that it has replaced, if that one had an archive. */
export async function findArchivedPredecessor(
  { cluster, backups }: RestateContext,
  { store }: RestateObservation,
  fingerprint: bigint | undefined,
): Promise<RestateState['archivedPredecessor']> {
  if (backups === undefined || fingerprint === undefined || store.state !== 'serves') return undefined;
  const { value } = await orUnreadable(async () => {
    const state = await readState(cluster);
    if (state?.fingerprint === String(fingerprint))
      return { fingerprint: state.source.fingerprint, wasStandby: true };
    const { replaces } = (await readOrigin(backups.repository, fingerprint)) ?? {};
    if (replaces === undefined || (await new RecordArchive(backups.repository, BigInt(replaces)).isEmpty()))
      return undefined;
    return { fingerprint: replaces, wasStandby: false };
  });
  return value;
}
