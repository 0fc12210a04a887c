import type { LogId } from '../../../src/core/ids.ts';
import type { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { CALM, type Weather } from '../sim/network.ts';
import type { SimProcess } from '../sim/simProcess.ts';
import { backUp, createPoint, prune, repair } from './commands.ts';
import { beginClaim, type History, restoreCluster, restoreInPlace } from './oracle.ts';
import type { KnownEntry } from './record.ts';

/** Something that runs in a process of its own, at the same time as other activities. */
type Activity = (history: History, process: SimProcess) => Promise<unknown>;

export const STORM: Weather = { lost: 0.02, twice: 0.02, late: 0.005, spreadMs: 10 };

function appendTo(history: History, process: SimProcess, logId: LogId): Promise<KnownEntry[]> {
  const { world, site } = history;
  const texts = Array.from({ length: world.rng.between(1, 6) }, (_, n) => `${process.name}/${logId}/${n}`);
  return append(history, { client: site.client(logId, process), logId }, texts);
}

/** Records and returns the entries if they are acknowledged. */
export async function append(
  { world, record }: History,
  { client, logId }: { readonly client: VirtualLog; readonly logId: LogId },
  texts: readonly string[],
): Promise<KnownEntry[]> {
  const sentAt = world.scheduler.now;
  record.lastAppendAt = sentAt;
  const result = await client.append(texts.map((text) => Buffer.from(text)));
  if (result.outcome !== 'acknowledged') return [];
  const acknowledgedAt = world.scheduler.now;
  const entries = result.positions.map(
    (position, n): KnownEntry => ({ logId, position, text: texts[n] ?? '', sentAt, acknowledgedAt }),
  );
  record.entries.push(...entries);
  for (const { position } of entries) world.note('entry acknowledged', `${logId}@${position}`);
  return entries;
}

export async function appendToAll(history: History, process = history.world.process('append')) {
  for (const logId of history.world.logIds) await history.world.attempt(appendTo(history, process, logId));
}

/** The application appends a checkpoint, and trims some or all of the entries before it. */
export const compact: Activity = async (history, process) => {
  const { world, site, record } = history;
  const { rng, logIds, scheduler } = world;
  const checkpoint = (await appendTo(history, process, rng.pick(logIds))).at(-1);
  if (checkpoint === undefined) return;
  const { logId, position } = checkpoint;
  const to = rng.chance(0.5) ? position : BigInt(rng.between(0, Number(position)));
  await process.clock.sleep(rng.pick([10, 200]));
  record.trims.push({ checkpoint, to, requestedAt: scheduler.elapsed });
  world.note('trim requested', `${logId} to ${to}`);
  await site.client(logId, process).trim(to);
};

export async function takeBackup(history: History, process?: SimProcess): Promise<boolean> {
  const { world, site } = history;
  const claim = beginClaim(history);
  const isDone = (await world.attempt(backUp(site.open(process)))) === true;
  if (isDone) history.backup = claim;
  world.note(isDone ? 'backup succeeded' : 'backup failed');
  return isDone;
}

export async function takePoint(history: History, process?: SimProcess): Promise<boolean> {
  const { world, site, record } = history;
  const claim = beginClaim(history);
  const epoch = world.scheduler.now - Math.floor(claim.beganAt);
  const point = await world.attempt(createPoint(site.open(process)));
  world.note(point ? 'point created' : 'point refused', point?.id);
  if (point === undefined) return false;
  const trims = record.trims.filter(({ requestedAt }) => epoch + Math.floor(requestedAt) <= point.at);
  history.points.push({ ...claim, id: point.id, clusterId: site.clusterId, trims });
  return true;
}

export const pruneBackups: Activity = async (history, process) => {
  const { rng, keepMs, graceMs } = history.world;
  const cluster = history.site.open(process);
  const points = new RestorePoints(cluster.archive.repository);
  for (const ref of (await points.list(cluster.clusterId)).slice(0, -rng.between(1, 3))) {
    history.points = history.points.filter(({ id }) => id !== ref.id);
    await points.remove(ref);
  }
  await prune(cluster, { keep: rng.between(1, 2), keepMs, graceMs }, () =>
    process.clock.sleep(rng.pick([0, 500])),
  );
};

export const reconfigure: Activity = ({ world: { rng, logIds }, site }, process) => {
  const striped = { kind: 'striped', separateNodesets: rng.chance(0.5) } as const;
  return site.client(rng.pick(logIds), process).reconfigure(rng.chance(0.2) ? striped : { kind: 'native' });
};

export const crash: Activity = async ({ world, site }) => {
  const victims = world.rng.some([...site.servers.values()], world.rng.pick([1, 1, 2, world.servers]));
  for (const server of victims) server.kill();
  world.note('servers killed', victims.map(({ serverId }) => serverId).join());
};

const BACKUPS: readonly Activity[] = [takeBackup, takePoint];
const repairCopies: Activity = ({ site }, process) => repair(site.open(process));
const OTHERS = [appendToAll, compact, compact, pruneBackups, pruneBackups, reconfigure, crash, repairCopies];

/** Runs an activity in a new process, which is sometimes killed. */
export async function runActivity(history: History, activity: Activity, delayMs: number): Promise<void> {
  const { world } = history;
  const { rng } = world;
  const process = world.process(activity.name);
  if (rng.chance(0.1)) process.killAtCall(rng.between(1, 60), rng.chance(0.5));
  await world.sleep(delayMs);
  world.story.tell(() => `== ${process.name} begins`);
  await process.whileAlive(world.attempt(activity(history, process)));
}

/** Runs a backup or a point amid other activities and faults, and then restores whatever reported success. */
export async function runRoutine(history: History): Promise<void> {
  const { world, site, backup } = history;
  const { rng, network } = world;
  const before = [...history.points];
  const isStormy = rng.chance(0.15);
  if (isStormy) network.weather = STORM;
  site.bucket.uploadMs = rng.pick([0, 100, 800]);
  const activities = [rng.pick(BACKUPS), ...rng.some([...OTHERS, ...BACKUPS], rng.between(1, 4))];
  await Promise.all(
    activities.map((activity, index) => runActivity(history, activity, index === 0 ? 60 : rng.next() * 400)),
  );
  network.weather = CALM;
  await world.sleep(isStormy ? 10_000 : 100);
  site.startAll();
  if (history.backup !== backup) await restoreInPlace(history, site.bucket.copy());
  for (const claim of history.points.filter((one) => !before.includes(one)))
    await restoreCluster(world, site.bucket.copy(), claim);
}
