import { canExtend } from '../../../core/restate/logs/endLog.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import type { Replication } from '../../../core/restate/values.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { decodeSet } from '../format/decode.ts';

/** Returns the newest intact backup of a cluster's registers. */
export async function readNewestSet(backups: SetBackups, fingerprint: bigint): Promise<FoundSet | undefined> {
  for (const ref of (await backups.list(fingerprint)).reverse()) {
    const item = await backups.read(ref);
    if ('document' in item) return decodeSet('backup', ref.key, item.document.set).set;
  }
  return undefined;
}

/**
 * Gives a cluster's registers the replication that its operator intended. A cluster that was loaded onto too few
 * nodes has less replication than its source. That reduction must not pass on to the next cluster, or a failback
 * through a small site would leave production with one copy of each record.
 */
export async function withIntendedReplication(
  backups: SetBackups,
  set: FoundSet,
  seen: readonly bigint[] = [],
): Promise<FoundSet> {
  const { nodes, chains, table } = set;
  if (nodes === undefined || seen.includes(nodes.fingerprint)) return set;
  const origin = await readOrigin(backups.repository, nodes.fingerprint);
  const saved = origin && (await readNewestSet(backups, BigInt(origin.source.fingerprint)));
  if (saved === undefined) return set;
  const source = await withIntendedReplication(backups, saved, [...seen, nodes.fingerprint]);
  const writable = nodes.nodes.map((node) => ({ ...node, storageState: 'read-write' as const }));
  const isTooMuch = (wanted: Replication | undefined, role: string): wanted is Replication => {
    const ids = nodes.nodes.flatMap(({ id, roles }) => (roles.includes(role) ? id : []));
    return wanted !== undefined && !canExtend(wanted, ids, writable);
  };
  const [log, partition] = [source.chains?.defaultReplication, source.table?.replication];
  return {
    ...set,
    ...(chains && isTooMuch(log, 'log-server') && { chains: { ...chains, defaultReplication: log } }),
    ...(table && isTooMuch(partition, 'worker') && { table: { ...table, replication: partition } }),
  };
}
