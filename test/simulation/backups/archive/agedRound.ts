import { toJson } from '../../../../src/core/codec/common.ts';
import { readCatalogue, withCatalogue } from '../../../../src/repository/native/catalogue/store.ts';
import { reportArchive } from '../../../../src/repository/native/moments/check.ts';
import { listHeldSpans, listStored } from '../../../../src/repository/native/moments/stored.ts';
import { type History, restoreCluster } from '../oracle.ts';
import {
  appendToAll,
  compact,
  pruneBackups,
  reconfigure,
  runActivity,
  takeBackup,
  takePoint,
} from '../routine.ts';
import { SimFollower } from './follower.ts';
import { checkMoments, restoreMoment } from './moments.ts';
import { awaitMoment, checkLag } from './round.ts';

/** With these limits, a few seconds of entries are catalogued, merged and deleted. */
const LIMITS = { smallBytes: 600, pageKeys: 2, idLength: 8, mostNewPages: 2 };
const WRITES = [/^put .*catalogue/, /^delete .*catalogue/, /^put .*\.entries$/, /^delete .*\.entries$/];
const ACTIVITIES = [takePoint, takePoint, pruneBackups, pruneBackups, compact, takeBackup, reconfigure];

/** Followers catalogue and merge an archive amid faults and other commands. The round ends with a total loss. */
export async function runAgedRound(history: History): Promise<void> {
  const { world, site } = history;
  const { rng } = world;
  const limits = { ...LIMITS, fewestMerged: rng.pick([2, 3, 5]) };
  const start = () =>
    new SimFollower(history, { limits, graceMs: world.graceMs, everyMs: rng.pick([400, 400, 2_000]) });
  await site.createLogs();
  const followers = Array.from({ length: rng.pick([1, 1, 2]) }, start);
  const running: Promise<unknown>[] = [];
  site.bucket.rotsMerges = rng.chance(0.15);
  for (let step = rng.between(10, 16); step > 0; step -= 1) {
    await appendToAll(history);
    if (rng.chance(0.3)) running.push(runActivity(history, rng.pick(ACTIVITIES), rng.next() * 300));
    if (rng.chance(0.2)) await world.attempt(storeOverlap(history));
    if (rng.chance(0.25)) rng.pick(followers).armFault(WRITES);
    if (rng.chance(0.1) && (await readCatalogue(site.open().archive))) site.bucket.spoilOne(/catalogue/);
    await world.sleep(400);
    if (!followers.some(({ isRunning }) => isRunning)) followers.push(start());
  }
  for (const follower of followers) follower.disarm();
  await Promise.all(running);
  await world.sleep(4_000);
  if (!followers.some(({ isRunning }) => isRunning)) followers.push(start());
  const promisedAt = world.scheduler.now;
  await awaitMoment(history, followers);
  for (const { process } of followers) process.kill();
  await world.sleep(10_000);
  // No follower renews the catalogue after this prune.
  if (rng.chance(0.6)) await world.attempt(pruneBackups(history, world.process('prune')));
  await checkCatalogue(history);
  await checkMoments(history);
  await checkLag(history, followers);
  await restoreMoment(history, site.bucket.copy(), { to: 'latest', promisedAt });
  for (const claim of rng.some(history.points, 1)) await restoreCluster(world, site.bucket.copy(), claim);
}

/** Two writers that race may divide the same entries into different objects. */
async function storeOverlap({ world, site }: History): Promise<void> {
  const { archive } = site.open();
  const logId = world.rng.pick(world.logIds);
  for (const [logletId, { objects }] of await listStored(archive, logId)) {
    const [first, second] = objects.slice(-2);
    if (second === undefined || first.to !== second.from) continue;
    const entries = await Promise.all([first, second].map((one) => archive.readObject(logId, logletId, one)));
    await archive.putObject(logId, logletId, entries.flatMap((one) => [...one]).slice(1));
  }
}

async function checkCatalogue({ world, site }: History): Promise<void> {
  const { archive, clock } = site.open();
  const { catalogue } = (await readCatalogue(archive)) ?? {};
  if (catalogue?.loglets.length) world.note('objects catalogued');
  if (catalogue?.periods.length) world.note('periods catalogued');
  const describe = async (location): Promise<string> => {
    const { restorable, problems } = (await reportArchive(location)).archive ?? {};
    const held = [...(await listStored(location))].map(([id, stored]) => toJson([id, listHeldSpans(stored)]));
    return toJson({ restorable, problems, held: held.sort() });
  };
  const listed = await describe(archive);
  const catalogued = await describe(archive.withRepository(withCatalogue(archive.repository, clock)));
  world.require(
    'the catalogue agrees with the bucket',
    catalogued === listed,
    `${catalogued} instead of ${listed}`,
  );
}
