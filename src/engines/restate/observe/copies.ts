import {
  asFailure,
  attempt,
  type DrError,
  ignorePortError,
  isFailure,
  isPortError,
  refusal,
} from '../../../core/errors.ts';
import type { CopiesState } from '../../../core/restate/copies.ts';
import { listJoined, type OfflineMarker } from '../../../core/restate/evidence.ts';
import { showsParticipation } from '../../../core/restate/signsOfLife.ts';
import { listLogletIds, NODES, toServerId } from '../../../core/restate/values.ts';
import {
  awaitsMembership,
  findLastTrimmed,
  type StalledReplica,
} from '../../../core/restate/workingCopies.ts';
import { listOf } from '../../../core/text.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { NodeControl, RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodeSet } from '../format/decode.ts';
import { RETRYING } from '../registers/patch.ts';
import { assertOneRestateCluster } from './identity.ts';
import { detectStoreKind } from './observe.ts';
import { watchReplicas } from './replicaProgress.ts';
import { findSnapshotDefects } from './snapshotHealth.ts';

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

/** Reads the directories of the named nodes that are marked `data-loss`. The result is keyed by node name. */
export async function readDirectories(
  processControl: NodeControl,
  { nodes }: CopiesState,
  named: readonly string[],
): Promise<NonNullable<CopiesState['directories']>> {
  const marked = nodes.filter(
    ({ id, name, storageState }) =>
      storageState === 'data-loss' && (named.includes(name) || named.includes(toServerId(id))),
  );
  const reads = marked.map(async ({ name }) => [name, await readDirectory(processControl, name)] as const);
  return new Map(await Promise.all(reads));
}

/** Returns a sentence if the directory cannot be read. */
export async function readDirectory(
  processControl: NodeControl,
  name: string,
): Promise<OfflineMarker | string> {
  const dataDir = processControl.locations.find((node) => node.name === name)?.dataDir;
  if (dataDir === undefined) return 'the configuration has no `dataDir` for it.';
  const marker = await processControl.marker(dataDir, name).catch(asFailure);
  return isFailure(marker) ? marker.message.replace(/\.?$/, '.') : marker;
}

const JOINING_STORE = { forMs: 15_000, everyMs: 250 };

/**
 * Reads the metadata store itself rather than a cache, because the directory of a node that has just become a
 * member must not be moved aside.
 */
export async function staysOutsideStore(
  { cluster, clock }: RestateContext,
  address: string,
): Promise<boolean> {
  if (detectStoreKind(cluster.registers) !== 'builtin') return false;
  const isOutside = async (): Promise<boolean> => {
    const { answer } = await cluster.observeNode(address);
    const register = await retry(clock, RETRYING, () => cluster.registers.get(NODES));
    const nodes = decodedOrUndefined(register, decodeNodes)?.nodes ?? [];
    return answer.kind === 'answered' && awaitsMembership(answer.ident, nodes);
  };
  return await pollUntil(clock, JOINING_STORE, isOutside, (outside) => !outside);
}
