import { assess } from '../../../../src/commands/assess/native.ts';
import { holds } from '../../../../src/core/archive.ts';
import { applySourcesPrune, planSourcesPrune } from '../../../../src/engines/native/backup/pruneReplaced.ts';
import { readRegisters } from '../../../../src/engines/native/cluster.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import { readRestoreState } from '../../../../src/log/restoreState.ts';
import { listStored } from '../../../../src/repository/native/moments/stored.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { SimMetaStore } from '../../sim/metaStore.ts';
import { Bucket } from '../bucket.ts';
import { backUp, prune, rebuildWithLoss, repair, restoreTo } from '../commands.ts';
import { replaceDisks } from '../incidents.ts';
import { requireEntries } from '../oracle.ts';
import {
  acknowledgedBefore,
  includes,
  type KnownEntry,
  outside,
  readAll,
  withoutTrimmed,
} from '../record.ts';
import { compact } from '../routine.ts';
import { Site } from '../site.ts';
import type { BackupWorld } from '../world.ts';
import { Deployment } from './deployment.ts';

type Event = (deployment: Deployment) => Promise<unknown>;

/** Runs a history of total losses, in which accidents strike while `--append-first` is still copying. */
export async function runAppendFirst(world: BackupWorld): Promise<void> {
  const { rng } = world;
  let current = new Deployment(new Site(world, await Bucket.create(world)));
  await current.site.createLogs();
  for (const event of [append, ...rng.some([append, trim, reconfigure], 2), append]) await event(current);
  await backUp(current.site.open());
  if (world.hasRottenMerge) await storeRottenMerges(current);
  await current.work();

  for (let losses = rng.pick([1, 1, 2, 3]); losses > 0 && world.violations.length === 0; losses -= 1) {
    const lost = current;
    lost.destroy();
    await world.sleep(100);
    current = new Deployment(new Site(world, lost.site.bucket, lost.site));
    const copy = await openLogs(current.site);
    await adopt(lost, current);
    // Damage would make the next restore need a consent, so only the last one meets it.
    const damage = losses === 1 && !world.hasRottenMerge && rng.chance(0.35) ? [rot] : [];
    for (const event of [...rng.some(EVENTS, rng.between(1, 3)), ...damage]) {
      if (rng.chance(0.2)) void copy.resume();
      world.note(`while copying: ${event.name}`);
      await event(current);
    }
    if (losses === 1 || rng.chance(0.3)) await finishCopy(current, copy);
    else world.note('while copying: total loss');
    if (losses > 1) await current.work();
    copy.process.kill();
  }
  current.destroy();
}

/** The parts of each damaged object stay intact, so no entry may be lost. */
async function storeRottenMerges(deployment: Deployment): Promise<void> {
  const { site } = deployment;
  await deployment.append();
  await backUp(site.open());
  const { archive } = site.open();
  for (const logId of site.world.logIds)
    for (const [logletId, { objects }] of await listStored(archive, logId)) {
      const parts = objects.slice(-2);
      if (parts.length < 2 || parts[0].to !== parts[1].from) continue;
      const entries = await Promise.all(parts.map((part) => archive.readObject(logId, logletId, part)));
      site.bucket.rotsMerges = true;
      await archive.putObject(
        logId,
        logletId,
        entries.flatMap((one) => [...one]),
      );
    }
}

/** Runs the restore until it is suspended in its copy. An earlier run may have been killed. */
async function openLogs(site: Site) {
  const { world } = site;
  const { rng } = world;
  if (rng.chance(0.3)) {
    const killed = world.process('restore');
    const step = rng.pick([/^provision/, /\.inherited$/, /^compareAndSet log/, /^activate/]);
    killed.beforeCall = (what) => {
      if (!step.test(what)) return;
      killed.beforeCall = undefined;
      killed.killAtCall(rng.between(1, 6), rng.chance(0.5));
    };
    await killed.whileAlive(restoreTo(site, 'latest', { appendFirst: rng.chance(0.8) }, killed));
    await world.sleep(100);
  }
  const process = world.process('restore');
  let calls = rng.between(1, 8);
  let wake = () => {};
  const stalled = new Promise<void>((resolve) => {
    process.beforeCall = (what) => {
      calls -= what.startsWith('repair') ? 1 : 0;
      if (calls > 0) return;
      process.beforeCall = undefined;
      process.stallUntil(new Promise((done) => (wake = done)));
      resolve();
    };
  });
  const run = world.attempt(restoreTo(site, 'latest', { appendFirst: true }, process));
  await Promise.race([stalled, run]);
  const { stage } = await readRestoreState(site.open());
  world.require('the logs are open before the copy', stage === 'finished', `the stage is ${stage}`);
  const resume = () => {
    wake();
    return run;
  };
  return { process, resume };
}

