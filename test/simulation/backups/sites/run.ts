import { assess } from '../../../../src/commands/assess/native.ts';
import { DAY_MS } from '../../../../src/core/quantities.ts';
import { listClusters } from '../../../../src/engines/clusters/storedClusters.ts';
import { applySourcesPrune, planSourcesPrune } from '../../../../src/engines/native/backup/pruneReplaced.ts';
import {
  declareProduction,
  prepareRestoredBackup,
} from '../../../../src/engines/native/restore/recordRestore.ts';
import { readRestoreState } from '../../../../src/log/restoreState.ts';
import { findLastCutTime } from '../../../../src/repository/native/lineage/restores.ts';
import { closeAbandonedPeriods, pruneMoments } from '../../../../src/repository/native/moments/prune.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { Bucket } from '../bucket.ts';
import { backUp, rebuild } from '../commands.ts';
import { Site } from '../site.ts';
import type { BackupWorld } from '../world.ts';
import type { Estate, Mark } from './deployment.ts';
import { Deployment, haveClaims } from './deployment.ts';
import type { Destination, Request } from './restore.ts';
import { restore, restoreWithLostState, restoreWithRestart } from './restore.ts';

type Event = (estate: Estate) => Promise<void>;

const NAME = 'orders';

/** Runs a history in which production, its predecessors, rehearsals and staging copies share one repository. */
export async function runSites(world: BackupWorld): Promise<void> {
  const bucket = await Bucket.create(world);
  const site = new Site(world, bucket);
  site.name = NAME;
  await site.createLogs();
  const production = new Deployment(site);
  const estate: Estate = {
    world,
    bucket,
    production,
    former: [],
    rivals: [],
    marks: [],
    isContested: false,
  };
  await work(estate);
  const events =
    SEQUENCES[world.seed % 20] ??
    Array.from({ length: world.rng.between(1, 3) }, () => world.rng.pick(EVENTS));
  for (const event of [...events, loseProduction]) {
    if (world.violations.length > 0) break;
    world.story.tell(() => `== ${event.name}`);
    await event(estate);
  }
  estate.production.destroy();
}

/** Production appends and archives, before and after a time that the operator may ask for later. */
const work: Event = async (estate) => {
  const { world, production, marks } = estate;
  await production.work();
  await world.sleep(50);
  marks.push({ at: world.scheduler.now, deployment: production, promisedAt: production.archivedUntil });
  await world.sleep(1_200);
  await production.work();
};

function pickMark({ world, marks }: Estate): Mark | undefined {
  return world.rng.chance(0.5) ? world.rng.some(marks, 1)[0] : undefined;
}

/** The operator has the current configuration, an outdated one, a new one, or only the repository. */
async function pickConfiguration(estate: Estate): Promise<Destination> {
  const { world, production, former } = estate;
  const kind = world.rng.pick(['current', 'outdated', 'new', 'recovered']);
  if (kind === 'new') return { name: NAME };
  if (kind === 'recovered') return { name: NAME, clusterId: await recoverConfiguration(estate) };
  const [outdated = production] = kind === 'outdated' ? world.rng.some(former, 1) : [];
  return { name: NAME, clusterId: outdated.site.clusterId };
}

/** `init --from-repository`. An earlier configuration of production is good enough, because a restore offers its replacement. */
async function recoverConfiguration(estate: Estate) {
  const { world, bucket, production, former, isContested } = estate;
  const { clock } = world.process('init');
  const found = await listClusters(new SetBackups({ repository: bucket.open(), clock, writtenBy: 'init' }));
  const ids = found.map(({ id }) => id);
  world.require(
    'a copy never affects production',
    isContested || haveClaims(estate, ids),
    `init offers: ${found.map(({ description }) => description).join(' ')}`,
  );
  const id = [production, ...former.toReversed()]
    .map(({ site }) => site.clusterId)
    .find((one) => ids.includes(one));
  world.require('init recovers the configuration of production', id !== undefined, `it offers ${ids}`);
  return id;
}

/** Makes a restored cluster production. It may be lost again before its follower has started. */
async function takeOver(estate: Estate, restored: Deployment): Promise<void> {
  estate.former.push(estate.production);
  estate.production = restored;
  if (estate.world.violations.length === 0 && (restored.isUnrecorded || estate.world.rng.chance(0.8)))
    await work(estate);
}

const loseProduction: Event = async (estate) => {
  const { world, production } = estate;
  if (world.rng.chance(0.3)) await production.append();
  production.destroy();
  await world.sleep(100);
  if (world.rng.chance(0.3)) await rehearse(estate);
  if (world.violations.length > 0) return;
  const restored = await restore(estate, await pickConfiguration(estate), { mark: pickMark(estate) });
  await takeOver(estate, restored);
};

