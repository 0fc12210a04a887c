import { DrError, isPortError } from '../../../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameRegister } from '../../../core/registerSet.ts';
import type { NodeEvidence, PartitionStatus } from '../../../core/restate/evidence.ts';
import { CHAINS, EPOCH_PREFIX, inFillOrder, type PartitionEpoch } from '../../../core/restate/values.ts';
import type { NodeLocation, RestateCluster } from '../../../engines/restate/Cluster.ts';
import { decodeEpoch } from '../../../engines/restate/format/decode.ts';
import { awaitNodesJoined, identAt, pollNodes } from '../../../engines/restate/nodeControl.ts';
import { mayPassWhileFilling, rereadEpochs } from '../../../engines/restate/patch.ts';
import { awaitHeard, findTail } from '../../../engines/restate/tails.ts';
import type { RegisterStore } from '../../../log/RegisterStore.ts';
import type { Clock } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import { chainsVersion } from './plan.ts';
import { liveNodes, type RegistersApplyInput } from './replan.ts';
import type { RegistersPlan, RestateLogResult } from './schema.ts';

/** A booting node that finds one address of its list dead stops, and a live one fails every other change. */
export async function assertAllReachable(store: RegisterStore): Promise<void> {
  const { members } = await store.health();
  const silent = members.filter(({ state }) => state !== 'ok');
  if (silent.length === 0) return;
  throw new DrError('E_METASTORE_UNAVAILABLE', {
    message: `${silent.map(({ endpoint }) => endpoint).join(', ')} of the etcd do not answer. Nothing was written, and no node was started: one that cannot reach an address of its list stops, and the metadata that it caches is gone.`,
    hint: 'Start them, or take them out of the nodes’ configuration and of ours, then resume the run.',
  });
}

interface Filling {
  readonly plan: RegistersPlan;
  readonly values: RegisterSet;
  readonly clock: Clock;
}

/** A controller that cannot be asked to read the epochs does so by itself every 30 seconds. */
const REREAD_MS = 40_000;

/**
 * Live nodes may have moved a partition through the emptied store, under a version that its log has for other members. A node that
 * reads this in the log stops itself. So they must know the raised versions before the other registers let more nodes join.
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
  const deadline = clock.now() + REREAD_MS;
  while ((await cluster.partitions())?.every(isKnown) !== true && clock.now() < deadline) {
    await rereadEpochs(cluster);
    await clock.sleep(TRY_AGAIN_MS);
  }
}

function isEmpty({ registers }: RegistersPlan): boolean {
  return registers.every(({ before }) => before === null);
}

/** A store that was provisioned a moment ago has no leader yet, and nodes still forward to where the old one was. */
const FILL_MS = 60_000;
export const TRY_AGAIN_MS = 250;

/**
 * Into an empty store as a whole; else register by register, each over exactly what the plan was made from. Tried again
 * while the store cannot be reached or does not say what became of a write: each write finds its own work.
 */
export async function fillStore(store: RegisterStore, { plan, values, clock }: Filling): Promise<void> {
  const fill = () => (isEmpty(plan) ? store.fill(values) : replaceAll(store, plan, values));
  try {
    await retry(clock, { forMs: FILL_MS, everyMs: TRY_AGAIN_MS }, fill, mayPassWhileFilling);
  } catch (cause) {
    if (!isPortError(cause, 'conflict')) throw cause;
    const message = `The store was written to meanwhile: ${cause.message}.`;
    throw new DrError('E_REGISTER_TAKEN', { message, cause });
  }
}

/** Each over exactly what was seen there. */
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
    // Leaders are elected all along, and each election writes an epoch: of two, the later one stands, whoever wrote it.
    while (put.outcome === 'conflict' && epoch > epochIn(key, put.current))
      put = await store.compareAndSet(key, put.current?.version, value);
    // Our own write may be what is there: an answer that was lost, or a run that was killed right after it.
    if (put.outcome === 'installed' || sameRegister(put.current, value)) continue;
    if (epochIn(key, put.current) > 0n) continue;
    throw new DrError('E_REGISTER_TAKEN', {
      message: `${key} is at version ${put.current?.version ?? 'none'}, not at ${before ?? 'none'} as the plan was made from. It was left alone; registers before it in the plan were written.`,
      context: { key },
    });
  }
}

/** 0 where it is none. */
function epochIn(key: string, value: RegisterValue | undefined): bigint {
  return decodedEpoch(key, value)?.epoch ?? 0n;
}

function decodedEpoch(key: string, value: RegisterValue | undefined): PartitionEpoch | undefined {
  if (value === undefined || !key.startsWith(EPOCH_PREFIX)) return undefined;
  const decoded = decodeEpoch(Number(key.slice(EPOCH_PREFIX.length)), value.bytes);
  return decoded.ok ? decoded.value : undefined;
}

/** Until each of these, and at least one node, waits for a store to be provisioned. One that waits is enough to go on. */
export async function awaitWaiting(
  input: RegistersApplyInput,
  started: readonly NodeLocation[],
): Promise<void> {
  const isWaiting = (nodes: readonly NodeEvidence[], { address }: { readonly address: string }) =>
    identAt(nodes, address)?.metadataServer === 'AWAITING_PROVISIONING';
  const isAnyWaiting = (nodes: readonly NodeEvidence[]) => nodes.some((node) => isWaiting(nodes, node));
  const areAllWaiting = (nodes: readonly NodeEvidence[]) =>
    isAnyWaiting(nodes) && started.every((node) => isWaiting(nodes, node));
  if (isAnyWaiting(await pollNodes(input, areAllWaiting))) return;
  throw new DrError('E_UNREACHABLE', {
    message:
      'No node waits for a metadata store to be provisioned. The survivors’ parts of the old store are set aside, and nothing was written yet.',
    hint: 'Start a node with the metadata-server role, then resume the run.',
  });
}

/**
 * Until every node that answered when it was planned has joined, with chains of this version and all other registers that it keeps a
 * copy of: one that it cannot read is as good as lost. Answers who did not.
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
 * Each log's tail as the cluster itself finds it now. `writable`: it is open, and the partition that lives on it answers a call. A
 * listed leader is not enough: one with an epoch of before is active, writes, and is passed over.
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
  return results.map((result) =>
    unheard.includes(Number(result.logId))
      ? { ...result, writable: false, detail: `nodes do not know who leads partition ${result.logId}` }
      : result,
  );
}
