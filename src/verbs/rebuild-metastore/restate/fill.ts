import { DrError, isPortError } from '../../../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameRegister } from '../../../core/registerSet.ts';
import type { NodeEvidence, PartitionStatus } from '../../../core/restate/evidence.ts';
import { CHAINS, EPOCH_PREFIX, inFillOrder, type PartitionEpoch } from '../../../core/restate/values.ts';
import { describeNonVoters } from '../../../core/voters.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import { decodedOrUndefined, decodeEpoch } from '../../../engines/restate/format/decode.ts';
import {
  awaitNodesJoined,
  identAt,
  locateNode,
  pollNodes,
} from '../../../engines/restate/nodes/nodeControl.ts';
import { awaitHeard, findTail } from '../../../engines/restate/observe/tails.ts';
import { mayPassWhileFilling, rereadEpochs } from '../../../engines/restate/registers/patch.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';
import type { Clock } from '../../../system/ports.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import { chainsVersion } from './plan.ts';
import { liveNodes, type RegistersApplyInput } from './replan.ts';
import type { RegistersPlan, RestateLogResult } from './schema.ts';

/**
 * Requires every etcd member to be reachable. If one address in a node's list is dead, a starting node exits,
 * and a running node fails every second change.
 */
export async function assertAllReachable(store: RegisterStore): Promise<void> {
  const { members } = await store.health();
  const silent = members.filter(({ state }) => state !== 'ok');
  const { endpoints } = store.description;
  if (silent.length === 0 && members.some((one) => one.isVoter === false && endpoints.includes(one.endpoint)))
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message:
        'An etcd address does not serve clients, so nothing was written. ' +
        `${describeNonVoters({ kind: 'etcd', members })}`,
      hint: 'Then resume the run.',
    });
  if (silent.length === 0) return;
  throw new DrError('E_METASTORE_UNAVAILABLE', {
    message:
      `These etcd addresses are unreachable: ${silent.map(({ endpoint }) => endpoint).join(', ')}. ` +
      'Nothing was written, and no node was started, ' +
      'because a node that cannot reach one of its etcd addresses exits and loses its cached metadata.',
    hint:
      'Start those members, or remove them from the configurations of the nodes and of vlog-dr. ' +
      'Then resume the run.',
  });
}

interface Filling {
  readonly plan: RegistersPlan;
  readonly values: RegisterSet;
  readonly clock: Clock;
}

/** If a controller cannot be asked to reread the epochs, it does so by itself every 30 seconds. */
const REREAD_MS = 40_000;

/**
 * Running nodes may have moved a partition through the emptied store, under a version that the partition's
 * log already uses for a different replica set. A node that reads such a conflict in the log stops itself.
 * The running nodes must therefore learn the raised versions before the other registers let more nodes join.
 */
export async function replaceEpochsOfNodes(
  cluster: RestateCluster,
  { plan, values, clock }: Filling,
): Promise<void> {
  if (plan.store.state !== 'empty' || isEmpty(plan)) return;
  const epochs = new Map([...values].filter(([key]) => key.startsWith(EPOCH_PREFIX)));
  await fillStore(cluster.registers, { plan, values: epochs, clock });
  if (plan.nodes.every(({ state }) => state !== 'ALIVE')) return;
  const isKnown = ({ partitionId, currentVersion }: PartitionStatus) => {
    const key = `${EPOCH_PREFIX}${partitionId}`;
    return currentVersion >= (decodedEpoch(key, epochs.get(key))?.currentVersion ?? 0);
  };
  await pollUntil(clock, { forMs: REREAD_MS, everyMs: TRY_AGAIN_MS }, async () => {
    const areKnown = (await cluster.partitions())?.every(isKnown);
    if (!areKnown) await rereadEpochs(cluster);
    return areKnown;
  });
}

function isEmpty({ registers }: RegistersPlan): boolean {
  return registers.every(({ before }) => before === null);
}

/** A newly provisioned store has no leader yet, and nodes still forward requests to the old leader. */
const FILL_MS = 60_000;
export const TRY_AGAIN_MS = 250;

/**
 * Fills an empty store with the whole set. Otherwise it writes one register at a time, each over exactly the
 * value on which the plan was based. It retries while the store is unreachable or a write's outcome is
 * unknown. Retrying is safe, because each write recognizes its own earlier result.
 */
export async function fillStore(store: RegisterStore, { plan, values, clock }: Filling): Promise<void> {
  const fill = () => (isEmpty(plan) ? store.fill(values) : replaceAll(store, plan, values));
  try {
    await retry(clock, { forMs: FILL_MS, everyMs: TRY_AGAIN_MS }, fill, mayPassWhileFilling);
  } catch (cause) {
    if (!isPortError(cause, 'conflict')) throw cause;
    const message = `Another process wrote to the store concurrently: ${cause.message}.`;
    throw new DrError('E_REGISTER_TAKEN', { message, cause });
  }
}

