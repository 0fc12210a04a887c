import { backupNow } from '../../../../src/engines/native/backup/backupChains.ts';
import type { Moment } from '../../../../src/repository/native/moments/moment.ts';
import { CALM } from '../../sim/network.ts';
import { rebuildWithLoss } from '../commands.ts';
import { acceptLosses, type Incident, loseNodeset, moveToRestored, scrub } from '../incidents.ts';
import { type History, requireEntries } from '../oracle.ts';
import { acknowledgedBefore, outside, withoutTrimmed } from '../record.ts';
import {
  appendToAll,
  compact,
  crash,
  pruneBackups,
  reconfigure,
  runActivity,
  STORM,
  takeBackup,
  takePoint,
} from '../routine.ts';
import { runWorkflow } from './application.ts';
import { SimFollower } from './follower.ts';
import { checkMoments, readStored, restoreAfterDamage, restoreMoment, restoreMoments } from './moments.ts';

const HARMLESS = [compact, compact, compact, pruneBackups, takeBackup];
/** These activities can delay appends by themselves. */
const DISTURBING = [reconfigure, reconfigure, crash, takePoint];
const CATCH_UP_MS = 90_000;

/** Runs one or two followers amid an application, other activities and faults, and then restores their moments. */
export async function runFollowedRound(history: History): Promise<void> {
  const { world, site } = history;
  const { rng } = world;
  if (world.hasHadIncident) {
    await scrub(history);
    await acceptLosses(history);
  }
  site.bucket.uploadMs = rng.pick([0, 0, 100, 800]);
  const followers = Array.from(
    { length: world.hasRivalMoments ? 2 : rng.pick([1, 1, 2]) },
    () => new SimFollower(history),
  );
  const first = rng.chance(0.8) ? await awaitMoment(history, followers) : undefined;
  const since = world.scheduler.now;
  await runTraffic(history, followers);
  await checkLag(history, followers);
  // In the other rounds, the followers die with whatever they have stored by now.
  if (rng.chance(0.6)) {
    await settle(history, followers);
    if (first !== undefined) await checkTrimsAreReported(history, first, since);
    if (rng.chance(0.25)) {
      await checkMoments(history);
      await rng.pick([loseNodeset, rebuildRegisters])(history);
      await settle(history, followers);
    }
  }
  for (const { process } of followers) process.kill();
  await world.sleep(10_000);
  if (rng.chance(0.4)) await world.attempt(pruneBackups(history, world.process('prune')));
  const moments = await checkMoments(history);
  if (first !== undefined) checkRetention(history, moments, since);
  await checkLag(history, followers);
  if (world.violations.length > 0) return;
  if (world.hasRivalMoments && moments.length > 0)
    for (let count = 0; count < 4; count += 1) await restoreAfterDamage(history, moments);
  await (moments.length > 0 && rng.chance(0.3) ? restoreAfterDamage : restoreMoments)(history, moments);
  const reported = followers.flatMap(({ entries }) => (entries.hasMoment ? entries.status.momentAt : []));
  await restoreLatest(history, [...reported, ...moments.map(({ at }) => at)]);
}

async function runTraffic(history: History, followers: readonly SimFollower[]): Promise<void> {
  const { world, site } = history;
  const { rng, network } = world;
  const isUndisturbed = rng.chance(0.4);
  if (!isUndisturbed && rng.chance(0.2)) network.weather = STORM;
  const activities = rng.some(isUndisturbed ? HARMLESS : [...HARMLESS, ...DISTURBING], rng.between(1, 3));
  const soon = () => world.sleep(rng.next() * 300);
  const work = async (delayMs: number) => {
    await world.sleep(delayMs);
    await runWorkflow(history, { isUndisturbed });
  };
  await Promise.all([
    work(0),
    rng.chance(0.5) && work(rng.pick([0, 0, 2_000])),
    soon().then(() => [...site.servers.values()].every(({ running }) => running) && site.createLogs()),
    ...activities.map((activity) => runActivity(history, activity, rng.next() * 400)),
    ...followers.map((follower) => rng.chance(0.7) && soon().then(() => follower.armFault())),
  ]);
  for (const follower of followers) follower.disarm();
  // Late messages must have arrived before anything is expected to succeed.
  const wasStormy = network.weather !== CALM;
  network.weather = CALM;
  if (wasStormy) await world.sleep(10_000);
  site.startAll();
  await site.createLogs();
}

