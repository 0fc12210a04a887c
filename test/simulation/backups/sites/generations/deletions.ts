import type { BackupWorld } from '../../world.ts';
import { check, type Estate, type Generation, listRetained, listRunning } from './estate.ts';
import { follow, run } from './product.ts';
import { checkReports } from './reports.ts';
import { findDifference, rehearse } from './restores.ts';
import { appendEntries } from './routine.ts';
import { findLoss } from './rules.ts';
import { openEstate } from './run.ts';
import { drawSteps, STEPS, type StepName } from './scripts.ts';
import { finishCopies } from './successions.ts';

/**
 * After any past, the bucket loses any one object, or every object below some age. Whatever the reports then promise
 * must be restored by every kind of restore, both before and after a repair.
 */

const MARKER = 'the loss of an empty object costs no backup';
const HEALTH = 'a total loss costs nothing once the follower reports health';

/** The number of deletions that are tried on copies of the bucket, and that really happen afterwards. */
const TRIALS = 3;
const ACCIDENTS = 2;

interface Script {
  readonly past: readonly StepName[];
  /** The names of production's objects among which the trials choose. */
  readonly victims?: RegExp;
  /** An expiry rule reaches the objects of these steps, one after another, while the follower runs. */
  readonly expiring?: readonly number[];
}

/** Independent draws rarely reach these histories, so some seeds consist of one. */
const SEQUENCES: Readonly<Record<number, Script>> = {
  1: { past: ['work', 'restore latest'], expiring: [0, 1] },
  2: { past: ['kill the follower'], victims: /\.open\b/ },
  3: { past: ['name a point', 'make a copy', 'name a point of the copy'], victims: /\.entries\b/ },
  4: { past: ['work', 'restore latest', 'work'], victims: /\/logs\// },
  5: { past: ['work', 'restore latest', 'work'], victims: /\.restore\b/ },
};
const SEQUENCE_EVERY = 10;

export async function runDeletions(world: BackupWorld): Promise<void> {
  const { seed, rng, scheduler } = world;
  const script = SEQUENCES[seed % SEQUENCE_EVERY] ?? { past: drawPast(world) };
  const estate = await openEstate(world, { isSigned: rng.chance(0.3), hasLocks: false });
  estate.triesEveryRestore = true;
  const ends: number[] = [];
  for (const name of script.past) {
    begin(estate, name);
    await STEPS[name](estate);
    if (estate.isOver) return;
    ends.push(scheduler.now);
    // A restore may take no time, and its objects must be younger than those of the previous step.
    await world.sleep(1);
  }
  for (let trial = 0; trial < TRIALS; trial += 1) await tryDeletion(estate, script.victims);
  // A repair needs servers that have every entry.
  await finishCopies(estate);
  const strikes = script.expiring?.map((step) => () => expire(estate, ends[step])) ?? [];
  while (strikes.length < ACCIDENTS) strikes.push(() => deleteAny(estate));
  if (script.expiring !== undefined || rng.chance(0.6)) await strikeUnderFollower(estate, strikes);
  else for (const strike of strikes) await strikeBeforeBackup(estate, strike);
}

function drawPast(world: BackupWorld): StepName[] {
  const { rng } = world;
  const steps: StepName[] = ['work', ...drawSteps(world, rng.between(0, 3))];
  return rng.chance(0.4) ? steps.toSpliced(rng.between(0, steps.length), 0, 'kill the follower') : steps;
}

function begin(estate: Estate, step: string): void {
  estate.step = step;
  estate.world.story.tell(() => `== ${step}`);
}

function deleteAny(estate: Estate, victims?: RegExp): string[] {
  const { world, access } = estate;
  const { rng } = world;
  const { clusterId } = estate.production.site;
  const names = access.store
    .list('')
    .filter((name) => !victims || (victims.test(name) && name.includes(clusterId)));
  if (victims === undefined && rng.chance(0.35))
    return expire(estate, access.store.findTime(rng.pick(names)));
  // Each kind of object is equally likely, however few of them there are.
  const toKind = (name: string): string => name.replace(/\.[\w-]{60,}$/, '').replace(/[\w-]*\d[\w-]*/g, '');
  const kind = rng.pick([...new Set(names.map(toKind))]);
  const victim = rng.pick(names.filter((name) => toKind(name) === kind));
  begin(estate, `the deletion of ${victim}`);
  world.note('one object deleted');
  return access.store.deleteAll((name) => name === victim);
}

function expire(estate: Estate, until: number): string[] {
  begin(estate, `the expiry of all objects up to ${new Date(until).toISOString()}`);
  const deleted = estate.access.store.deleteAll((_, storedAt) => storedAt <= until);
  estate.world.note('old objects expired', deleted.join('\n'));
  return deleted;
}

/** Deletes from a copy of the bucket, so that every trial meets the same past. */
async function tryDeletion(estate: Estate, victims: RegExp | undefined): Promise<void> {
  const backups = estate.backups.map((backup) => ({ ...backup }));
  const trial = { ...estate, access: estate.access.copy(), backups };
  const deleted = deleteAny(trial, victims);
  if (deleted.every((name) => /\.(open|single)\b/.test(name)))
    for (const backup of listRetained(trial).slice(-2)) check(trial, MARKER, await findLoss(trial, backup));
  const cluster = victims ? estate.production : estate.world.rng.pick(listRunning(estate));
  // The backup of another cluster may store the lost entries again, in a folder of its own.
  for (const { site } of listRunning(estate).filter((other) => other !== cluster)) {
    if (victims === undefined && estate.world.rng.chance(0.5)) continue;
    site.bucket = trial.access as never;
    await run(site, 'backup', { data: true });
    site.bucket = estate.access as never;
  }
  await checkReports(trial, cluster, true);
  cluster.site.bucket = estate.access as never;
}

/** One follower meets all accidents, because a new one would read every object again. */
async function strikeUnderFollower(estate: Estate, strikes: readonly (() => unknown)[]): Promise<void> {
  const { world, production } = estate;
  await appendEntries(estate, production);
  const follower = follow(production.site, { verifyEvery: '1s' });
  await world.sleep(1_500);
  for (const strike of strikes) {
    strike();
    await world.sleep(6_000);
    const isHealthy = follower.isHealthy();
    world.note(isHealthy ? 'follower healthy after a deletion' : 'follower unhealthy after a deletion');
    // The follower is still running, so its last compaction cannot make up for a missing repair.
    if (isHealthy) await checkLatest(estate, production);
  }
  await follower.stop();
  await checkReports(estate, production, true);
}

async function checkLatest(estate: Estate, cluster: Generation): Promise<void> {
  const request = { config: cluster.site, to: 'latest', history: cluster };
  const restored = await rehearse(estate, estate.access, request);
  check(estate, HEALTH, findDifference(restored, cluster, { at: Infinity }));
}

async function strikeBeforeBackup(estate: Estate, strike: () => unknown): Promise<void> {
  const { site } = estate.world.rng.pick(listRunning(estate));
  strike();
  await run(site, 'backup', { data: true });
  // A moment may include the entries of the following 1.1 seconds.
  await estate.world.sleep(1_200);
  await checkReports(estate, estate.production, true);
}
