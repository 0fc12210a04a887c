import { omitUndefined } from '../../../core/compare.ts';
import { attempt, DrError, isPortError, NOTHING_WRITTEN, reasonOf } from '../../../core/errors.ts';
import { listVersions, type RegisterSet } from '../../../core/registerSet.ts';
import { withholdsPartitions } from '../../../core/restate/sets.ts';
import { CHAINS, NODES, PARTITIONS } from '../../../core/restate/values.ts';
import { recordStoreInUse } from '../../../repository/checks/storeMismatch.ts';
import { idOf, type SetOwner } from '../../../repository/restate/registerSets.ts';
import type { Runtime } from '../../../system/ports.ts';
import type { RegistersBackup } from '../../common/restateReports.ts';
import type { RestateCluster } from '../cluster.ts';
import type { BackedUpRestate, ExpectedOwner, RestateContext } from '../context.ts';
import { decodeChains, decodedOrUndefined, decodeNodes, decodePartitionTable } from '../format/decode.ts';
import { readNewestRegisters } from '../observe/backedUp.ts';
import { withoutForeignRegisters } from '../observe/otherOwner.ts';
import { type ReadSet, readRegisters } from '../observe/readRegisters.ts';

/**
 * Lists the logs in the register that holds all chains. A register that cannot be decoded lists none, and is
 * backed up as it is.
 */
export function logsIn(set: RegisterSet): { readonly logId: string; readonly version: number }[] {
  const register = set.get(CHAINS);
  const chains = decodedOrUndefined(register, decodeChains);
  if (register === undefined || chains === undefined) return [];
  return [...chains.logs.keys()].map((id) => ({ logId: String(id), version: register.version }));
}

export async function saveSet(
  { backups, cluster }: Pick<BackedUpRestate, 'backups' | 'cluster'>,
  { owner, set: taken, source, because, inUse }: TakenSet,
): Promise<RegistersBackup> {
  const set =
    source === 'caches'
      ? await withoutForeignRegisters(cluster, taken, await readNewestRegisters(backups, owner.fingerprint))
      : taken;
  const { outcome, ref } = await backups.write(owner, set, source);
  await recordStoreInUse(backups.repository, owner.fingerprint, { inUse, now: ref.takenAt });
  return {
    id: idOf(ref.key),
    outcome,
    source,
    takenAt: ref.takenAt,
    versions: listVersions(set),
    cluster: { name: owner.name, fingerprint: String(owner.fingerprint) },
    ...(because === undefined ? {} : { because }),
  };
}

/** All registers of a cluster, and the cluster that they belong to. */
export interface TakenSet extends ReadSet {
  readonly owner: SetOwner;
}

/** Throws if neither the store nor any cache has the registers, or if they belong to another cluster. */
export async function takeSet(cluster: RestateCluster, expected: ExpectedOwner): Promise<TakenSet> {
  const { set, ...from } = await readRegisters(cluster, expected);
  if (!set.has(NODES))
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message:
        `Cannot read the metadata store (${from.because}), ` +
        'and no reachable node has a cached copy of it.',
      effect: NOTHING_WRITTEN,
      hint: 'Run `vlog-dr assess` to see which data survives and what to do next.',
    });
  const taken = owned(set, expected);
  // Such a backup would hide the real chains and partitions from the next recovery.
  if (!set.has(CHAINS) || withholdsPartitions(decodedOrUndefined(set.get(PARTITIONS), decodePartitionTable)))
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message: 'The cluster has no partitions, because a recovery has not finished.',
      effect: NOTHING_WRITTEN,
      hint: 'Run `vlog-dr assess` to see what to do next.',
    });
  return { ...taken, ...from };
}

function owned(set: RegisterSet, expected: ExpectedOwner): Pick<TakenSet, 'owner' | 'set'> {
  const register = set.get(NODES);
  const nodes = register && decodeNodes(register.bytes);
  if (nodes?.ok !== true)
    throw new DrError('E_CORRUPT', {
      message: `Cannot read ${NODES}. ${nodes?.problem ?? ''}`,
      effect: NOTHING_WRITTEN,
    });
  const { clusterName: name, fingerprint } = nodes.value;
  if (name !== expected.name || (expected.fingerprint ?? fingerprint) !== fingerprint)
    throw new DrError('E_WRONG_CLUSTER', {
      message:
        `The nodes belong to cluster ${name} with fingerprint ${fingerprint}, but the configuration ` +
        `expects cluster ${expected.name} with fingerprint ${expected.fingerprint ?? 'any'}.`,
      effect: NOTHING_WRITTEN,
      hint:
        `If a restore or a promotion created these nodes, set \`cluster.fingerprint\` to "${fingerprint}". ` +
        'If the cluster was provisioned again after its metadata was lost, stop it: ' +
        'its nodes overwrite the old log-stores.',
      context: { name, fingerprint: String(fingerprint) },
    });
  return { owner: { name, fingerprint }, set };
}

/**
 * Backs up the registers of a cluster that was just restored. A recovery account often may only read the
 * repository, so this returns whether it was written. The cluster works without the backup.
 */
export async function backUpRestored(
  { cluster, name, backups, reporter }: RestateContext & Runtime,
  fingerprint: bigint | undefined,
): Promise<boolean> {
  if (backups === undefined) return false;
  const { owner, set, source } = await takeSet(cluster, { name, ...omitUndefined({ fingerprint }) });
  const failure = await attempt(() => backups.write(owner, set, source));
  if (isPortError(failure)) reporter.warn(`The registers were not backed up: ${reasonOf(failure)}`);
  return !isPortError(failure);
}
