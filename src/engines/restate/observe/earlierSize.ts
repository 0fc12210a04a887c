import type { NodeSettings } from '../../../core/restate/evidence.ts';
import { copiesIn, type EarlierSize } from '../../../core/restate/logs/endLog.ts';
import { takesSegments } from '../../../core/restate/placement.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import type { ClusterNode, Replication } from '../../../core/restate/values.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion } from '../../../repository/restate/bases/promotions.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { RestateContext } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import { orUnreadable, readNewestRegisters } from './backedUp.ts';
import { withIntendedReplication } from './intendedReplication.ts';

interface RunningCluster {
  readonly fingerprint: bigint | undefined;
  readonly nodes: readonly ClusterNode[];
  /** The replication of new segments. */
  readonly replication: Replication | undefined;
  readonly settings: readonly NodeSettings[];
  /** The configured addresses at which a node of the cluster answers. */
  readonly answering: readonly string[];
}

/**
 * Returns the size that a cluster had before a restore onto too few nodes lowered its replication. Returns `undefined`
 * once the copies are back, and if the operator has accepted the smaller size. An unreadable repository is reported
 * elsewhere.
 */
export async function findEarlierSize(
  context: RestateContext,
  running: RunningCluster,
): Promise<EarlierSize | undefined> {
  const { backups, name } = context;
  const { fingerprint, replication } = running;
  if (backups === undefined || fingerprint === undefined || replication === undefined) return undefined;
  if (isSizeAccepted(context, running, copiesIn(replication))) return undefined;
  const { value } = await orUnreadable(async () => {
    const { nodes, chains } = (await readReplaced(backups, fingerprint)) ?? {};
    const before = chains?.defaultReplication;
    // A cluster with another name is a rehearsal.
    if (nodes?.clusterName !== name || before === undefined) return undefined;
    if (copiesIn(before) <= copiesIn(replication)) return undefined;
    // If the restore kept the replication, an operator has lowered it since.
    const atFirst = (await readFirstReplication(backups, fingerprint)) ?? replication;
    if (copiesIn(atFirst) >= copiesIn(before)) return undefined;
    return { replication: before, nodes: nodes.nodes.filter(takesSegments).length };
  });
  return value;
}

/** Whether nothing suggests a larger cluster: no lost node's address, no node's settings, and no spare log-server. */
function isSizeAccepted(
  { processControl }: RestateContext,
  { nodes, settings, answering }: RunningCluster,
  copies: number,
): boolean {
  const inUse = [...answering, ...nodes.map(({ address }) => address)];
  return (
    processControl.locations.every(({ address }) => inUse.some((one) => sameAddress(one, address))) &&
    settings.every(({ defaultReplication = {} }) => copiesIn(defaultReplication) <= copies) &&
    nodes.filter(takesSegments).length <= copies
  );
}

/** A copy records no origin, and the size of a promoted standby is the operator's choice. */
async function readReplaced(backups: SetBackups, fingerprint: bigint): Promise<FoundSet | undefined> {
  const origin = await readOrigin(backups.repository, fingerprint);
  if (origin === undefined) return undefined;
  const [promotion, set] = await Promise.all([
    readPromotion(backups.repository, origin.replaces),
    readNewestRegisters(backups, BigInt(origin.replaces)),
  ]);
  if (set === undefined || promotion?.successor === String(fingerprint)) return undefined;
  return await withIntendedReplication(backups, set);
}

async function readFirstReplication(
  backups: SetBackups,
  fingerprint: bigint,
): Promise<Replication | undefined> {
  const [ref] = await backups.list(fingerprint);
  const item = ref && (await backups.read(ref));
  if (item === undefined || !('document' in item)) return undefined;
  return decodeSet('backup', item.ref.key, item.document.set).set.chains?.defaultReplication;
}
