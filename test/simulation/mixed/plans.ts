import { planRebuild } from '../../../src/commands/rebuild-metastore/native/plan.ts';
import type { RebuildPlan } from '../../../src/commands/rebuild-metastore/native/schema.ts';
import type { Observation, ObservedServer } from '../../../src/core/evidence.ts';
import { type LogletId, recoveryId, type ServerId, storeId } from '../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../src/core/native/reconstruct/consent.ts';
import { findExcuse, findOmitted, type Truth } from '../oracle/provenLoss.ts';
import type { MixedCluster } from './cluster.ts';

/** The number of disasters for which a rebuild is planned at the end of each history. */
const DISASTERS = 12;

/**
 * Plans a rebuild for several disasters that could strike now. Planning changes nothing, so all of them start
 * from one observation of the whole cluster, in which some servers are then unreachable or have a new disk.
 */
export async function planForDisasters(cluster: MixedCluster): Promise<void> {
  const { world, rng } = cluster;
  await cluster.setDown([]);
  const whole = await cluster.observe();
  const truth = cluster.truth();
  for (let n = 0; n < DISASTERS; n += 1) {
    const aimed = rng.chance(0.75) ? findInformed(whole, truth, rng.pick(truth.loglets).logletId) : [];
    const struck = new Set([...aimed, ...cluster.all().filter(() => rng.chance(0.12))]);
    const newDisks = rng.pick([0, 0, 0.3, 1]);
    const servers = whole.servers.map((server) => {
      if (!struck.has(server.serverId)) return server;
      return rng.chance(newDisks) ? withNewDisk(server) : unreachable(server);
    });
    const observation = rng.chance(0.2) ? withoutRepository({ ...whole, servers }) : { ...whole, servers };
    const plan = planRebuild({
      observation,
      clusterName: 'simulated',
      consent: NO_CONSENT,
      recoveryId: recoveryId('planned'),
    });
    world.observations.push({ from: world.scheduler.elapsed, observation, plan });
    checkPlan(cluster, truth, { observation, plan });
  }
}

/**
 * Invariants 1 and 7: a proven plan omits an acknowledged entry only if the history broke a printed
 * assumption.
 */
export function checkPlan(
  { world, log: logId }: MixedCluster,
  truth: Truth,
  { observation, plan }: { readonly observation: Observation; readonly plan: RebuildPlan },
): void {
  const log = plan.logs.find((one) => one.logId === logId);
  if (log?.verdict !== 'proven') return;
  const printed = { plan: log, assumptions: plan.assumptions, observation };
  const entry = findOmitted(truth.entries, log).find((one) => findExcuse(truth, one, printed) === undefined);
  if (entry === undefined) return;
  const servers = plan.servers.map(({ id, state }) => `${id} ${state}`).join(', ');
  const chain = log.segments.map(({ logletId }) => logletId.slice(-4)).join(' ');
  world.oracle.violate(
    '1 nothing acknowledged is missing (wrong proven)',
    `the chain ${chain} is proven (${log.endProof}; ${servers}), ` +
      `but lacks position ${entry.position} of ${entry.logletId.slice(-4)}`,
  );
}

/** Returns the servers that know of a loglet or of any of its descendants. */
export function findInformed({ servers }: Observation, { loglets }: Truth, root: LogletId): ServerId[] {
  const side = new Set([root]);
  for (const { logletId, predecessor } of loglets)
    if (predecessor && side.has(predecessor)) side.add(logletId);
  const isInformed = ({ answer }: ObservedServer) =>
    answer.kind === 'answered' &&
    answer.loglets.some(
      ({ descriptor, close }) =>
        side.has(descriptor.logletId) || (close && side.has(close.successor.logletId)),
    );
  return servers.filter(isInformed).map(({ serverId }) => serverId);
}

function unreachable(server: ObservedServer): ObservedServer {
  return { ...server, answer: { kind: 'silent', detail: 'it is down' } };
}

function withNewDisk(server: ObservedServer): ObservedServer {
  if (server.answer.kind === 'silent') return server;
  const { generation: _, ...status } = server.answer.status;
  const formatted = { ...status, storeId: storeId(`new-${server.serverId}`), retired: false };
  return { ...server, answer: { kind: 'unadmitted', status: formatted } };
}

function withoutRepository({ repository: _, ...observation }: Observation): Observation {
  return { ...observation, chains: observation.chains.filter(({ source }) => source !== 'snapshot') };
}
