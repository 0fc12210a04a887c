import { ensembleRule } from '../../../src/core/durability.ts';
import type { ServerId } from '../../../src/core/ids.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import type { SuccessorRequest } from '../../../src/log/client/reconfigure/provision.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { reconfigure } from '../chores.ts';
import { admit } from '../faults.ts';
import type { RunRecord } from '../run.ts';
import type { World } from '../sim/world.ts';
import { MixedCluster } from './cluster.ts';
import { endWithDisaster } from './endings.ts';
import { findInformed, planForDisasters } from './plans.ts';
import { acceptLoss, rebuild, retireSome } from './recoveries.ts';

type Step = (cluster: MixedCluster) => Promise<void>;

/**
 * Runs a random sequence of steps on one log, one step at a time, and then plans rebuilds. Any step may
 * follow any other, so a history combines changes of kind, trims, new disks, rollbacks and earlier
 * recoveries.
 */
export async function liveThroughMixedHistory(world: World): Promise<RunRecord> {
  const [log] = world.logIds;
  if (log === undefined) throw new Error('the world has no log');
  const cluster = new MixedCluster(world, log);
  await cluster.append(cluster.rng.between(1, 3));
  for (let n = 0; n < world.scenario.mixedSteps; n += 1) {
    await cluster.rng.pick(STEPS)(cluster);
  }
  await planForDisasters(cluster);
  await endWithDisaster(cluster);
  return { world, recoveries: [], aftermath: undefined, content: new Map(), plane: undefined };
}

const members = (cluster: MixedCluster): ServerId[] =>
  lastSegment(cluster.chain()).nodeset.map(({ serverId }) => serverId);

/** Reconfigures the log to a random kind on random servers, and usually appends to it. */
async function move(cluster: MixedCluster): Promise<void> {
  const { world, rng } = cluster;
  const request = drawRequest(cluster);
  cluster.tell(`reconfigure ${JSON.stringify(request)}`);
  if (request.kind === 'zookeeper' && world.ensemble)
    world.rules = [...world.rules.slice(0, 1), ensembleRule(world.ensemble.serverId)];
  // The command checks the register against all evidence first, whereas a client that fails over does not.
  if (request.kind === 'zookeeper' || rng.chance(0.3))
    await cluster.asOperator((one) => reconfigure(one, request));
  else await cluster.asClient((client) => client.reconfigure(request), { mayDie: true });
  if (rng.chance(0.85)) await cluster.append(rng.between(1, 3));
}

function drawRequest(cluster: MixedCluster): SuccessorRequest {
  const { world, rng } = cluster;
  const { nodesetSize } = world.scenario;
  const usable = cluster.usable();
  if (world.ensemble && rng.chance(0.3)) return { kind: 'zookeeper' };
  if (usable.length >= 2 * nodesetSize && rng.chance(0.5))
    return {
      kind: 'striped',
      stripes: 2,
      separateNodesets: true,
      servers: rng.some(usable, 2 * nodesetSize),
    };
  const smallest = cluster.chain().nextRules[0]?.minNodesetSize ?? nodesetSize;
  const servers = rng.some(usable, rng.between(Math.min(smallest, nodesetSize), nodesetSize));
  return rng.chance(0.1) ? { kind: 'striped', stripes: 2, servers } : { kind: 'native', servers };
}

/**
 * Some members of the last loglet miss a reconfiguration. They may hold entries that were never acknowledged.
 */
async function failOver(cluster: MixedCluster): Promise<void> {
  const { rng } = cluster;
  const before = members(cluster);
  const lagging = rng.pick(before);
  if (rng.chance(0.5)) {
    await cluster.setDown([]);
    await cluster.asClient((client) => client.complete());
    await cluster.setDown([lagging]);
    await cluster.append(rng.between(3, 9));
  }
  const others = before.filter((id) => id !== lagging);
  await cluster.setDown(rng.some(others, rng.between(Math.min(1, others.length), others.length)));
  await move(cluster);
}

async function trim(cluster: MixedCluster): Promise<void> {
  const { rng } = cluster;
  await cluster.asClient(async (client) => {
    const { tail } = await client.checkTail();
    const { start } = lastSegment(cluster.chain());
    const to = rng.chance(0.6) && start < tail ? start + 1n : BigInt(rng.between(0, Number(tail)));
    cluster.tell(`trim to ${to}`);
    await client.trim(to);
  });
}

