import { DrError, isPortError } from '../../../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameRegister } from '../../../core/registerSet.ts';
import type { PartitionStatus } from '../../../core/restate/evidence.ts';
import { newAddress } from '../../../core/restate/rebuild/movedNodes.ts';
import {
  chainsVersion,
  isProvisioned,
  joiningNodes,
  type PlannedNode,
  type SetRebuild,
} from '../../../core/restate/rebuild/rebuildPlan.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import {
  CHAINS,
  EPOCH_PREFIX,
  inFillOrder,
  NODES,
  type PartitionEpoch,
  toServerId,
} from '../../../core/restate/values.ts';
import { describeNonVoters } from '../../../core/voters.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';
import type { Clock } from '../../../system/ports.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RegisterKeep, RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeEpoch, decodeNodes, decodeSet } from '../format/decode.ts';
import { patchNodes } from '../format/encode.ts';
import { awaitNodesJoined, identAt } from '../nodes/nodeControl.ts';
import { mayPassWhileFilling, RETRYING, rereadEpochs } from './patch.ts';

/** A rebuild whose registers were saved to the file `keptAs`. */
export interface SavedSet extends RestateContext {
  readonly plan: SetRebuild;
  readonly keep: RegisterKeep;
  readonly keptAs: string;
}

/** Decodes the registers that the run has saved. */
export async function loadSaved({ keep, keptAs }: SavedSet): Promise<FoundSet> {
  return decodeSet('store', 'the run', await keep.load(keptAs)).set;
}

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

interface FillInput {
  readonly plan: SetRebuild;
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
  { plan, values, clock }: FillInput,
): Promise<void> {
  if (plan.store.state !== 'empty' || isEmpty(plan)) return;
  const epochs = new Map([...values].filter(([key]) => key.startsWith(EPOCH_PREFIX)));
  await fillStore(cluster.registers, { plan, values: epochs, clock });
  if (plan.nodes.every(({ state }) => state !== 'ALIVE')) return;
  const isKnown = ({ partitionId, currentVersion }: PartitionStatus) => {
    const key = `${EPOCH_PREFIX}${partitionId}`;
    return currentVersion >= (decodedEpoch(key, epochs.get(key))?.currentVersion ?? 0);
  };
  await pollUntil(clock, { ...RETRYING, forMs: REREAD_MS }, async () => {
    const areKnown = (await cluster.partitions())?.every(isKnown);
    if (!areKnown) await rereadEpochs(cluster);
    return areKnown;
  });
}

function isEmpty({ registers }: SetRebuild): boolean {
  return registers.every(({ before }) => before === null);
}

/**
 * Fills an empty store with the whole set. Otherwise it writes one register at a time, each over exactly the
 * value on which the plan was based. It retries while the store is unreachable or a write's outcome is
 * unknown. Retrying is safe, because each write recognizes its own earlier result.
 */
export async function fillStore(store: RegisterStore, { plan, values, clock }: FillInput): Promise<void> {
  const fill = () => (isEmpty(plan) ? store.fill(values) : replaceAll(store, plan, values));
  try {
    // A newly provisioned store has no leader yet, and nodes still forward requests to the old leader.
    await retry(clock, RETRYING, fill, mayPassWhileFilling);
  } catch (cause) {
    if (!isPortError(cause, 'conflict')) throw cause;
    const message = `Another process wrote to the store concurrently: ${cause.message}.`;
    throw new DrError('E_REGISTER_TAKEN', { message, cause });
  }
}

/** Writes each register by compare-and-set over exactly the version that the plan observed. */
export async function replaceAll(
  store: RegisterStore,
  plan: Pick<SetRebuild, 'registers'>,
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
 * Waits until every node that answered at planning time has joined, with the wanted version of the chains and
 * the planned version of every other register that it caches. A register that a node cannot read is as good
 * as lost. Returns the nodes that did not join.
 */
export async function awaitJoined(input: SavedSet, wanted = chainsVersion(input.plan)): Promise<string[]> {
  const { plan } = input;
  return await awaitNodesJoined(input, joiningNodes(plan), (versions) =>
    plan.registers.every(
      ({ key, version }) => (versions.get(key) ?? version) >= (key === CHAINS ? wanted : version),
    ),
  );
}

/** Writes the values that `select` derives from the saved registers. */
export async function writeSaved(
  { keep, keptAs, plan, cluster, clock }: SavedSet,
  select: (saved: RegisterSet) => RegisterSet,
): Promise<void> {
  const saved = select(await keep.load(keptAs));
  const values = isProvisioned(plan) ? await withCurrentAddresses(cluster, plan.nodes, saved) : saved;
  await replaceEpochsOfNodes(cluster, { plan, values, clock });
  await fillStore(cluster.registers, { plan, values, clock });
}

/**
 * Puts the addresses that the waiting nodes advertise into the nodes configuration of a new built-in store.
 * The store admits a second member before that node has recorded its address. With an old address, the store
 * would then lose its majority permanently. The addresses are read now and not at planning time, because a
 * pod that the rebuild has restarted may have moved again.
 */
export async function withCurrentAddresses(
  cluster: Pick<RestateCluster, 'observe'>,
  nodes: readonly Pick<PlannedNode, 'id' | 'name' | 'address'>[],
  values: RegisterSet,
): Promise<RegisterSet> {
  const register = values.get(NODES);
  const observed = await cluster.observe();
  const changes = (decodedOrUndefined(register, decodeNodes)?.nodes ?? []).flatMap((node) => {
    const planned = nodes.filter(({ id, name }) =>
      id === undefined ? name === node.name : id === toServerId(node.id),
    );
    const [address] = planned.flatMap((one) => newAddress(node, identAt(observed, one.address)) ?? []);
    return address === undefined ? [] : [[node.id, { address }] as const];
  });
  if (register === undefined || changes.length === 0) return values;
  const bytes = patchNodes(register.bytes, register.version, new Map(changes));
  return new Map([...values, [NODES, { ...register, bytes }]]);
}
