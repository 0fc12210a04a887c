import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { listJoined } from '../../../core/restate/evidence.ts';
import { describeObstacles, findObstacles, takesSegments } from '../../../core/restate/placement.ts';
import {
  CHAINS,
  type ClusterNode,
  type ExtendRequest,
  type Loglet,
  lastReplicated,
  NODES,
  sameReplication,
} from '../../../core/restate/values.ts';
import type { Clock } from '../../../system/ports.ts';
import type { RestateCluster } from '../cluster.ts';
import { decodeChains, decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { outdatedStore } from './cached.ts';

/**
 * Checks that the store will accept a write to the chains. Restate seals first and writes the chain second,
 * so a log stays down after the seal until a store accepts that write. A store that was emptied or restored
 * from an old copy accepts other writes, but not this one. Throws `PortError`.
 */
export async function assertTakesChains(cluster: RestateCluster): Promise<void> {
  const nodes = await cluster.observe();
  await cluster.registers.proveWritable();
  const message = outdatedStore(await cluster.registers.versions(), nodes);
  if (message !== undefined)
    throw new PortError('unavailable', { subject: 'restate metadata store', message });
}

/**
 * Adds a segment with the same parameters as the last one, on those of its nodes that accept records. A
 * failed seal takes a log down, so the store is proven writable first. Throws `PortError`.
 */
export async function extendLike(
  cluster: RestateCluster,
  { logId, last, nodes }: { logId: number; last: Loglet; nodes: readonly ClusterNode[] },
): Promise<void> {
  const taking = new Set(nodes.filter(takesSegments).map(({ id }) => id));
  const nodeset = last.nodeset.filter((id) => taking.has(id));
  const sequencer = nodeset.includes(last.sequencer.id)
    ? last.sequencer.id
    : (nodeset[0] ?? last.sequencer.id);
  await assertTakesChains(cluster);
  await cluster.sealAndExtend({ logId, replication: last.replication, nodeset, sequencer });
}

/**
 * Completes a reconfiguration that began while the store was unavailable. The log is sealed, but its chain
 * either does not record the seal or records it as non-permanent, as Restate does when it moves a log. A
 * permanent seal is left alone. Throws `PortError`.
 */
export async function extendHalfSealed(cluster: RestateCluster, logId: number): Promise<void> {
  const [chains, nodes, observed] = await Promise.all([
    cluster.registers.get(CHAINS),
    cluster.registers.get(NODES),
    cluster.observe(),
  ]);
  const segments = decodedOrUndefined(chains, decodeChains);
  const known = decodedOrUndefined(nodes, decodeNodes);
  if (segments === undefined || known === undefined) return;
  const chain = segments.logs.get(logId) ?? [];
  const end = chain.at(-1);
  const last = lastReplicated(chain);
  if (last === undefined || end?.kind === 'other' || (end?.kind === 'sealed' && end.permanent)) return;
  const answering = new Set(listJoined(observed).map(({ id }) => id));
  const reachable = known.nodes.filter(({ id }) => answering.has(id));
  const error = await attempt(() => extendLike(cluster, { logId, last, nodes: reachable }));
  if (!isPortError(error)) return;
  // Restate's own error does not name the setting.
  const obstacles = findObstacles({ nodes: known.nodes, running: answering, chains: segments });
  if (obstacles.length === 0) throw error;
  throw new PortError('unavailable', { subject: `log ${logId}`, message: describeObstacles(obstacles) });
}

const TRIES = 5;
const RETRY_MS = 1_000;
/**
 * Restate gives these answers before it writes the chain. The request has then ended, and has at most sealed
 * the loglet, so it is safe to repeat. After a timeout, the first request could still add its segment.
 */
const TAIL_NOT_FOUND = /Insufficient nodes responded to GetLogletInfo|not determine a safe tail offset/;

/**
 * Adds the requested segment after the segment with this index. Restate also extends a sealed log by itself,
 * and may win the race. Its segment is accepted if it has the requested nodeset and replication; otherwise
 * the log is sealed and extended again. The request is also repeated if too few nodes reported their tails.
 * Throws `PortError`.
 */
export async function extendBehind(
  { cluster, clock }: { readonly cluster: RestateCluster; readonly clock: Clock },
  index: number,
  request: ExtendRequest,
): Promise<void> {
  let last = index;
  for (let tries = 1; ; tries += 1) {
    const error = await attempt(() => cluster.sealAndExtend(request));
    if (!isPortError(error)) return;
    const mayRetry = tries < TRIES && TAIL_NOT_FOUND.test(error.message);
    if (mayRetry) await clock.sleep(RETRY_MS);
    const now = await readLastLoglet(cluster, request.logId);
    if (mayRetry && now?.index === last) continue;
    if (now === undefined || now.index <= last) throw error;
    if (isAsAsked(now, request)) return;
    if (tries === TRIES) throw error;
    last = now.index;
  }
}

/** Also returns `undefined` if the store cannot be read. */
async function readLastLoglet({ registers }: RestateCluster, logId: number): Promise<Loglet | undefined> {
  const chains = decodedOrUndefined(await ignorePortError(() => registers.get(CHAINS)), decodeChains);
  return lastReplicated(chains?.logs.get(logId) ?? []);
}

function isAsAsked({ nodeset, replication }: Loglet, request: ExtendRequest): boolean {
  const sorted = (ids: readonly number[]) => [...ids].sort((a, b) => a - b).join();
  return sorted(nodeset) === sorted(request.nodeset) && sameReplication(replication, request.replication);
}
