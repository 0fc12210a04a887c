import { planRebuild } from '../../../src/commands/rebuild-metastore/native/plan.ts';
import type { RebuildPlan } from '../../../src/commands/rebuild-metastore/native/schema.ts';
import { recoveryId, type ServerId, type StoreId, serverId } from '../../../src/core/ids.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import { NO_CONSENT } from '../../../src/core/native/reconstruct/consent.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { MemoryLogServer } from '../../support/memory/logServer.ts';
import { start, wipe } from '../faults.ts';
import type { MixedCluster } from '../mixed/cluster.ts';
import { checkPlan, findInformed } from '../mixed/plans.ts';
import { isNamed, isWarnedOf, MISSING_LOG } from '../oracle/missingLog.ts';
import type { Rng } from '../sim/rng.ts';
import { CLUSTER_ID, type World } from '../sim/world.ts';
import { expected } from '../workload.ts';
import { drawLocation } from './operator.ts';

export interface EditedLog {
  readonly cluster: MixedCluster;
  /** The stores that were in service throughout a creation that succeeded. Each of them must know the log. */
  readonly witnesses: ReadonlySet<StoreId>;
}

const DISASTERS = 8;

/**
 * Plans a rebuild for several disasters that could strike now. After each, the operator edits the
 * configuration: the lost servers are relocated, renamed or removed.
 */
export async function planForDisasters(world: World, logs: readonly EditedLog[], rng: Rng): Promise<void> {
  world.addMetaStore('empty');
  await rng.pick(logs).cluster.setDown([]);
  const whole = await observe(world.cluster(world.process('observer'), 'empty'));
  const truths = new Map(logs.map(({ cluster }) => [cluster, cluster.truth()]));
  for (let n = 0; n < DISASTERS; n += 1) {
    const aimedAt = rng.pick([...truths.values()]);
    const aimed = rng.chance(0.85) ? findInformed(whole, aimedAt, rng.pick(aimedAt.loglets).logletId) : [];
    const struck = new Set([...aimed, ...[...world.configured.keys()].filter(() => rng.chance(0.08))]);
    const useRepository = rng.chance(0.6);
    const observation = await observe(afterDisaster(world, struck, rng), { useRepository });
    const consent = NO_CONSENT;
    const plan = planRebuild({ observation, clusterName: 'simulated', consent, recoveryId: recoveryId('r') });
    world.observations.push({ from: world.scheduler.elapsed, observation, plan });
    for (const [cluster, truth] of truths) checkPlan(cluster, truth, { observation, plan });
    for (const log of logs) checkMentioned(log, plan);
  }
}

/** Returns the cluster as the operator's new configuration describes it. The real servers are unchanged. */
function afterDisaster(world: World, struck: ReadonlySet<ServerId>, rng: Rng): Cluster {
  const cluster = world.cluster(world.process('observer'), 'empty');
  const logServers = new Map(cluster.logServers);
  const locations = new Map(cluster.locations);
  const edit = rng.pick(['kept', 'relocated', 'relocated', 'renamed', 'removed'] as const);
  const zone = drawLocation(world, rng);
  const { clock, random } = cluster;
  for (const lost of struck) {
    const location = edit === 'relocated' ? zone : locations.get(lost);
    logServers.delete(lost);
    locations.delete(lost);
    if (location === undefined || (edit === 'removed' && rng.chance(0.7))) continue;
    const id = edit === 'renamed' ? serverId(`${lost}b`) : lost;
    const fate = rng.pick(['unreachable', 'new disk', 'admitted disk'] as const);
    const server = new MemoryLogServer({
      serverId: id,
      clusterId: CLUSTER_ID,
      location,
      ...(fate === 'admitted disk' && { generation: FIRST_GENERATION }),
      clock,
      random,
      connect: () => undefined,
    });
    if (fate === 'unreachable') server.kill();
    logServers.set(id, server);
    locations.set(id, location);
  }
  world.story.tell(() => `== lost: ${[...struck].join(', ')}; ${edit}: ${JSON.stringify([...locations])}`);
  return { ...cluster, logServers, locations };
}

/** Invariant 10. A log must even be listed by name if a store that saw its creation answers. */
function checkMentioned({ cluster, witnesses }: EditedLog, plan: RebuildPlan): void {
  const { world, log: logId, entries } = cluster;
  const home = cluster.truth().loglets.find(({ logletId }) => logletId === entries.at(-1)?.logletId);
  if (home !== undefined && !isWarnedOf(plan, { logId, nodeset: home.nodeset }))
    world.oracle.violate(MISSING_LOG, `the plan does not mention ${logId}`);
  const witness = plan.servers.find(({ storeId }) => storeId !== undefined && witnesses.has(storeId));
  if (witness !== undefined && !isNamed(plan, logId))
    world.oracle.violate('a missing log is named', `${witness.id} answers, but the plan lacks ${logId}`);
}

/** The MetaStore and every copy of one log are lost, and an application tries to create that log. */
export async function loseWholeLog(world: World, logs: readonly EditedLog[], rng: Rng): Promise<void> {
  const { cluster, witnesses } = rng.pick(logs);
  for (const { serverId: id, disk } of world.serverList()) {
    if (![...disk.loglets.values()].some(({ logId }) => logId === cluster.log)) continue;
    wipe(world, id);
    start(world, id);
  }
  await world.repository.destroy();
  const survivors = [...world.configured.keys()].map((id) => world.server(id).disk.server.storeId);
  if (!survivors.some((store) => witnesses.has(store))) return;
  world.editedPolicy = { durability: { kind: 'all' }, nodesetSize: 1 };
  world.rules = [{ durability: { kind: 'all' }, minNodesetSize: 1, minZones: 0 }];
  const client = world.client(cluster.log, { metaStore: 'empty', process: world.process('creator') });
  if ((await expected(world, () => client.create({ clusterId: CLUSTER_ID }))) === undefined)
    world.oracle.violate('a missing log is not created again', `${cluster.log} exists a second time`);
}