/** Writes each register by compare-and-set over exactly the version that the plan observed. */
export async function replaceAll(
  store: RegisterStore,
  plan: Pick<RegistersPlan, 'registers'>,
  values: RegisterSet,
): Promise<void> {
  for (const [key, value] of inFillOrder(values)) {
    const { action, before = null } = plan.registers.find((one) => one.key === key) ?? {};
    if (action !== 'write') continue;
    const epoch = epochIn(key, value);
    let put = await store.compareAndSet(key, before ?? undefined, value);
    // Leader elections continue meanwhile, and each one writes an epoch. The later of two epochs wins,
    // regardless of who wrote it.
    while (put.outcome === 'conflict' && epoch > epochIn(key, put.current))
      put = await store.compareAndSet(key, put.current?.version, value);
    // The register may hold our own write, if the reply was lost or an earlier run was killed right after
    // writing.
    if (put.outcome === 'installed' || sameRegister(put.current, value)) continue;
    if (epochIn(key, put.current) > 0n) continue;
    throw new DrError('E_REGISTER_TAKEN', {
      message:
        `${key} is at version ${put.current?.version ?? 'none'}, but the plan was based on version ` +
        `${before ?? 'none'}. It was not changed; the registers that precede it in the plan were written.`,
      context: { key },
    });
  }
}

/** Returns 0 if the register is not an epoch register, or has no readable value. */
function epochIn(key: string, value: RegisterValue | undefined): bigint {
  return decodedEpoch(key, value)?.epoch ?? 0n;
}

function decodedEpoch(key: string, value: RegisterValue | undefined): PartitionEpoch | undefined {
  if (value === undefined || !key.startsWith(EPOCH_PREFIX)) return undefined;
  return decodedOrUndefined(value, (bytes) => decodeEpoch(Number(key.slice(EPOCH_PREFIX.length)), bytes));
}

/**
 * Waits until every started node, and at least one node overall, is waiting for a store to be provisioned.
 * After the timeout, one waiting node is enough to continue.
 */
export async function awaitWaiting(input: RegistersApplyInput, named: RegistersPlan['nodes']): Promise<void> {
  const started = named.map(({ name }) => locateNode(input.processControl.locations, name));
  const isWaiting = (nodes: readonly NodeEvidence[], { address }: { readonly address: string }) =>
    identAt(nodes, address)?.metadataServer === 'AWAITING_PROVISIONING';
  const isAnyWaiting = (nodes: readonly NodeEvidence[]) => nodes.some((node) => isWaiting(nodes, node));
  const areAllWaiting = (nodes: readonly NodeEvidence[]) =>
    isAnyWaiting(nodes) && started.every((node) => isWaiting(nodes, node));
  if (isAnyWaiting(await pollNodes(input, areAllWaiting))) return;
  throw new DrError('E_UNREACHABLE', {
    message:
      'No node is waiting for a metadata store to be provisioned. ' +
      'The surviving nodes’ copies of the old store were moved aside, and nothing has been written yet.',
    hint: 'Start a node with the metadata-server role, then resume the run.',
  });
}

/**
 * Waits until every node that answered at planning time has joined, with the wanted version of the chains and
 * the planned version of every other register that it caches. A register that a node cannot read is as good
 * as lost. Returns the nodes that did not join.
 */
export async function awaitJoined(
  input: RegistersApplyInput,
  wanted = chainsVersion(input.plan),
): Promise<string[]> {
  const { plan } = input;
  return await awaitNodesJoined(input, liveNodes(plan), (versions) =>
    plan.registers.every(
      ({ key, version }) => (versions.get(key) ?? version) >= (key === CHAINS ? wanted : version),
    ),
  );
}

/**
 * Returns each log's tail as the cluster itself finds it now. `writable` means that the log is open and that
 * its partition answers a call. A listed leader is not enough: a leader with an outdated epoch is active and
 * writes, but its partition skips its records.
 */
export async function findTails(input: RegistersApplyInput, patienceMs: number): Promise<RestateLogResult[]> {
  const version = chainsVersion(input.plan);
  const results = await Promise.all(
    input.plan.logs.map(async ({ logId, verdict, segments }) => ({
      ...(await findTail(input, { logId }, patienceMs)),
      verdict,
      version,
      segments: segments.length,
    })),
  );
  const answering = results.flatMap(({ logId, writable }) => (writable ? [Number(logId)] : []));
  const unheard = await awaitHeard(input, answering);
  return results.map((result) => {
    const detail = `the nodes do not know the leader of partition ${result.logId}`;
    return unheard.includes(Number(result.logId)) ? { ...result, writable: false, detail } : result;
  });
}