/** An append makes a client replace a failed loglet. Without one, that is left to the followers. */
async function settle(history: History, followers: SimFollower[]): Promise<void> {
  if (!followers.some(({ isRunning }) => isRunning)) followers.push(new SimFollower(history));
  await appendToAll(history);
  if (history.world.abandonsLogs) await abandonReconfiguration(history);
  await awaitMoment(history, followers);
}

async function abandonReconfiguration(history: History): Promise<void> {
  const { world } = history;
  const process = world.process('reconfigure');
  const step = world.rng.pick(['provision', 'activate', 'activate']);
  process.beforeCall = (what) => {
    if (what.startsWith(step)) process.killAtCall(1, false);
  };
  await process.whileAlive(world.attempt(reconfigure(history, process)));
  if (process.dead) world.note('reconfiguration abandoned', step);
}

/** A follower that recorded nothing would break no other rule. Returns one of the running followers. */
export async function awaitMoment(
  { world }: History,
  followers: readonly SimFollower[],
): Promise<SimFollower | undefined> {
  const running = followers.filter(({ isRunning }) => isRunning);
  const began = world.scheduler.now;
  const haveCaughtUp = () => running.every((follower) => follower.hasPassed(began));
  while (!haveCaughtUp() && world.scheduler.now < began + CATCH_UP_MS) await world.sleep(50);
  for (const { entries } of running) entries.checkLag();
  world.require('a follower of a healthy cluster records moments', haveCaughtUp(), `none since ${began}`);
  return running[0];
}

const rebuildRegisters: Incident = async ({ world, site }) => {
  const cluster = site.open();
  // A real follower has also saved the chains, which are the only record of an accepted loss.
  await backupNow(cluster);
  site.metaStore.registers.lose();
  await world.sleep(500);
  await rebuildWithLoss(cluster, world.logIds);
  world.note('MetaStore rebuilt beside a follower');
};

/** A prune deletes trimmed entries, so it is unknown afterwards whether they had been archived. */
async function checkTrimsAreReported({ world, site, record }: History, follower: SimFollower, since: number) {
  if (follower.entries.status.gaps > 0) return world.note('trim outran a follower');
  if (!follower.isRunning || record.trims.length === 0 || site.bucket.entriesDeletedAt >= since) return;
  const owed = record.entries.filter(({ sentAt = 0 }) => sentAt >= since);
  requireEntries(world, 'no trim outruns the archive silently', { owed, found: await readStored(site) });
}

function checkRetention({ world }: History, moments: readonly Moment[], since: number): void {
  if (world.scheduler.elapsed > world.keepMs) return;
  const isKept = moments.some(({ at }) => at <= since + world.clockErrorMs);
  world.require('moments are kept for their retention', isKept, `no moment is left from before ${since}`);
}

export async function checkLag(
  { world, site, record }: History,
  followers: readonly SimFollower[],
): Promise<void> {
  const reported = followers.flatMap(({ entries }) =>
    entries.hasMoment ? entries.status.completeUntil : [],
  );
  const needed = outside(withoutTrimmed(record.entries, record.trims), [...site.bucket.damage.values()]);
  const owed = acknowledgedBefore(needed, Math.max(...reported) - world.clockErrorMs);
  requireEntries(world, 'the reported lag is true', { owed, found: await readStored(site) });
}

/** `times` are those of the moments that the repository lists, or that a follower has reported. */
async function restoreLatest(history: History, times: readonly number[]): Promise<void> {
  const { world, site } = history;
  if (times.length === 0) return;
  const bucket = site.bucket.copy();
  const restored = await restoreMoment(history, bucket, { to: 'latest', promisedAt: Math.max(...times) });
  if (restored !== undefined && world.rng.chance(0.4)) await moveToRestored(history, restored);
}
