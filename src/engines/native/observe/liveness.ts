import { attempt, DrError, messageOf, refusal } from '../../../core/errors.ts';
import type { Observation, Sighting } from '../../../core/evidence.ts';
import type { ServerId, StoreId } from '../../../core/ids.ts';
import type { Segment } from '../../../core/native/chain.ts';
import { EnsembleSplit } from '../../../core/native/ensemble.ts';
import { listed } from '../../../core/text.ts';
import { askEach, askStatus, valuesIn } from '../../../log/askAll.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import type { Cluster } from '../cluster.ts';
import { hasFormerId } from './formerStores.ts';
import { findFailingRequest } from './requestProbe.ts';

type Servers = Pick<Cluster, 'logServers' | 'clusterId'>;

/** A plan has already waited for the servers that are down, so its checks give a server only this long to answer. */
export const PLAN_PATIENCE_MS = 1_000;

/**
 * Runs one of an apply's checks for a plan, without the servers that are slow to answer. A refusal is confirmed with
 * all servers, because a slow one would otherwise look as if only the others could reach it.
 */
export async function checkPromptly(
  cluster: Cluster,
  check: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const prompt = new Set<ServerId>();
  const asked = [...cluster.logServers].map(async ([id, server]) => {
    await attempt(() => server.status());
    prompt.add(id);
  });
  await waitAtMost(cluster.clock, PLAN_PATIENCE_MS, Promise.all(asked));
  const logServers = new Map([...cluster.logServers].filter(([id]) => prompt.has(id)));
  try {
    await check({ ...cluster, logServers });
  } catch (error) {
    if (logServers.size === cluster.logServers.size) throw error;
    await check(cluster);
  }
}

/** Adds to each unreachable server which of the other servers can reach it. */
export async function withSightings(cluster: Cluster, observation: Observation): Promise<Observation> {
  const { servers } = observation;
  const sightings = await findSightings(cluster, {
    unreachable: servers.flatMap(({ serverId, answer }) => (answer.kind === 'silent' ? serverId : [])),
    witnesses: servers.flatMap(({ serverId, answer }) => (answer.kind === 'answered' ? serverId : [])),
  });
  if (sightings.size === 0) return observation;
  return {
    ...observation,
    servers: servers.map((server) => {
      const sighting = sightings.get(server.serverId);
      return sighting && server.answer.kind === 'silent'
        ? { ...server, answer: { ...server.answer, sighting } }
        : server;
    }),
  };
}

/** Asks the `witnesses` which of the `unreachable` servers they can reach. */
async function findSightings(
  { logServers, clusterId }: Servers,
  { unreachable, witnesses }: Record<'unreachable' | 'witnesses', readonly ServerId[]>,
): Promise<Map<ServerId, Sighting>> {
  const sightings = new Map<ServerId, Sighting>();
  if (unreachable.length === 0) return sightings;
  const replies = await askEach(logServers, witnesses, (server) => server.reachPeers(unreachable));
  for (const reply of replies) {
    for (const peer of reply.kind === 'yes' ? reply.value : []) {
      if (peer.clusterId !== clusterId) continue;
      const seenBy = [...(sightings.get(peer.serverId)?.seenBy ?? []), reply.serverId];
      sightings.set(peer.serverId, { storeId: peer.storeId, seenBy });
    }
  }
  return sightings;
}

/**
 * Throws `E_SERVER_ALIVE` if a store that is about to be given up is demonstrably running: another server
 * reaches it, its address answers but fails a request that a recovery needs, or it is a split ensemble. A server
 * that runs on a new disk is no obstacle, because the old store is gone.
 */
