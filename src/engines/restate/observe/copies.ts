import {
  asFailure,
  attempt,
  causeOf,
  DrError,
  ignorePortError,
  isFailure,
  isPortError,
  refusal,
} from '../../../core/errors.ts';
import type { ServerId } from '../../../core/ids.ts';
import { listJoined, type OfflineMarker } from '../../../core/restate/evidence.ts';
import {
  type CopiesResult,
  type CopiesState,
  copiesOf,
  listLogsAtRisk,
  newSegments,
  type ThinLog,
  thinLogs,
  withoutNodes,
  withoutThin,
} from '../../../core/restate/logs/copies.ts';
import {
  awaitsMembership,
  findLastTrimmed,
  type StalledReplica,
} from '../../../core/restate/logs/workingCopies.ts';
import { showsParticipation } from '../../../core/restate/nodes/signsOfLife.ts';
import type { Chains, ExtendRequest, Replication } from '../../../core/restate/values.ts';
import { CHAINS, listLogletIds, NODES, toNodeId, toServerId } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { NodeControl, RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodeSet } from '../format/decode.ts';
import { patchChains } from '../format/encode.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import { assertTakesChains } from '../registers/extend.ts';
import { RETRYING } from '../registers/patch.ts';
import { findEarlierSize } from './earlierSize.ts';
import { assertOneRestateCluster } from './identity.ts';
import { assertOwnStore } from './otherOwner.ts';
import { findSnapshotDefects } from './partitionSnapshots.ts';
import { watchReplicas } from './replicaProgress.ts';

/**
 * Some queries need a reply from every node, so one node that is busy or has just died can fail the whole
 * query.
 */
const PATIENCE = { forMs: 20_000, everyMs: 500 };

