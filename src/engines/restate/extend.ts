import { attempt, ignorePortError, isPortError, PortError } from '../../core/errors.ts';
import { CHAINS, type ClusterNode, type Loglet, lastReplicated, NODES } from '../../core/restate/values.ts';
import type { ExtendRequest, RestateCluster } from './Cluster.ts';
import { decodeChains, decodedOrUndefined, decodeNodes } from './format/decode.ts';
import { formatReplication } from './format/flexbuffers.ts';
import { outdatedStore } from './observeLogs.ts';

/**
 * Restate seals first and writes the chain second: a log that was sealed without a store that takes this write is down until there is one.
 * A store that was emptied, or put back from an old copy, takes others and not this. Throws `PortError`.
 */
export async function assertTakesChains(cluster: RestateCluster): Promise<void> {
  const nodes = await cluster.observe();
  await cluster.registers.proveWritable();
  const message = outdatedStore(await cluster.registers.versions(), nodes);
  if (message !== undefined)
    throw new PortError('unavailable', { subject: 'restate metadata store', message });
}

/**
 * A new segment like the last one, on those of its nodes that take records. A failed seal takes a log down, so the store is
 * proven writable first. Throws `PortError`.
 */
export async function extendLike(
  cluster: RestateCluster,
  { logId, last, nodes }: { logId: number; last: Loglet; nodes: readonly ClusterNode[] },
): Promise<void> {
  const taking = new Set(nodes.filter((node) => node.storageState === 'read-write').map(({ id }) => id));
  const nodeset = last.nodeset.filter((id) => taking.has(id));
  const sequencer = nodeset.includes(last.sequencer.id)
    ? last.sequencer.id
    : (nodeset[0] ?? last.sequencer.id);
  await assertTakesChains(cluster);
  await cluster.sealAndExtend({ logId, replication: last.replication, nodeset, sequencer });
}

/**
 * Completes a reconfiguration that was begun while the store was gone: a log that is sealed, and whose chain does not say
 * so, or says it and not for good, as with Restate's own moves of a log. A permanent seal stays. Throws `PortError`.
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
  const answering = new Set(
    observed.flatMap(({ answer }) => (answer.kind === 'answered' ? [answer.ident.node?.id] : [])),
  );
  await extendLike(cluster, { logId, last, nodes: known.nodes.filter(({ id }) => answering.has(id)) });
}

const TRIES = 5;

/**
 * A new segment behind the one with this index, as it is asked for. Restate extends a sealed log by itself, too, and may be quicker by a
 * moment: then its segment does, if it has the same nodes and copies, and else it is ended again. Throws `PortError`.
 */
export async function extendBehind(
  cluster: RestateCluster,
  index: number,
  request: ExtendRequest,
): Promise<void> {
  let last = index;
  for (let tries = 1; ; tries += 1) {
    const error = await attempt(() => cluster.sealAndExtend(request));
    if (!isPortError(error)) return;
    const now = await readLastLoglet(cluster, request.logId);
    if (now === undefined || now.index <= last) throw error;
    if (isAsAsked(now, request)) return;
    if (tries === TRIES) throw error;
    last = now.index;
  }
}

/** `undefined` also where the store does not tell. */
async function readLastLoglet({ registers }: RestateCluster, logId: number): Promise<Loglet | undefined> {
  const chains = decodedOrUndefined(await ignorePortError(() => registers.get(CHAINS)), decodeChains);
  return lastReplicated(chains?.logs.get(logId) ?? []);
}

function isAsAsked({ nodeset, replication }: Loglet, request: ExtendRequest): boolean {
  const sorted = (ids: readonly number[]) => [...ids].sort((a, b) => a - b).join();
  return (
    sorted(nodeset) === sorted(request.nodeset) &&
    formatReplication(replication) === formatReplication(request.replication)
  );
}
