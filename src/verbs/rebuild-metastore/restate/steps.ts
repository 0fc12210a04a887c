import { DrError, isPortError } from '../../../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameRegister } from '../../../core/registerSet.ts';
import type { NodeEvidence, PartitionAnswer, PartitionLook } from '../../../core/restate/evidence.ts';
import { isLeaderKnown } from '../../../core/restate/rebuildPartitions.ts';
import { CHAINS, EPOCH_PREFIX, inFillOrder, type PartitionEpoch } from '../../../core/restate/values.ts';
import type { NodeHands, NodePlace, RestateCluster } from '../../../engines/restate/Cluster.ts';
import { extendHalfSealed } from '../../../engines/restate/extend.ts';
import { decodeEpoch } from '../../../engines/restate/format/decode.ts';
import { normalAddress } from '../../../engines/restate/nodes.ts';
import type { RestateParts } from '../../../engines/restate/observe.ts';
import type { RegisterStore } from '../../../log/RegisterStore.ts';
import type { Clock } from '../../../system/ports.ts';
import { insist } from '../../restate.ts';
import type { RegistersApplyInput } from './again.ts';
import { chainsVersion } from './plan.ts';
import type { PlannedRegister, RegistersPlan, RestateLogPlan, RestateLogResult } from './schema.ts';

/** A booting node that finds one address of its list dead stops, and a live one fails every other change. */
export async function mustAnswerEverywhere(store: RegisterStore): Promise<void> {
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
  const isKnown = ({ partitionId, currentVersion }: PartitionLook) => {
    const key = `${EPOCH_PREFIX}${partitionId}`;
    return currentVersion >= (decodedEpoch(key, epochs.get(key))?.currentVersion ?? 0);
  };
  const deadline = clock.now() + REREAD_MS;
  while ((await cluster.partitions())?.every(isKnown) !== true && clock.now() < deadline) {
    await rereadEpochs(cluster);
    await clock.sleep(TRY_AGAIN_MS);
  }
}

/** A failure only costs time, because the controller also reads the epochs by itself. */
export async function rereadEpochs(cluster: RestateCluster): Promise<void> {
  try {
    await cluster.rereadEpochs();
  } catch (error) {
    if (!isPortError(error)) throw error;
  }
}

function isEmpty({ registers }: RegistersPlan): boolean {
  return registers.every(({ before }) => before === null);
}

/** A store that was provisioned a moment ago has no leader yet, and nodes still forward to where the old one was. */
const FILL_MS = 60_000;
const TRY_AGAIN_MS = 250;

/**
 * Into an empty store as a whole; else register by register, each over exactly what the plan was made from. Tried again
 * while the store cannot be reached or does not say what became of a write: each write finds its own work.
 */
export async function fillStore(store: RegisterStore, { plan, values, clock }: Filling): Promise<void> {
  const fill = () => (isEmpty(plan) ? store.fill(values) : replaceAll(store, plan, values));
  try {
    await insist(clock, { forMs: FILL_MS, everyMs: TRY_AGAIN_MS }, fill, mayPassWhileFilling);
  } catch (cause) {
    if (!isPortError(cause, 'conflict')) throw cause;
    const message = `The store was written to meanwhile: ${cause.message}.`;
    throw new DrError('E_REGISTER_TAKEN', { message, cause });
  }
}

