import { ignorePortError, refusal } from '../../core/errors.ts';
import { listAnswered, type StoreKind } from '../../core/restate/evidence.ts';
import type { NodeContents, Remains } from '../../core/restate/nodes/remains.ts';
import { hasReached } from '../../core/restate/standby/standby.ts';
import { findStagingCopy } from '../../engines/assess/restate/moves.ts';
import type { NodeControl } from '../../engines/restate/cluster.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import type { RestateContext } from '../../engines/restate/context.ts';
import { withUnlistedClusters } from '../../engines/restate/moments/unlisted.ts';
import { identAt } from '../../engines/restate/nodes/nodeControl.ts';
import { detectStoreKind } from '../../engines/restate/nodes/storeKind.ts';
import { type BackedUp, readBackedUp } from '../../engines/restate/observe/backedUp.ts';
import { observeAllNodes } from '../../engines/restate/observe/observe.ts';
import { observeRemains } from '../../engines/restate/observe/remains.ts';
import { findHalfRestored } from '../../engines/restate/restore/claim.ts';
import { readState } from '../../engines/restate/standby/state.ts';
import { readPromotion } from '../../repository/restate/bases/promotions.ts';
import type { StuckCluster } from './stuck.ts';
import { observeStuck } from './stuck.ts';

export interface EmptyingState extends Pick<NodeControl, 'controlledBy' | 'locations'> {
  readonly backedUp: Pick<BackedUp, 'fingerprint' | 'dataUntil' | 'registers'>;
  readonly remains: Remains;
  /** The addresses of the nodes that answer. */
  readonly answering: readonly string[];
  readonly storeKind: StoreKind;
  /** The absolute `base-dir` of each node that reports one, by address. */
  readonly baseDirs: ReadonlyMap<string, string>;
  /** The directory of each node's separate write-ahead log, by address. `null` means that it reports none. */
  readonly walDirs?: ReadonlyMap<string, string | null>;
  /** Whether a running node reports `auto-provision = true`. */
  readonly provisionsItself: boolean;
  /** Whether a standby was promoted in place of the configured cluster. */
  readonly isReplaced?: boolean;
  readonly isStandby?: boolean;
  readonly isCopy?: boolean;
  /** The fingerprint of a cluster whose restore has not finished. */
  readonly halfRestored?: bigint | undefined;
  readonly stuck?: StuckCluster | undefined;
}

async function requireBackedUp(context: RestateContext): Promise<BackedUp> {
  const backedUp = await readBackedUp(context);
  if (backedUp !== undefined) return backedUp;
  throw refusal('E_CONFIG', {
    message: 'Nodes are emptied only for a restore, and no cluster to restore is known.',
    hint: 'Set `repository` and `cluster.fingerprint` in the configuration to those of the lost cluster.',
  });
}

/** Finds out what each node holds, without logging in to its machine. */
export async function observeContents(context: RestateContext): Promise<readonly NodeContents[]> {
  const backedUp = await requireBackedUp(context);
  return (await observeRemains({ ...context, backedUp, skipsRemoteDirectories: true })).nodes;
}

export async function observeForEmptying(connection: RestateConnection): Promise<EmptyingState> {
  const context = withUnlistedClusters(connection);
  const backedUp = await requireBackedUp(context);
  const remains = await observeRemains({ ...context, backedUp, skipsRemoteDirectories: false });
  const { controlledBy, locations } = context.processControl;
  const [observed, settings] = await Promise.all([observeAllNodes(context), context.cluster.settings()]);
  const reported = observed.flatMap(({ address }) => {
    const own = settings.find(({ nodeId }) => nodeId === identAt(observed, address)?.node?.id);
    return own === undefined ? [] : { ...own, address };
  });
  const baseDirs = reported.flatMap(({ address, baseDir }) =>
    baseDir?.startsWith('/') ? [[address, baseDir] as const] : [],
  );
  const promotion =
    context.backups && (await readPromotion(context.backups.repository, backedUp.fingerprint));
  const standby = await ignorePortError(() => readState(context.cluster));
  // The origin of an abandoned promotion stays in the repository, but its cluster never served.
  const isAbandoned = standby?.outcome === 'abandoned' && promotion?.successor !== standby.fingerprint;
  // An unfinished restore began on empty nodes, and has served no call either.
  const halfRestored = await findHalfRestored(context.cluster);
  const nodes = remains.nodes.map((node) => {
    if (node.other === undefined) return node;
    const { restoredAt: _, ...other } = node.other;
    if (other.fingerprint === halfRestored)
      return { ...node, other: { ...other, isInUse: false, mayHaveWork: false, mayHaveOldRecords: false } };
    if (!isAbandoned || String(other.fingerprint) !== standby.fingerprint) return node;
    return { ...node, other: { ...other, isInUse: false, mayHaveWork: false } };
  });
  const hasOwnData = nodes.some(({ holds }) => holds === 'this cluster');
  const mayBeStuck = hasOwnData && promotion === undefined && backedUp.dataUntil !== undefined;
  return {
    stuck: mayBeStuck ? await observeStuck(context, backedUp.fingerprint) : undefined,
    isReplaced: promotion !== undefined,
    isStandby: standby !== undefined && (isAbandoned || !hasReached(standby, 'final')),
    isCopy: (await findStagingCopy(context, { nodes: observed })) !== undefined,
    halfRestored,
    baseDirs: new Map(baseDirs),
    walDirs: new Map(
      reported.flatMap(({ address, logWalDir = null }) =>
        logWalDir === null || logWalDir.startsWith('/') ? [[address, logWalDir] as const] : [],
      ),
    ),
    backedUp,
    remains: { ...remains, nodes },
    answering: listAnswered(observed).map(({ address }) => address),
    controlledBy,
    locations,
    storeKind: detectStoreKind(context.cluster.registers),
    provisionsItself: settings.some(({ provisionsItself }) => provisionsItself),
  };
}