export async function assertNotAlive(
  cluster: Servers,
  stores: readonly { readonly serverId: ServerId; readonly storeId: StoreId }[],
): Promise<void> {
  if (stores.length === 0) return;
  const replies = await askStatus(cluster.logServers);
  const witnesses = replies.flatMap((reply) =>
    reply.kind === 'yes' && reply.value.serverId === reply.serverId ? reply.serverId : [],
  );
  const unreachable = [...new Set(stores.map(({ serverId }) => serverId))].filter(
    (id) => !witnesses.includes(id),
  );
  const sightings = await findSightings(cluster, { unreachable, witnesses });
  const unseen = unreachable.flatMap((serverId) => {
    const reply = replies.find((one) => one.serverId === serverId);
    if (reply?.kind === 'nothing' && classifyAccessFailure(reply.error) !== undefined)
      return proveByFailure(serverId, reply.error);
    if (reply?.kind === 'nothing' && reply.error instanceof EnsembleSplit)
      return { serverId, proof: `${serverId} is running, but ${reply.error.detail}.` };
    const sighting = sightings.get(serverId);
    if (sighting === undefined || !stores.some(({ storeId }) => storeId === sighting.storeId)) return [];
    return {
      serverId,
      proof: `${serverId} is running with its data: ${listed(sighting.seenBy)} can reach it.`,
    };
  });
  const answering = valuesIn(replies).flatMap(({ serverId, storeId }) =>
    witnesses.includes(serverId) && stores.some((store) => store.storeId === storeId) ? serverId : [],
  );
  refuseIfAlive(unseen);
  await assertNoneDenies(cluster, answering);
}

/** Throws `E_SERVER_ALIVE` if one of these servers denies a request, or answers it unexpectedly. */
export async function assertNoneDenies({ logServers }: Servers, servers: readonly ServerId[]): Promise<void> {
  const replies = await askEach(logServers, servers, findFailingRequest);
  refuseIfAlive(
    replies.flatMap((reply) =>
      reply.kind === 'yes' && classifyAccessFailure(reply.value) !== undefined
        ? proveByFailure(reply.serverId, reply.value)
        : [],
    ),
  );
}

function refuseIfAlive(alive: readonly { readonly serverId: ServerId; readonly proof: string }[]): void {
  if (alive.length === 0) return;
  throw new DrError('E_SERVER_ALIVE', {
    message:
      `${alive.map(({ proof }) => proof).join(' ')} A running server cannot be declared lost. ` +
      'No loss was recorded.',
    context: { servers: alive.map(({ serverId }) => serverId) },
  });
}

function proveByFailure(serverId: ServerId, error: unknown): { serverId: ServerId; proof: string } {
  return { serverId, proof: `${serverId} is running, but access to it failed (${messageOf(error)}).` };
}

/**
 * A resumed run takes the decision to give up entries from its journal. Servers that have returned since
 * then may hold those entries, so this throws if any server other than the `responders` has a copy.
 */
export async function assertStillSilent(
  { logServers }: Servers,
  segment: Segment,
  responders: readonly ServerId[],
): Promise<void> {
  const { copies } = await storesOf(segment, logServers).states();
  const returned = copies.map(({ serverId }) => serverId).filter((id) => !responders.includes(id));
  if (returned.length === 0) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `${listed(returned)} can be reached again, so fewer entries of loglet ${segment.logletId} ` +
      'may have to be given up. No loss was recorded.',
  });
}

/**
 * Throws `E_WRONG_CLUSTER` if a configured address belongs to another cluster. The operator has to settle
 * that before anything is changed.
 */
export async function assertOneCluster(cluster: Servers & Pick<Cluster, 'archive'>): Promise<void> {
  const { logServers, clusterId } = cluster;
  const foreign = [];
  for (const reply of await askStatus(logServers)) {
    if (reply.kind !== 'yes' || reply.value.clusterId === clusterId) continue;
    if (!(await hasFormerId(cluster, reply.value)))
      foreign.push({ serverId: reply.serverId, found: reply.value.clusterId });
  }
  const [first] = foreign;
  if (first === undefined) return;
  const addresses = foreign.map(
    ({ serverId, found }) => `The address of ${serverId} belongs to cluster ${found}.`,
  );
  throw refusal('E_WRONG_CLUSTER', {
    message: `${addresses.join(' ')} The configuration is for cluster ${clusterId}.`,
    hint:
      'Correct these addresses in the configuration, remove them from it, ' +
      'or stop the servers that answer there.',
    context: { found: first.found, configured: clusterId },
  });
}