/** Observes which copies the logs and partitions have, and which they should have. Changes nothing. */
export async function observeCopies(
  context: RestateContext,
  { isPatient = true } = {},
): Promise<CopiesState> {
  const { cluster, name, processControl, clock } = context;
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
  assertOwnStore(registers.get(NODES), observed, context);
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
  await cluster.locateStore();
  const state = await observeCopies(context);
  const [stalled, trimmed, settings] = await Promise.all([
    findStalled(context, state),
    findTrimPoints(cluster, state),
    cluster.settings(),
  ]);
  const earlierSize = await findEarlierSize(context, {
    fingerprint: BigInt(state.cluster.id),
    nodes: state.nodes,
    replication: state.chains.defaultReplication,
    settings,
    answering: [...(state.addresses?.values() ?? [])],
  });
  const examined = { ...state, stalled, trimmed, settings, earlierSize };
  const defects = repository && (await attempt(() => findSnapshotDefects(repository, trimmed)));
  return isPortError(defects)
    ? { ...examined, snapshotFailure: causeOf(defects) }
    : { ...examined, snapshotDefects: defects ?? [] };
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

interface CopiesGoal {
  readonly replication: Replication;
  readonly partitions: readonly number[];
  readonly snapshots: boolean;
  /** The running nodes that must end up without copies. */
  readonly drain?: readonly { readonly id: ServerId }[];
}

/**
 * A large state takes a long time to copy. The cluster keeps working meanwhile, and finishes the copy by
 * itself if this timeout expires.
 */
const COPIES_MS = 5 * 60_000;
const POLL_MS = 250;
/** Trims are retried, because a node that has just become the controller accepts a trim and does nothing. */
export const TRIMS = 5;
export const CHANGE_AGAIN_MS = 1_000;

/**
 * Waits for Restate to make the copies. Restate does not re-replicate old records, so a replica that reads a
 * log can get stuck at a record that is gone. The replica restarts from a snapshot only once that record is
 * trimmed.
 */
export async function awaitCopies(
  context: RestateContext,
  plan: CopiesGoal,
  beforeTrim: (logId: number, lastLsn: bigint) => Promise<void>,
): Promise<readonly CopiesResult[]> {
  const { cluster, clock } = context;
  const leaving = (plan.drain ?? []).map(({ id }) => ({ id: toNodeId(id) }));
  const count = (state: CopiesState) => plan.partitions.map((id) => copiesOf(state, id, plan.replication));
  const trims = new Map<number, number>();
  const covered = new Map<number, bigint>();
  let failed = new Map<number, string>();
  let pauseMs = POLL_MS;
  const observe = async () => {
    const state = withoutNodes(await observeCopies(context, { isPatient: false }), leaving);
    const thin = plan.snapshots ? thinLogs(state, covered) : [];
    const seemsDone = thin.length === 0 && count(state).every(({ isWhole }) => isWhole);
    // A replica that is listed as active may still be stalled.
    const copies = count(seemsDone ? { ...state, stalled: await findStalled(context, state) } : state);
    return { state, thin, copies, isDone: seemsDone && copies.every(({ isWhole }) => isWhole) };
  };
  const schedule = { forMs: COPIES_MS, everyMs: () => pauseMs };
  const { state, copies } = await pollUntil(clock, schedule, observe, async ({ state, thin, isDone }) => {
    if (isDone) return true;
    const moves = newSegments(state, plan.replication);
    failed = await extend(cluster, moves);
    const refused = thin.filter(({ logId }) => (trims.get(logId) ?? 0) >= TRIMS);
    await ignorePortError(() => dropFromChains(cluster, state.chains, refused));
    for (const { logId, end, archived } of thin) {
      if (archived + 1n >= end) {
        trims.set(logId, (trims.get(logId) ?? 0) + 1);
        await beforeTrim(logId, archived);
        await ignorePortError(() => cluster.trim(logId, archived));
      } else if (!isPortError(await attempt(() => cluster.snapshotPartition(logId, end - 1n)))) {
        covered.set(logId, end - 1n);
      }
    }
    pauseMs = thin.length + moves.length > 0 ? CHANGE_AGAIN_MS : POLL_MS;
    return false;
  });
  if (leaving.length > 0) assertDrained(state, copies);
  return copies.map((one) => ({
    ...one,
    problems: listOf(...one.problems, !one.isWhole && failed.get(one.partition)),
  }));
}

/** The next steps stop the nodes, so the run must not continue while they are still needed. */
function assertDrained(state: CopiesState, copies: readonly CopiesResult[]): void {
  const needed = new Set([
    ...listLogsAtRisk(state),
    ...copies.filter(({ isWhole }) => !isWhole).map(({ partition }) => partition),
  ]);
  if (needed.size === 0) return;
  throw new DrError('E_STILL_NEEDED', {
    message:
      `Partition ${[...needed].join(', ')} does not yet have all its copies on the remaining nodes. ` +
      'No node was stopped or removed.',
    hint: 'Run `vlog-dr assess`, and resume the run when the copies are complete.',
  });
}

/**
 * Restate's trim stops at the first segment that has too few log-servers left, and never reaches the later
 * ones. So we do its last step ourselves and drop the segments from the chain. Readers treat everything below
 * the first segment as trimmed.
 */
export async function dropFromChains(
  cluster: RestateCluster,
  seen: Chains,
  thin: readonly ThinLog[],
): Promise<void> {
  const shorter = withoutThin(seen, thin);
  if (shorter.size === 0) return;
  await assertTakesChains(cluster);
  const current = await cluster.registers.get(CHAINS);
  if (current?.version !== seen.version) return;
  const version = current.version + 1;
  const bytes = patchChains(current.bytes, version, shorter);
  await cluster.registers.compareAndSet(CHAINS, current.version, { version, bytes });
}

/**
 * Extends the logs, and stops at the first failure because the metadata store may be down. Returns the reason
 * for each log that got no new segment.
 */
async function extend(
  cluster: RestateCluster,
  requests: readonly ExtendRequest[],
): Promise<Map<number, string>> {
  let done = 0;
  const failure = await attempt(async () => {
    if (requests.length > 0) await assertTakesChains(cluster);
    for (const request of requests) {
      await cluster.sealAndExtend(request);
      done += 1;
    }
  });
  if (!isPortError(failure)) return new Map();
  return new Map(
    requests.slice(done).map(({ logId }) => [logId, `It did not get a new segment (${failure.message}).`]),
  );
}