async function collectOrphans(cluster: MixedCluster): Promise<void> {
  if (cluster.rng.chance(0.7)) await cluster.setDown([]);
  cluster.tell('collect orphans');
  const { world } = cluster;
  const held = cluster.entries.filter(({ logletId, position }) => world.exists(logletId, position));
  await cluster.asClient((client) => client.collectOrphans());
  const deleted = held.find(
    ({ logletId, position }) => position >= cluster.chain().trimPoint && !world.exists(logletId, position),
  );
  if (deleted !== undefined)
    world.oracle.violate(
      'an orphan holds no acknowledged entry',
      `the collection deleted position ${deleted.position} of ${deleted.logletId}`,
    );
}

/**
 * The log continues for a while. Then the register, and perhaps the repository, is put back to its earlier
 * state.
 */
async function rollBack(cluster: MixedCluster): Promise<void> {
  const { world, rng, log } = cluster;
  const copied = cluster.chain();
  const restoreRepository = await world.repository.copy();
  const known = cluster.truth().loglets.length;
  cluster.tell(`version ${copied.version} is copied`);
  await failOver(cluster);
  for (let n = rng.between(0, 2); n > 0; n -= 1)
    await rng.pick([move, trim, changeRules, addServers])(cluster);
  const registers = new MemoryMetaStore();
  await registers.compareAndSet(log, undefined, copied);
  cluster.metaStore = world.addMetaStore(`restored ${world.metaStores.size}`, registers).name;
  world.oracle.install(cluster.metaStore, copied, lastSegment(copied).nodeset.length);
  world.operatorNames.add('restorer');
  cluster.tell(`version ${copied.version} is restored`);
  if (rng.chance(0.7)) {
    cluster.tell('the repository is restored too');
    await restoreRepository();
    cluster.isRepositoryRolledBack = true;
  }
  // The log can fork unnoticed only while the servers that know of the newer loglets are down or have new
  // disks.
  await cluster.setDown([]);
  const truth = cluster.truth();
  const newer = truth.loglets[known]?.logletId;
  const informed = newer === undefined ? [] : findInformed(await cluster.observe(), truth, newer);
  const struck = informed.filter(() => rng.chance(0.9));
  const newDisks = rng.pick([0, 0, 0.4, 1]);
  const replaced = struck.filter(() => rng.chance(newDisks));
  await cluster.replaceDisks(replaced);
  await cluster.setDown(struck.filter((id) => !replaced.includes(id)));
  if (!cluster.isRepositoryRolledBack) await overtakeSnapshots(cluster);
  await move(cluster);
  if (rng.chance(0.3)) await collectOrphans(cluster);
}

/**
 * Each trim raises the version of a restored register, until its snapshots no longer collide with the stored
 * ones.
 */
async function overtakeSnapshots(cluster: MixedCluster): Promise<void> {
  const { world } = cluster;
  const rng = world.rng('overtake');
  if (cluster.chain().snapshots.mode === 'off' || !rng.chance(0.6)) return;
  for (let n = rng.between(1, 3); n > 0; n -= 1) {
    const to = cluster.chain().trimPoint + 1n;
    cluster.tell(`trim to ${to}`);
    await cluster.asClient((client) => client.trim(to));
  }
}

/** Changes the smallest nodeset that the configuration allows. */
async function changeRules({ world, rng }: MixedCluster): Promise<void> {
  const minNodesetSize = rng.between(1, world.scenario.nodesetSize);
  world.rules = world.rules.map((rule, at) => (at === 0 ? { ...rule, minNodesetSize } : rule));
}

async function addServers(cluster: MixedCluster): Promise<void> {
  const { world, rng } = cluster;
  for (let n = rng.between(1, 2); n > 0 && world.servers.size < 9; n -= 1)
    await admit(world, world.addServer());
}

const replaceDisk: Step = (cluster) => cluster.replaceDisks([cluster.rng.pick(cluster.all())]);
const outage: Step = (cluster) => cluster.setDown(cluster.all().filter(() => cluster.rng.chance(0.25)));
const append: Step = (cluster) => cluster.append(cluster.rng.between(1, 4));

/** A step that is listed more often is drawn more often. */
const STEPS: readonly Step[] = [
  ...[move, move, failOver, failOver, failOver, trim, trim, trim, rollBack, rollBack],
  ...[append, outage, replaceDisk, addServers, changeRules, collectOrphans, retireSome],
  async (cluster) => {
    await acceptLoss(cluster);
    await move(cluster);
  },
  async (cluster) => {
    await rebuild(cluster);
    await append(cluster);
  },
];
