import type { LogId, ServerId, StoreId } from '../../../src/core/ids.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import { newLogIn } from '../../../src/engines/native/cluster.ts';
import { reconfigure } from '../chores.ts';
import { MixedCluster } from '../mixed/cluster.ts';
import { retireSome } from '../mixed/recoveries.ts';
import type { RunRecord } from '../run.ts';
import type { Rng } from '../sim/rng.ts';
import type { World } from '../sim/world.ts';
import { expected, pause } from '../workload.ts';
import { type EditedLog, loseWholeLog, planForDisasters } from './disasters.ts';
import { changePolicy, editConfiguration, relocate, replaceDisk } from './operator.ts';

type Step = (cluster: MixedCluster) => Promise<void>;

/**
 * Creates up to three logs and moves them between servers, and then plans rebuilds. An operator edits the
 * configuration between the steps, and also while a client creates or reconfigures a log.
 */
export async function liveThroughEdits(world: World): Promise<RunRecord> {
  const rng = world.rng('edits');
  const logs: EditedLog[] = [];
  const unused = [...world.logIds];
  const { relocations } = world.scenario;
  if (!relocations) changePolicy(world, rng);
  for (let n = 0; n < world.scenario.editedSteps; n += 1) {
    const logId = logs.length === 0 || rng.chance(0.25) ? unused.shift() : undefined;
    if (logId !== undefined) logs.push(...(await create(world, logId, rng)));
    else if (logs.length > 0)
      await rng.pick(relocations ? [relocateAndFailOver] : STEPS)(rng.pick(logs).cluster);
    while (!relocations && rng.chance(0.35)) await editConfiguration(world, rng);
  }
  if (logs.length > 0) {
    await planForDisasters(world, logs, rng);
    await loseWholeLog(world, logs, rng);
  }
  return { world, recoveries: [], aftermath: undefined, content: new Map(), plane: undefined };
}

/** The creator may die at any call, or be of an earlier release, which does not record the log. */
async function create(world: World, logId: LogId, rng: Rng): Promise<EditedLog[]> {
  const cluster = new MixedCluster(world, logId, rng);
  await cluster.setDown([]);
  const process = world.process('creator');
  if (rng.chance(0.15)) process.killAtCall(rng.between(15, 35), rng.chance(0.5));
  const client = world.client(logId, { metaStore: 'metastore', process });
  const before = listStores(cluster);
  const creating = expected(world, async () =>
    client.create(await newLogIn(world.cluster(process, 'metastore'))),
  );
  const isEdited = rng.chance(0.2);
  const [failure] = await Promise.all([process.whileAlive(creating), isEdited && editSoon(cluster)]);
  await pause(world, 100);
  cluster.tell(`create ${logId}: ${failure === 'died' ? failure : (failure?.message ?? 'done')}`);
  if (world.oracle.registerAt('metastore', logId) === undefined) return [];
  const isEarlierRelease = rng.chance(0.3);
  if (isEarlierRelease) for (const { disk } of world.serverList()) disk.trims.delete(logId);
  await cluster.asClient((one) => one.complete());
  await cluster.append(rng.between(1, 3));
  const isRecorded = failure === undefined && !isEdited && !isEarlierRelease;
  return [{ cluster, witnesses: new Set(isRecorded ? before : []) }];
}

function listUsable(cluster: MixedCluster): ServerId[] {
  return cluster.usable().filter((id) => cluster.world.configured.has(id));
}

function listStores(cluster: MixedCluster): StoreId[] {
  return listUsable(cluster).map((id) => cluster.world.server(id).disk.server.storeId);
}

/** The delay is about as long as a reconfiguration, so the edit can fall between any two of its messages. */
async function editSoon({ world, rng }: MixedCluster): Promise<void> {
  await pause(world, rng.next() * 60);
  await editConfiguration(world, rng);
}

async function move(cluster: MixedCluster): Promise<void> {
  const { rng } = cluster;
  const size = cluster.chain().nextRules[0]?.minNodesetSize ?? 1;
  const request = rng.chance(0.7) ? { servers: rng.some(listUsable(cluster), size) } : {};
  cluster.tell(`reconfigure ${cluster.log} ${JSON.stringify(request)}`);
  const moving = rng.chance(0.2)
    ? cluster.asOperator((one) => reconfigure({ ...one, logId: cluster.log }, request))
    : cluster.asClient((client) => client.reconfigure(request), { mayDie: true });
  await Promise.all([moving, rng.chance(0.25) && editSoon(cluster)]);
  if (rng.chance(0.9)) await cluster.append(rng.between(1, 3));
}

/** Some members miss the reconfiguration, so they will take their loglet for the last one. */
async function failOver(cluster: MixedCluster): Promise<void> {
  const { rng } = cluster;
  const members = lastSegment(cluster.chain()).nodeset.map(({ serverId }) => serverId);
  await cluster.setDown(rng.some(members, rng.between(1, Math.max(1, members.length - 1))));
  await move(cluster);
}

async function relocateAndFailOver(cluster: MixedCluster): Promise<void> {
  const { world, rng } = cluster;
  const { nodeset } = lastSegment(cluster.chain());
  const [down, moved] = rng.some(nodeset, 2).map(({ serverId }) => serverId);
  if (moved !== undefined && world.configured.has(moved)) relocate(world, rng, moved);
  await cluster.setDown(down === undefined ? [] : [down]);
  await move(cluster);
}

async function trim(cluster: MixedCluster): Promise<void> {
  await cluster.asClient(async (client) => {
    const to = BigInt(cluster.rng.between(0, Number((await client.checkTail()).tail)));
    cluster.tell(`trim ${cluster.log} to ${to}`);
    await client.trim(to);
  });
}

const newDisk: Step = ({ world, rng }) => replaceDisk(world, rng);
const heal: Step = (cluster) => cluster.setDown([]);

/** A step that is listed more often is drawn more often. */
const STEPS: readonly Step[] = [
  failOver,
  failOver,
  failOver,
  failOver,
  move,
  move,
  trim,
  newDisk,
  heal,
  retireSome,
];