/** A copy has its own application, follower and prune, and may be refreshed with its own configuration. */
const rehearse: Event = async (estate) => {
  const { world, production } = estate;
  const [destination, asCopy] = world.rng.pick([
    [{ name: `staging-${world.scheduler.now}` }, false],
    [{ name: NAME }, true],
    [{ name: NAME, clusterId: production.site.clusterId }, true],
  ]);
  let copy = await restore(estate, destination, { mark: pickMark(estate), asCopy });
  if (world.violations.length > 0) return;
  await copy.work();
  if (world.rng.chance(0.25)) {
    copy.destroy();
    copy = await restore(estate, copy.site, { asCopy: true });
    if (world.violations.length > 0) return;
    await copy.work();
  }
  await pruneSources(copy);
  copy.destroy();
  world.note('copy made');
};

/** Deletes all that a cluster may delete of the clusters before it. */
async function pruneSources({ site }: Deployment): Promise<void> {
  const cluster = site.open();
  await applySourcesPrune(cluster, await planSourcesPrune(cluster, { keepFrom: Infinity }));
}

async function reportsReplacement({ site }: Deployment): Promise<boolean> {
  return (await assess(site.open())).findings.some(({ code }) => code === 'RESTORED_ELSEWHERE');
}

/** The old cluster keeps running for a while, and may still have clients. */
const move: Event = async (estate) => {
  const { world, production: old } = estate;
  const findLastMoment = () =>
    findLastCutTime({ repository: estate.bucket.open(), clusterId: old.site.clusterId });
  const before = await findLastMoment();
  const restored = await restore(estate, await pickConfiguration(estate), { mark: pickMark(estate) });
  if (world.violations.length > 0) return;
  await takeOver(estate, restored);
  world.require('a replaced cluster reports it', await reportsReplacement(old), 'assess does not say so');
  if (world.rng.chance(0.5)) {
    await old.work();
    estate.isContested = true;
  }
  old.destroy();
  await world.sleep(100);
  estate.hasRunBeside ||= (await findLastMoment()) > before;
  // An old cluster that outlives the new one may have been production all along.
  if (world.rng.chance(0.7)) await work(estate);
  else estate.isContested = true;
  world.note('production moved');
};

/** A rehearsal without `--as-copy` counts as a replacement. Production reports that, and the operator may correct it. */
const rehearseWithoutSayingSo: Event = async (estate) => {
  const { world, production } = estate;
  const rehearsal = await restore(estate, { name: NAME, clusterId: production.site.clusterId }, {});
  if (world.violations.length > 0) return;
  await rehearsal.work();
  world.require(
    'a replaced cluster reports it',
    await reportsReplacement(production),
    'assess does not say so',
  );
  await work(estate);
  await pruneSources(rehearsal);
  rehearsal.destroy();
  if (world.rng.chance(0.5)) {
    estate.isContested = true;
    return world.note('rehearsal left uncorrected');
  }
  await declareProduction(production.site.open());
  estate.rivals.push(rehearsal);
  world.require(
    'a rehearsal can be corrected',
    !(await reportsReplacement(production)),
    'production is still replaced',
  );
  world.note('rehearsal corrected');
};

/** Production never gets to report this rehearsal, so the restore must ask, whichever configuration it has. */
const rehearseWhileDown: Event = async (estate) => {
  const { world, production } = estate;
  production.destroy();
  await world.sleep(100);
  const rehearsal = await restore(estate, production.site, { mark: pickMark(estate) });
  if (world.violations.length > 0) return;
  await rehearsal.work();
  rehearsal.destroy();
  estate.isContested = true;
  await takeOver(estate, await restore(estate, await pickConfiguration(estate), {}));
};

/** The follower returns after an outage that was longer than the retention. The operator needs a time in the outage. */
const outage: Event = async (estate) => {
  const { world, production } = estate;
  await production.archive();
  production.stopFollower();
  await world.sleep(60_000);
  const mark = { at: world.scheduler.now, deployment: production, promisedAt: production.archivedUntil };
  await world.sleep(1_200);
  await production.append();
  await production.archive();
  production.destroy();
  const { archive, clock } = production.site.open();
  const ages = { now: clock.now(), periodMs: world.periodMs };
  await closeAbandonedPeriods(archive, ages);
  await pruneMoments(archive, { ...ages, keepMs: 30_000 });
  estate.marks = [mark];
  const restored = await restore(estate, await pickConfiguration(estate), { mark });
  await takeOver(estate, restored);
  world.note('time in an outage restored');
};

/**
 * After a total loss, automation sets up empty servers with the old id or a new one. An application without the
 * repository creates the logs again, and a follower runs. The operator notices, and restores production.
 */
