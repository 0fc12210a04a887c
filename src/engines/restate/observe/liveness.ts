import { largest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { listAnswered, listJoined, type NodeEvidence } from '../../../core/restate/evidence.ts';
import { canWrite, membersOf } from '../../../core/restate/logs/loglets.ts';
import type { SignOfLife } from '../../../core/restate/nodes/signsOfLife.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { type Chains, type ClusterNode, type Loglet, lastReplicated } from '../../../core/restate/values.ts';
import type { Clock } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import { decodeSet } from '../format/decode.ts';
import { mergeNewest } from '../registers/cached.ts';

export interface LivenessProbe extends Pick<RestateCluster, 'copies' | 'settings'> {
  /** The ids that the failure detector of one node reports alive; `undefined` if that node cannot say. */
  aliveAccordingTo(address: string): Promise<readonly number[] | undefined>;
  readonly clock: Clock;
}

/** A reachable node that has joined the cluster. */
type Witness = Pick<ClusterNode, 'id' | 'address'>;

/**
 * Restate's failure detector notices a crash within two seconds by default. The extra time allows for a busy
 * witness.
 */
const GOSSIP = { forMs: 8_000, everyMs: 250 };
const TAIL_INTERVAL_MS = 1_000;

/**
 * Asks the reachable nodes for signs of life from the unreachable ones. A node without a sign may still be
 * running.
 */
export async function findSignsOfLife(
  deps: LivenessProbe,
  observed: readonly NodeEvidence[],
): Promise<SignOfLife[]> {
  const caches = listAnswered(observed).map((node) => node.caches);
  const { nodes: configuration, chains } = decodeSet('cache', 'the nodes', mergeNewest(caches)).set;
  const nodes = configuration?.nodes ?? [];
  const witnesses = listJoined(observed);
  const answerOf = (node: ClusterNode) =>
    observed.find(({ address }) => sameAddress(address, node.address))?.answer;
  const unreachable = nodes.filter(
    (node) => witnesses.every(({ id }) => id !== node.id) && answerOf(node)?.kind !== 'answered',
  );
  if (unreachable.length === 0) return [];
  const ids = unreachable.map(({ id }) => id);
  const reported =
    (await askWitnesses(deps, witnesses, ids)) ?? (await watchTails(deps, witnesses, nodes, chains));
  return unreachable.flatMap((node) => {
    const answer = answerOf(node);
    const refusal = answer?.kind === 'silent' ? answer.accessFailure : undefined;
    const sign = reported.find(({ nodeId }) => nodeId === node.id)?.sign ?? refusal;
    return sign === undefined ? [] : { nodeId: node.id, sign };
  });
}

/** Returns `undefined` if no witness serves queries, which requires the admin role. */
async function askWitnesses(
  deps: LivenessProbe,
  witnesses: readonly Witness[],
  ids: readonly number[],
): Promise<SignOfLife[] | undefined> {
  const readGossip = async (): Promise<number[] | undefined> => {
    const views = await Promise.all(witnesses.map(({ address }) => deps.aliveAccordingTo(address)));
    if (views.every((view) => view === undefined)) return undefined;
    return ids.filter((id) => views.some((view) => view?.includes(id)));
  };
  // Every node answers for its own settings, so a row proves that the node ran a moment ago.
  const [first, settings] = await Promise.all([readGossip(), deps.settings()]);
  const relayed = ids.filter((id) => settings.some(({ nodeId }) => nodeId === id));
  if (first === undefined && relayed.length === 0) return undefined;
  // The failure detector lags behind a crash, so its report counts only if it persists.
  let lasting = (first ?? []).filter((id) => !relayed.includes(id));
  await pollUntil(deps.clock, GOSSIP, async () => {
    const alive = lasting.length === 0 ? [] : await readGossip();
    lasting = lasting.filter((id) => alive?.includes(id) ?? true);
    return lasting.length === 0;
  });
  return [
    ...relayed.map((nodeId) => ({ nodeId, sign: 'relayed' as const })),
    ...lasting.map((nodeId) => ({ nodeId, sign: 'gossip' as const })),
  ];
}

/**
 * A tail can advance once after a crash, when a late message arrives. So it must advance in two intervals in
 * a row.
 */
async function watchTails(
  deps: LivenessProbe,
  witnesses: readonly Witness[],
  nodes: readonly ClusterNode[],
  chains: Chains | undefined,
): Promise<SignOfLife[]> {
  const isReachable = (id: number): boolean => witnesses.some((witness) => witness.id === id);
  let growing = [...(chains?.logs.values() ?? [])]
    .flatMap((segments) => lastReplicated(segments) ?? [])
    .filter(({ nodeset }) => nodeset.some(isReachable))
    .filter(
      ({ nodeset, replication }) => !canWrite(replication, membersOf(nodeset.filter(isReachable), nodes)),
    );
  let before = await readTails(deps, witnesses, growing);
  for (let interval = 0; interval < 2 && growing.length > 0; interval += 1) {
    await deps.clock.sleep(TAIL_INTERVAL_MS);
    const [earlier, now] = [before, await readTails(deps, witnesses, growing)];
    growing = growing.filter(({ logletId }) => {
      const tail = earlier.get(logletId);
      return tail !== undefined && (now.get(logletId) ?? 0n) > tail;
    });
    before = now;
  }
  const ids = new Set(growing.flatMap(({ nodeset }) => nodeset.filter((id) => !isReachable(id))));
  return [...ids].map((nodeId) => ({ nodeId, sign: 'tail' }));
}

/** Returns, for each loglet, the highest acknowledged tail that any witness knows. */
async function readTails(
  deps: LivenessProbe,
  witnesses: readonly Witness[],
  loglets: readonly Loglet[],
): Promise<Map<bigint, bigint>> {
  const tails = new Map<bigint, bigint>();
  const ids = loglets.map(({ logletId }) => logletId);
  const answers = witnesses.map(({ address }) => ignorePortError(() => deps.copies(address, ids)));
  for (const copies of await Promise.all(answers))
    for (const { logletId, knownGlobalTail } of copies ?? [])
      tails.set(logletId, largest(tails.get(logletId) ?? 0n, knownGlobalTail));
  return tails;
}