async function adopt({ record, archivedUntil }: Deployment, restored: Deployment): Promise<void> {
  const { world } = restored.site;
  const found = await readAll(restored.site);
  const owed = acknowledgedBefore(withoutTrimmed(record.entries, record.trims), archivedUntil);
  requireEntries(world, 'the history can be read before it is copied', { owed, found });
  restored.record.entries.push(...found);
}

/** The restore continues, or it is killed. The operator then repairs, and gives up only what `assess` calls lost. */
async function finishCopy(deployment: Deployment, copy: Awaited<ReturnType<typeof openLogs>>): Promise<void> {
  const { site, record } = deployment;
  const { world, bucket } = site;
  const owed = withoutTrimmed(record.entries, record.trims);
  if (world.rng.chance(0.4)) copy.process.kill();
  else if ((await copy.resume())?.exit === 0) {
    requireEntries(world, 'a restore succeeds only with every entry on the servers', {
      owed,
      found: await readFromServers(site),
    });
    world.note('copy finished by the restore');
  }
  for (let round = 0; round < 4; round += 1) {
    const codes = (await assess(site.open())).findings.map(({ code }) => code);
    if (codes.includes('SEGMENT_LOST'))
      await verify(site.open(), { release: true, acceptLoss: (logs) => new Set(logs) });
    else if (!codes.includes('SEGMENT_ONLY_IN_REPOSITORY')) break;
    await repair(site.open());
  }
  const found = await readFromServers(site);
  requireEntries(world, 'only damaged entries become a gap', {
    owed: outside(owed, [...bucket.damage.values()]),
    found,
  });
  for (const { logId, segments } of await readRegisters(site.metaStore.registers)) {
    const gaps = segments.flatMap(({ lost = [] }) => lost);
    const isExplained = (entry: KnownEntry) =>
      entry.logId !== logId || includes(found, entry) || holds(gaps, entry.position);
    world.require('a gap is recorded', owed.every(isExplained), `log ${logId} has another one`);
  }
}

async function readFromServers(site: Site): Promise<KnownEntry[]> {
  const { bucket } = site;
  site.bucket = await Bucket.create(site.world);
  const found = await readAll(site);
  site.bucket = bucket;
  return found;
}

const append: Event = async (deployment) => {
  const { entries } = deployment.record;
  const before = entries.length;
  await deployment.append();
  deployment.site.world.require('appends work during the copy', entries.length > before, 'none did');
};

const trim: Event = ({ site, record }) =>
  compact({ world: site.world, site, record }, site.world.process('trim'));

const reconfigure: Event = async ({ site }) => {
  for (const logId of site.world.logIds) await site.client(logId).reconfigure();
};

const pruneEverything: Event = async (deployment) => {
  await deployment.work();
  const cluster = deployment.site.open();
  await prune(cluster, { keep: 1, keepMs: 0, graceMs: 0 }, async () => {});
  await applySourcesPrune(cluster, await planSourcesPrune(cluster, { keepFrom: Infinity }));
};

const loseServer: Event = async (deployment) => {
  const { site } = deployment;
  await replaceDisks(site, [site.world.rng.pick([...site.servers.keys()])]);
  await reconfigure(deployment);
};

const loseMetaStore: Event = async (deployment) => {
  const { site } = deployment;
  deployment.stopFollower();
  site.metaStore = new SimMetaStore('new metastore', new MemoryMetaStore(), () => {});
  await rebuildWithLoss(site.open(), []);
};

/** A follower records no moment of a log with unreadable entries, so this is always the last event. */
const rot: Event = async ({ site }) =>
  site.bucket.damageOne(site.world.rng.pick(['deleted', 'rotten', 'aborted']));

const EVENTS: readonly Event[] = [append, trim, reconfigure, pruneEverything, loseServer, loseMetaStore];