export function mayPassWhileFilling(error: unknown): boolean {
  return isPortError(error, 'unavailable', 'outcomeUnknown');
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

/** Where a node is that must be stopped and started. */
export function placeOf(places: readonly NodePlace[], name: string): NodePlace {
  const place = places.find((one) => one.name === name);
  if (place !== undefined) return place;
  throw new DrError('E_CONFIG', {
    message: `Node ${name} must be stopped and started, and the configuration does not say where it is. It was left alone.`,
    hint: 'Add it to `nodes`, with its name, address and dataDir, and plan again.',
  });
}

export async function restartNode(hands: NodeHands, name: string): Promise<void> {
  const place = placeOf(hands.places, name);
  await hands.stop(place, 'in order');
  await hands.start(place);
}

/** Nodes poll for metadata every ten seconds, and open their stores before they answer. */
const JOIN_MS = 120_000;
const LOOK_AGAIN_MS = 100;

/** Until each of these, and at least one node, waits for a store to be provisioned. One that waits is enough to go on. */
export async function awaitWaiting(input: RegistersApplyInput, started: readonly NodePlace[]): Promise<void> {
  let waiting: readonly string[] = [];
  const areAllWaiting = (nodes: readonly NodeEvidence[]) => {
    waiting = nodes.flatMap(({ address, answer }) =>
      answer.kind === 'answered' && answer.ident.metadataServer === 'AWAITING_PROVISIONING' ? [address] : [],
    );
    return waiting.length > 0 && started.every(({ address }) => waiting.includes(normalAddress(address)));
  };
  if ((await until(input, areAllWaiting)) || waiting.length > 0) return;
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
  const expected = plan.nodes.filter(({ state }) => state !== 'silent');
  const missingOf = (nodes: readonly NodeEvidence[]): string[] =>
    expected
      .filter(({ address }) => {
        const answer = nodes.find((node) => node.address === address)?.answer;
        if (answer?.kind !== 'answered' || answer.ident.node === undefined) return true;
        const { versions } = answer.ident;
        const isBehind = ({ key, version }: PlannedRegister) =>
          (versions.get(key) ?? version) < (key === CHAINS ? wanted : version);
        return plan.registers.some(isBehind);
      })
      .map(({ name }) => name);
  let missing: string[] = [];
  await until(input, (nodes) => {
    missing = missingOf(nodes);
    return missing.length === 0;
  });
  return missing;
}

/** Until the nodes, as they answer now, are as wanted. Answers whether they came to be. */
export async function until(
  { parts, clock }: Pick<RegistersApplyInput, 'parts' | 'clock'>,
  isDone: (nodes: readonly NodeEvidence[]) => boolean,
): Promise<boolean> {
  const deadline = clock.now() + JOIN_MS;
  for (;;) {
    if (isDone(await parts.cluster.look())) return true;
    if (clock.now() > deadline) return false;
    await clock.sleep(LOOK_AGAIN_MS);
  }
}

/** A log whose end was sealed is extended by its own leader; a node reads its log before it leads. */
export const TAIL_MS = 120_000;
/** And where no leader does, here: one that began it without a store may have given up. */
const LEADERS_TURN_MS = 15_000;

/**
 * Each log's tail as the cluster itself finds it now. `writable`: it is open, and the partition that lives on it answers a call. A
 * listed leader is not enough: one with an epoch of before is active, writes, and is passed over.
 */
export async function findTails(input: RegistersApplyInput, patienceMs: number): Promise<RestateLogResult[]> {
  const version = chainsVersion(input.plan);
  const results = await Promise.all(
    input.plan.logs.map(async ({ logId, verdict, segments }) => ({
      ...(await findTail(input, { logId }, patienceMs)),
      ...{ verdict, version, segments: segments.length },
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

/** Nodes tell each other of leaders ten times a second. The rest is for an election that is under way. */
const GOSSIP_MS = 10_000;

/** Until nodes have heard of the leader of each of these partitions. Answers of which they have not. */
async function awaitHeard(
  { parts: { cluster }, clock }: RegistersApplyInput,
  partitionIds: readonly number[],
): Promise<readonly number[]> {
  const deadline = clock.now() + GOSSIP_MS;
  let unheard = partitionIds;
  for (;;) {
    const [partitions = [], replicas = []] = await Promise.all([cluster.partitions(), cluster.replicas()]);
    unheard = unheard.filter((id) => !isLeaderKnown(id, { partitions, replicas }));
    if (unheard.length === 0 || clock.now() > deadline) return unheard;
    await clock.sleep(TRY_AGAIN_MS);
  }
}

/** One log's, waited for. */
export async function findTail(
  { parts, clock }: Pick<RegistersApplyInput, 'parts' | 'clock'>,
  { logId }: Pick<RestateLogPlan, 'logId'>,
  patienceMs = TAIL_MS,
): Promise<Pick<RestateLogResult, 'logId' | 'tail' | 'writable' | 'detail'>> {
  const deadline = clock.now() + patienceMs;
  let ourTurn = clock.now() + LEADERS_TURN_MS;
  const base = { logId };
  let refused = '';
  for (;;) {
    let detail: string | undefined;
    try {
      const { state, lsn } = await parts.cluster.findTail(Number(logId));
      const answer = state === 'open' ? await answerOf(parts, Number(logId)) : undefined;
      if (answer?.state === 'yes') return { ...base, tail: lsn, writable: true };
      detail =
        answer === undefined
          ? `sealed at ${lsn}${refused}`
          : `open at ${lsn}, but partition ${logId} ${answer.state === 'no' ? 'answers no call' : 'could not be called'}: ${answer.detail}`;
      // An admin API that nobody can reach: waiting would not change it.
      if (answer?.state === 'unknown' && clock.now() > ourTurn)
        return { ...base, tail: lsn, writable: false, detail };
      if (state === 'sealed' && clock.now() > ourTurn) {
        ourTurn = clock.now() + LEADERS_TURN_MS;
        refused = await extensionRefused(parts, Number(logId));
      }
    } catch (error) {
      if (!isPortError(error)) throw error;
      detail = error.message;
    }
    if (clock.now() > deadline) return { ...base, writable: false, detail };
    await clock.sleep(TRY_AGAIN_MS);
  }
}

/** Why a new segment could not be had; nothing when it could. */
async function extensionRefused({ cluster }: RestateParts, logId: number): Promise<string> {
  try {
    await extendHalfSealed(cluster, logId);
    return '';
  } catch (error) {
    if (!isPortError(error)) throw error;
    return `, and no new segment could be had (${error.message})`;
  }
}

/** A partition's log has its number. One that nobody leads yet is not called: calls would wait for a leader. */
async function answerOf({ cluster }: RestateParts, partitionId: number): Promise<PartitionAnswer> {
  const replicas = (await cluster.replicas()) ?? [];
  if (!replicas.some((one) => one.partitionId === partitionId && one.leads && one.replay === 'active'))
    return { state: 'no', detail: 'it has no active leader' };
  return await cluster.answers(partitionId);
}