const provisionAgain: Event = async (estate) => {
  const { world, bucket, production } = estate;
  production.destroy();
  await world.sleep(1_000);
  const site = new Site(world, bucket);
  site.name = NAME;
  const hasOldId = world.rng.chance(0.5);
  if (hasOldId) site.clusterId = production.site.clusterId;
  for (const id of site.servers.keys()) site.addServer(id, true);
  const provisioned = new Deployment(site);
  await provisioned.startWithoutRepository();
  await provisioned.follow();
  await world.sleep(3_000);
  const { findings } = await assess(site.open());
  const isReported = findings.some(({ code }) => code === (hasOldId ? 'CLUSTER_LOST' : 'CLUSTER_RECREATED'));
  world.require(
    'a total loss is reported despite new logs',
    isReported,
    `${findings.map(({ code }) => code)}`,
  );
  provisioned.destroy();
  estate.rivals.push(provisioned);
  const wasContested = estate.isContested;
  estate.isContested ||= !hasOldId;
  const restored = await restore(estate, site, { mark: pickMark(estate) });
  estate.isContested = wasContested;
  await takeOver(estate, restored);
  world.note(hasOldId ? 'logs created again' : 'cluster created again');
};

/** The clusters that production has replaced expire. Their times can no longer be asked for. */
const expire: Event = async (estate) => {
  await work(estate);
  await pruneSources(estate.production);
  estate.marks = estate.marks.filter(({ deployment }) => deployment === estate.production);
};

/** A restored cluster is replaced before its first moment. Its follower then records one, without any new entry. */
const moveTwice: Event = async (estate) => {
  const { world, production: first } = estate;
  first.destroy();
  await world.sleep(100);
  const second = await restore(estate, first.site, {});
  if (world.violations.length > 0) return;
  if (second.isUnrecorded) return await takeOver(estate, second);
  estate.former.push(first);
  estate.production = second;
  await takeOver(estate, await restore(estate, second.site, {}));
  await second.archive();
  estate.hasRunBeside = true;
  second.destroy();
  await world.sleep(100);
  await work(estate);
};

async function disturbRestore(estate: Estate, meanwhile: Request['meanwhile']): Promise<void> {
  const { world, production } = estate;
  production.destroy();
  await world.sleep(100);
  const restored = await restore(estate, production.site, { meanwhile });
  const fork = (await assess(restored.site.open())).findings.find(({ code }) => code === 'FORK');
  world.require('a restore leaves no fork', fork === undefined, `${fork?.message}`);
  await takeOver(estate, restored);
}

const rebuildDuringRestore: Event = (estate) =>
  disturbRestore(estate, async (site) => {
    if (await site.world.attempt(rebuild(site.open()))) site.world.note('rebuild during a restore');
  });

const loseDiskDuringRestore: Event = (estate) =>
  disturbRestore(estate, async (site) => {
    const { stage } = (await readRestoreState(site.open())) ?? {};
    if (stage !== 'copying') return;
    site.addServer(site.world.rng.pick([...site.servers.keys()]), false);
    site.world.note('disk lost during a restore');
  });

const loseMetaStoreDuringRestore: Event = async (estate) => {
  estate.production.destroy();
  await estate.world.sleep(100);
  await takeOver(estate, await restoreWithLostState(estate));
};

const restartServerDuringRestore: Event = async (estate) => {
  estate.production.destroy();
  await estate.world.sleep(100);
  await takeOver(estate, await restoreWithRestart(estate));
};

/** A restored cluster uploads a lost inherited object again, and is itself lost before its first moment. */
const loseInherited: Event = async (estate) => {
  const { world, bucket, production: first } = estate;
  first.destroy();
  await world.sleep(100);
  const { archive, clock } = first.site.open();
  const now = clock.now() + DAY_MS;
  await closeAbandonedPeriods(archive, { now });
  await pruneMoments(archive, { now, keepMs: 2 * DAY_MS });
  const second = await restore(estate, first.site, {});
  if (world.violations.length > 0) return;
  bucket.spoilOne(new RegExp(`${first.site.clusterId}/.*\\.entries$`));
  await prepareRestoredBackup(second.site.open());
  world.require('a backup replaces a lost object', await backUp(second.site.open()), 'it has failed');
  estate.former.push(first);
  estate.production = second;
  // The other moments may need the lost object.
  estate.marks = [];
};

/** Independent draws rarely reach these histories, so some seeds consist of one. */
const SEQUENCES: Readonly<Record<number, readonly Event[]>> = {
  8: [rebuildDuringRestore],
  9: [loseInherited],
  10: [loseDiskDuringRestore],
  12: [loseMetaStoreDuringRestore],
  13: [loseProduction, rehearseWithoutSayingSo],
  14: [rehearseWhileDown],
  16: [restartServerDuringRestore],
  19: [moveTwice],
};

const EVENTS: readonly Event[] = [
  rehearse,
  rehearse,
  move,
  move,
  loseProduction,
  rehearseWithoutSayingSo,
  outage,
  provisionAgain,
  expire,
];
