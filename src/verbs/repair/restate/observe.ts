import { attempt, type DrError, ignorePortError, isPortError, refusal } from '../../../core/errors.ts';
import type { SnapshotDefect } from '../../../core/findings/restate/clusterState.ts';
import {
  listJoined,
  type NodeSettings,
  type OfflineMarker,
  type ReplicaStatus,
  type StoreKind,
} from '../../../core/restate/evidence.ts';
import { type SignOfLife, showsParticipation } from '../../../core/restate/signsOfLife.ts';
import { findLastTrimmed, listLogletIds } from '../../../core/restate/trimPoints.ts';
import type { Chains, ClusterNode, PartitionTable } from '../../../core/restate/values.ts';
import type { StalledReplica } from '../../../core/restate/workingCopies.ts';
import { listOf } from '../../../core/text.ts';
import type { NodeControl, NodeLocation, RestateCluster } from '../../../engines/restate/cluster.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import { decodeSet } from '../../../engines/restate/format/decode.ts';
import { assertOneRestateCluster } from '../../../engines/restate/observe/identity.ts';
import { detectStoreKind } from '../../../engines/restate/observe/observe.ts';
import { watchReplicas } from '../../../engines/restate/observe/replicaProgress.ts';
import { findSnapshotDefects } from '../../../engines/restate/observe/snapshotHealth.ts';
import { pollUntil } from '../../../system/retry.ts';

export interface CopiesState {
  readonly cluster: { readonly id: string; readonly name: string };
  readonly nodes: readonly ClusterNode[];
  readonly removedIds?: readonly number[];
  /** The ids of the nodes that take part in the cluster, including those that only other nodes can reach. */
  readonly answering: ReadonlySet<number>;
  /** The address at which each node is reachable from this machine. */
  readonly addresses?: ReadonlyMap<number, string>;
  readonly signsOfLife?: readonly SignOfLife[];
  readonly storageFailed?: ReadonlySet<number>;
  readonly chains: Chains;
  readonly table: PartitionTable;
  readonly replicas: readonly ReplicaStatus[];
  readonly stalled?: readonly StalledReplica[];
  readonly snapshots: 'configured' | 'none' | 'unknown';
  readonly store: StoreKind;
  readonly controlledBy?: NodeControl['controlledBy'];
  readonly locations?: readonly NodeLocation[];
  /** The last trimmed LSN of each log. This and the following fields are observed only for a plan. */
  readonly trimmed?: ReadonlyMap<number, bigint>;
  readonly snapshotDefects?: readonly SnapshotDefect[];
  readonly settings?: readonly NodeSettings[];
  /**
   * The directories of the nodes that are to be readmitted, by name. A sentence says why one could not be
   * read.
   */
  readonly directories?: ReadonlyMap<string, OfflineMarker | string>;
}

/**
 * Some queries need a reply from every node, so one node that is busy or has just died can fail the whole
 * query.
 */
const PATIENCE = { forMs: 20_000, everyMs: 500 };

/** Observes which copies the logs and partitions have, and which they should have. Changes nothing. */
export async function observeCopies(
  { cluster, name, processControl, clock }: RestateContext,
  { isPatient = true } = {},
): Promise<CopiesState> {
  const [registers, observed, [replicas, snapshots]] = await Promise.all([
    attempt(() => cluster.registers.readAll()),
    cluster.observe(),
    pollUntil(
      clock,
      PATIENCE,
      () => Promise.all([cluster.replicas(), cluster.snapshotRepository()]),
      ([found, repository]) => !isPatient || (found !== undefined && repository !== 'unknown'),
    ),
  ]);
  assertOneRestateCluster(observed);
  if (isPortError(registers)) throw storeUnavailable(registers.message);
  const { nodes, chains, table } = decodeSet('store', 'the store', registers).set;
  if (nodes === undefined || chains === undefined || table === undefined)
    throw storeUnavailable('it has no intact chains');
  // A node that has lost its data holds no copy. It is visible for a moment whenever it is restarted, and
  // then stops itself.
  const hasData = (id: number): boolean =>
    nodes.nodes.some((node) => node.id === id && node.storageState !== 'data-loss');
  const joined = listJoined(observed).filter(({ id }) => hasData(id));
  const signsOfLife = (await cluster.signsOfLife(observed)).filter(({ nodeId }) => hasData(nodeId));
  return {
    cluster: { id: nodes.fingerprint.toString(), name },
    nodes: nodes.nodes,
    removedIds: nodes.removedIds ?? [],
    answering: new Set([
      ...joined.map(({ id }) => id),
      ...signsOfLife.filter(showsParticipation).map(({ nodeId }) => nodeId),
    ]),
    addresses: new Map(joined.map(({ id, address }) => [id, address])),
    signsOfLife,
    storageFailed: new Set(joined.filter(({ ident }) => ident.isStorageFailed).map(({ id }) => id)),
    chains,
    table,
    replicas: replicas ?? [],
    snapshots,
    store: detectStoreKind(cluster.registers),
    controlledBy: processControl.controlledBy,
    locations: processControl.locations,
  };
}

/**
 * Like `observeCopies`, but also finds copies that exist and do not work. This takes ten seconds if a replica
 * is stalled.
 */
export async function examineCopies(context: RestateContext): Promise<CopiesState> {
  const { cluster, partitionSnapshots: repository } = context;
  const state = await observeCopies(context);
  const [stalled, trimmed, settings] = await Promise.all([
    findStalled(context, state),
    findTrimPoints(cluster, state),
    cluster.settings(),
  ]);
  const snapshotDefects =
    repository && (await ignorePortError(() => findSnapshotDefects(repository, trimmed)));
  return { ...state, stalled, trimmed, settings, snapshotDefects: snapshotDefects ?? [] };
}

export function findStalled(
  context: RestateContext,
  { table, answering }: CopiesState,
): Promise<StalledReplica[]> {
  return watchReplicas(context, { partitionIds: table.partitions.map(({ id }) => id), running: answering });
}

async function findTrimPoints(
  cluster: RestateCluster,
  { chains, addresses = new Map() }: CopiesState,
): Promise<Map<number, bigint>> {
  const logletIds = listLogletIds(chains);
  const answers = await Promise.all(
    [...addresses.values()].map((address) => ignorePortError(() => cluster.copies(address, logletIds))),
  );
  return findLastTrimmed(chains, listOf(...answers).flat());
}

function storeUnavailable(detail: string): DrError {
  return refusal('E_METASTORE_UNAVAILABLE', {
    message: `Cannot determine from the metadata store which copies should exist (${detail}).`,
    hint: 'Run `vlog-dr rebuild-metastore` first.',
  });
}
