import { Stuck } from '../sim/scheduler.ts';
import type { RunReport } from '../tally.ts';
import { runAgedRound } from './archive/agedRound.ts';
import { checkMoments } from './archive/moments.ts';
import { runFollowedRound } from './archive/round.ts';
import { runTroubledRound } from './archive/troubledRound.ts';
import { Bucket } from './bucket.ts';
import { acceptLosses, INCIDENTS, scrub } from './incidents.ts';
import { MAINTENANCE } from './maintenance.ts';
import { checkLatest, type History, restoreCluster, restoreInPlace } from './oracle.ts';
import { Replicas } from './replicas.ts';
import { appendToAll, runRoutine, takeBackup, takePoint } from './routine.ts';
import { findSequence } from './sequences.ts';
import { Site } from './site.ts';
import { runAppendFirst } from './sites/appendFirst.ts';
import { runDeletions } from './sites/generations/deletions.ts';
import { runGenerations } from './sites/generations/run.ts';
import { runSites } from './sites/run.ts';
import { BackupWorld } from './world.ts';

/**
 * `backups` follows one cluster at a time. In `sites`, several clusters share the repository. `aged` catalogues
 * and merges the archive in every seed, which `backups` does in every tenth. In `append-first`, accidents strike
 * while a restore is copying. `generations` is the second history of each seed of `sites`, by itself. In
 * `deletions`, the bucket loses objects after such a history, and every kind of restore checks the reports.
 */
export const BACKUP_PROFILES = ['backups', 'sites', 'aged', 'append-first', 'generations', 'deletions'];
const EVENT_LIMIT = 200_000;

interface BackupRun extends RunReport {
  readonly story: readonly string[];
  readonly fingerprint: number;
}

/** Runs the backups and disasters of one seed. Its `verdicts` count what happened in them. */
export async function runBackupSeed(
  seed: number,
  { told = false, profile = 'backups' } = {},
): Promise<BackupRun> {
  const first = await runHistory(seed, told, profile);
  if (profile !== 'sites' || first.violations.length > 0) return first;
  const second = await runHistory(seed, told, 'generations');
  const verdicts = { ...first.verdicts };
  for (const [name, times] of Object.entries(second.verdicts)) verdicts[name] = (verdicts[name] ?? 0) + times;
  return {
    ...second,
    profile,
    verdicts,
    acked: first.acked + second.acked,
    events: first.events + second.events,
    elapsedMs: first.elapsedMs + second.elapsedMs,
    fingerprint: (first.fingerprint ^ second.fingerprint) >>> 0,
    story: [...first.story, ...second.story],
  };
}

async function runHistory(seed: number, told: boolean, profile: string): Promise<BackupRun> {
  const run =
    { sites: runSites, 'append-first': runAppendFirst, generations: runGenerations, deletions: runDeletions }[
      profile
    ] ?? live;
  const hasSeveralSites = run !== live;
  const isAged = profile === 'aged' || (profile === 'backups' && seed % 10 === 8);
  const world = new BackupWorld(seed, told, { hasSeveralSites, isAged });
  const { scheduler, outcomes, violations, story } = world;
  try {
    await scheduler.drive(() => run(world), EVENT_LIMIT);
  } catch (error) {
    const invariant =
      error instanceof Stuck ? 'the run comes to an end' : 'no bug shows itself as an exception';
    world.require(invariant, false, (error instanceof Error && error.stack) || String(error));
  }
  return {
    profile,
    seed,
    violations,
    verdicts: outcomes,
    acked: outcomes['entry acknowledged'] ?? 0,
    events: scheduler.events,
    elapsedMs: scheduler.elapsed,
    fingerprint: scheduler.fingerprint,
    story: story.lines,
    errors: {},
    oneChain: 0,
    overCautious: {},
    returned: 0,
    returnedRefused: 0,
  };
}

async function live(world: BackupWorld): Promise<void> {
  const { rng } = world;
  const site = new Site(world, await Bucket.create(world));
  const history: History = {
    world,
    site,
    replicas: new Replicas(site),
    record: { entries: [], trims: [], causes: new Map(), lastAppendAt: 0 },
    backup: undefined,
    points: [],
    moments: new Map(),
    inherited: [],
  };
  if (world.isAged) return await runAgedRound(history);
  if (world.hasTroubledLog) return await runTroubledRound(history);
  // A third log is created while the followers run.
  await site.createLogs(world.logIds.slice(0, 2));
  const sequence = findSequence(world.seed);
  if (sequence !== undefined) {
    await appendToAll(history);
    world.hasHadIncident = true;
    await sequence(history);
    return await finish(history);
  }
  const rounds = rng.pick(world.isFollowed ? [1, 1, 1, 1, 2, 3] : [1, 1, 1, 2, 4]);
  for (let round = 1; round <= rounds; round += 1) {
    await appendToAll(history);
    const isFollowed = world.isFollowed && (round === 1 || rng.chance(0.8));
    await (isFollowed ? runFollowedRound : runRoutine)(history);
    await history.replicas.catchUp(history.site);
    // Such a round has already ended with a total loss, so most histories save the cost of another.
    if (isFollowed && round === rounds && rng.chance(0.8)) return;
    for (const incident of rng.some([...INCIDENTS, ...MAINTENANCE], rng.between(1, 2))) {
      if (world.violations.length > 0) return;
      world.story.tell(() => `== ${incident.name}`);
      world.hasHadIncident = true;
      await incident(history);
      await world.sleep(100);
      await history.replicas.catchUp(history.site);
    }
  }
  if (world.violations.length === 0) await finish(history);
}

/** A backup that always refused would break no other rule, so it must succeed once the faults are over. */
async function finish(history: History): Promise<void> {
  const { world, site } = history;
  world.story.tell(() => '== finish');
  await checkMoments(history);
  for (const claim of world.rng.some(history.points, 1))
    await restoreCluster(world, site.bucket.copy(), claim);
  await appendToAll(history);
  await scrub(history);
  await acceptLosses(history);
  await history.replicas.catchUp(site, { isFinal: true });
  const take = world.rng.pick([takeBackup, takePoint, takePoint]);
  const isDone = await take(history);
  world.require('a healthy cluster can be backed up', isDone, `${take.name} failed`);
  if (!isDone) return;
  await checkLatest(history);
  const claim = take === takePoint ? history.points.at(-1) : undefined;
  await (claim ? restoreCluster(world, site.bucket, claim) : restoreInPlace(history, site.bucket));
}
