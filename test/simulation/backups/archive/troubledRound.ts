import { logId, serverId } from '../../../../src/core/ids.ts';
import type { History } from '../oracle.ts';
import { append, appendToAll, pruneBackups } from '../routine.ts';
import { runWorkflow } from './application.ts';
import { SimFollower } from './follower.ts';
import { checkMoments, restoreMoment } from './moments.ts';
import { awaitMoment, checkLag } from './round.ts';

const TROUBLED = logId('log1');
const OWN_SERVERS = ['s1', 's2'].map(serverId);
const OTHER_SERVERS = ['s3', 's4'].map(serverId);
/** A follower may need this long to start, to wait for timeouts, and to record a moment. */
const SETTLE_MS = 30_000;
const QUEUE_MS = 8_000;

/** One log is in trouble while an application uses the others. The round ends with a total loss. */
export async function runTroubledRound(history: History): Promise<void> {
  const { world, site } = history;
  await site.createLogs();
  for (const id of world.logIds)
    await site.client(id).reconfigure({ servers: id === TROUBLED ? OWN_SERVERS : OTHER_SERVERS });
  await appendToAll(history);
  const followers = Array.from({ length: world.rng.pick([1, 1, 2]) }, () => new SimFollower(history));
  await awaitMoment(history, followers);
  await world.rng.pick([loseServers, loseServers, trimEagerly])(history, followers);
}

async function loseServers(history: History, followers: SimFollower[]): Promise<void> {
  const { world, site } = history;
  const { rng } = world;
  const logIds = world.logIds.filter((id) => id !== TROUBLED);
  const promisedAt = world.scheduler.now - 2 * world.clockErrorMs;
  await awaitMoment(history, followers);
  // The last entries of the troubled log may have effects, and yet not be archived.
  await runWorkflow(history, { isUndisturbed: true });
  for (const id of OWN_SERVERS) site.servers.get(id)?.kill();
  for (const delayMs of [0, 5_000, 500]) {
    await world.sleep(delayMs);
    if (rng.chance(0.3)) rng.pick(followers).armFault();
    await runWorkflow(history, { isUndisturbed: true, logIds });
  }
  for (const follower of followers) follower.disarm();
  await world.sleep(4_000);
  if (!followers.some(({ isRunning }) => isRunning)) followers.push(new SimFollower(history));
  const workedUntil = world.scheduler.now;
  await world.sleep(SETTLE_MS);
  const isRepaired = rng.chance(0.3);
  if (isRepaired) {
    site.startAll();
    await awaitMoment(history, followers);
  }
  await stopAndCheck(history, followers);
  await restoreMoment(history, site.bucket.copy(), {
    to: 'latest',
    promisedAt: isRepaired ? workedUntil : promisedAt,
  });
  await restoreMoment(history, site.bucket.copy(), {
    to: 'latest',
    promisedAt: workedUntil,
    acceptLoss: [TROUBLED],
  });
}

/** Each entry of the queue is the checkpoint that replaces the previous one. */
async function trimEagerly(history: History, followers: SimFollower[]): Promise<void> {
  const { world, site, record } = history;
  const { scheduler, network } = world;
  for (const { process } of followers) for (const id of OWN_SERVERS) network.stretch(process.name, id, 80);
  const client = site.client(TROUBLED);
  const began = scheduler.now;
  const haveMoment = () => followers.some((follower) => follower.hasPassed(began + 1_000));
  const working = runWorkflow(history, { isUndisturbed: true });
  for (let job = 0; !haveMoment() && scheduler.now < began + QUEUE_MS; job += 1) {
    for (const checkpoint of await append(history, { client, logId: TROUBLED }, [`job/${job}`])) {
      record.trims.push({ checkpoint, to: checkpoint.position, requestedAt: scheduler.elapsed });
      await client.trim(checkpoint.position);
    }
    await world.sleep(40);
  }
  world.require('a log that trims eagerly delays no moment', haveMoment(), `none since ${began}`);
  world.note('log trimmed eagerly');
  await working;
  await stopAndCheck(history, followers);
  await restoreMoment(history, site.bucket.copy(), { to: 'latest', promisedAt: began });
}

async function stopAndCheck(history: History, followers: readonly SimFollower[]): Promise<void> {
  const { world } = history;
  for (const { process } of followers) process.kill();
  await world.sleep(10_000);
  if (world.rng.chance(0.5)) await world.attempt(pruneBackups(history, world.process('prune')));
  await checkMoments(history);
  await checkLag(history, followers);
}
