import { assess } from '../../../../src/commands/assess/native.ts';
import type { ClusterId } from '../../../../src/core/ids.ts';
import { clusterId } from '../../../../src/core/ids.ts';
import { formatTime } from '../../../../src/core/moment.ts';
import { readRestoreState } from '../../../../src/log/restoreState.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { SimMetaStore } from '../../sim/metaStore.ts';
import type { SimProcess } from '../../sim/simProcess.ts';
import { rebuild, restoreTo } from '../commands.ts';
import { requireEntries } from '../oracle.ts';
import { acknowledgedBefore, includes, readAll } from '../record.ts';
import { Site } from '../site.ts';
import type { Estate, Mark } from './deployment.ts';
import { Deployment, haveClaims } from './deployment.ts';
import { restartServer } from './restarts.ts';

export interface Request {
  /** Undefined stands for `latest`. */
  readonly mark?: Mark | undefined;
  readonly asCopy?: boolean;
  /** The first attempt is killed while it copies, and this happens before the second. */
  readonly meanwhile?: (site: Site) => Promise<unknown>;
}

/** The configuration with which a restore is run. Without an id, it is a new one. */
export interface Destination {
  readonly name: string;
  readonly clusterId?: ClusterId;
}

function emptySite({ world, bucket, production }: Estate, { name, clusterId: id }: Destination): Site {
  const configured = id ?? clusterId(world.process('init').random.uuid());
  const site = new Site(world, bucket, { clusterId: configured, servers: production.site.servers });
  site.name = name;
  return site;
}

/**
 * Restores production's history onto empty servers, and checks the result. The first attempt may be killed or suspended, and
 * may have asked for another moment. A service and a follower may start at any step.
 */
export async function restore(
  estate: Estate,
  destination: Destination,
  request: Request,
): Promise<Deployment> {
  const { world } = estate;
  const { rng, scheduler } = world;
  estate.isConfigOutdated =
    destination.clusterId === undefined ||
    estate.former.some(({ site }) => site.clusterId === destination.clusterId);
  let site = emptySite(estate, destination);
  site.isReadOnly = rng.chance(0.1);
  let wanted = request.mark === undefined ? 'latest' : formatTime(request.mark.at);

  const interruption = request.meanwhile
    ? 'second failure'
    : rng.pick(['none', 'none', 'repeated', 'other moment']);
  let wake: (() => Promise<unknown>) | undefined;
  if (interruption === 'repeated') {
    const relative = request.mark && `${scheduler.now - request.mark.at}ms ago`;
    await runKilled(estate, site, relative ?? wanted, request);
    await world.sleep(rng.pick([20, 5_000]));
    if (relative && (await assess(site.open())).findings.some(({ code }) => code === 'RESTORE_UNFINISHED')) {
      wanted = relative;
      world.note('relative time repeated');
    }
  } else if (interruption === 'second failure') {
    await runKilled(estate, site, wanted, request);
    await world.sleep(5_000);
    await request.meanwhile(site);
  } else if (interruption === 'other moment') {
    const [mark] = rng.some(estate.marks, 1);
    const other = mark ? formatTime(mark.at) : 'latest';
    if (rng.chance(0.4)) wake = await runStalled(estate, site, other, request);
    else await runKilled(estate, site, other, request);
    await world.sleep(20);
  }

  let restored = new Deployment(site);
  const bystanders = startBystanders(restored, destination.clusterId);
  let plan = await world.attempt(runRestore(estate, site, wanted, request));
  if (plan === undefined && interruption === 'other moment') {
    plan = await world.attempt(runRestore(estate, site, wanted, { ...request, abandon: true }));
    if (plan !== undefined) world.note('restore abandoned');
  }
  await bystanders.stop();
  await wake?.();
  if (wake && plan) await requireNoLeftovers(site, plan.point.id);
  if (plan === undefined && interruption === 'other moment') {
    const isOpening = (await readRestoreState(site.open()))?.stage === 'opening';
    world.require('a restore can be abandoned until it opens its logs', isOpening, 'it was refused');
    restored.destroy();
    site = emptySite(estate, site);
    restored = new Deployment(site);
    plan = await world.attempt(runRestore(estate, site, wanted, request));
    world.note('disks emptied after a restore');
  }
  world.require('a restore succeeds', plan !== undefined, `the restore to ${wanted} failed`);
  restored.isUnrecorded = site.isReadOnly;
  site.isReadOnly = false;
  if (plan !== undefined) await check(estate, restored, request, plan.point.at);
  return restored;
}

/** The MetaStore is lost while the restore opens its logs. The operator then runs what `assess` advises. */
export async function restoreWithLostState(estate: Estate): Promise<Deployment> {
  const { world, production } = estate;
  const site = emptySite(estate, production.site);
  const process = world.process('restore');
  const step = world.rng.pick([/^compareAndSet 1/, /^compareAndSet 2/, /^activate/]);
  process.beforeCall = (what) => {
    if (!step.test(what)) return;
    process.beforeCall = undefined;
    process.killAtCall(world.rng.between(1, 8), world.rng.chance(0.5));
  };
  await process.whileAlive(world.attempt(runRestore(estate, site, 'latest', {}, process)));
  await world.sleep(5_000);
  const { point } = await readRestoreState(site.open());
  site.metaStore = new SimMetaStore('metastore', new MemoryMetaStore(), () => {});
  for (let round = 0; round < 3; round += 1) {
    const { verb, args } = (await assess(site.open())).next?.command ?? {};
    if (verb === 'rebuild-metastore') await rebuild(site.open());
    if (verb !== 'restore') continue;
    const plan = await world.attempt(runRestore(estate, site, args[1], {}));
    world.require('a restore succeeds', plan !== undefined, 'the advised restore failed');
  }
  world.note('MetaStore lost during a restore');
  const restored = new Deployment(site);
  if (world.violations.length === 0) await check(estate, restored, {}, point.at);
  return restored;
}

/** A server goes down and the store may refuse some requests, but the restore must succeed at its first attempt. */
export async function restoreWithRestart(estate: Estate): Promise<Deployment> {
  const { world, production } = estate;
  const site = emptySite(estate, production.site);
  const process = world.process('restore');
  const checkCopies = restartServer(site, process);
  site.bucket.failureRate = world.rng.pick([0, 0.1, 0.2]);
  const plan = await world.attempt(runRestore(estate, site, 'latest', {}, process));
  site.bucket.failureRate = 0;
  world.require('a restore succeeds', plan !== undefined, 'it failed after a server went down');
  const restored = new Deployment(site);
  if (plan === undefined) return restored;
  await checkCopies();
  await check(estate, restored, {}, plan.point.at);
  return restored;
}

/** If the command asks which history to restore, the operator recognizes production by its description. */
async function runRestore(estate: Estate, site: Site, wanted: string, options, given?: SimProcess) {
  const { world, production, isContested, isConfigOutdated, hasRunBeside } = estate;
  // The calls of a process take time, so that the bystanders get to run between them.
  const process = given ?? world.process('restore');
  const { asCopy = false, abandon = false } = options;
  // The caller passes a process only to kill or suspend it, or to stop a server meanwhile.
  const request = { asCopy, abandon, isUndisturbed: given === undefined };
  try {
    return await restoreTo(site, wanted, request, process);
  } catch (error) {
    if (error.context?.histories === undefined) throw error;
    const from = production.site.clusterId;
    world.note('history chosen');
    const ids = error.context.histories.map((one) => one.clusterId);
    const mayAsk = isContested || ((isConfigOutdated || hasRunBeside) && haveClaims(estate, ids));
    world.require('a copy never affects production', mayAsk, error.message);
    world.require('production is among the choices', ids.includes(from), error.message);
    return await restoreTo(site, wanted, { ...request, from }, process);
  }
}

/** Kills a restore at some call before it has finished. */
async function runKilled(estate: Estate, site: Site, wanted: string, request: Request): Promise<void> {
  const { world } = estate;
  const process = world.process('restore');
  const step = request.meanwhile
    ? /^repair/
    : world.rng.pick([
        /^putIfAbsent/,
        /^admit/,
        /^state/,
        /^provision/,
        /^repair/,
        /^repair/,
        /^compareAndSet 1/,
      ]);
  process.beforeCall = (what) => {
    // A site with read-only access never gets to write an object.
    if (!step.test(what) && !what.startsWith('compareAndSet 1')) return;
    process.beforeCall = undefined;
    process.killAtCall(world.rng.between(1, request.meanwhile ? 12 : 3), world.rng.chance(0.5));
  };
  await process.whileAlive(world.attempt(runRestore(estate, site, wanted, request, process)));
  world.note(process.dead ? 'restore killed' : 'restore ended before the kill');
}

/** Suspends a restore while it copies. The result lets it continue, and waits for its end. */
async function runStalled(estate: Estate, site: Site, wanted: string, request: Request) {
  const { world } = estate;
  const process = world.process('restore');
  const step = world.rng.pick([/^provision/, /^seal/, /^repair/]);
  let resume = () => {};
  const stalled = new Promise<void>((resolve) => {
    process.beforeCall = (what) => {
      if (!step.test(what)) return;
      process.beforeCall = undefined;
      process.stallUntil(new Promise((done) => (resume = done)));
      world.note('restore stalled');
      resolve();
    };
  });
  const run = world.attempt(runRestore(estate, site, wanted, request, process));
  await Promise.race([stalled, run]);
  return () => {
    resume();
    return run;
  };
}

async function requireNoLeftovers(site: Site, point: string): Promise<void> {
  for (const server of site.open().logServers.values())
    for await (const { state } of server.inventory()) {
      const { point: of = point } = state?.descriptor.restored ?? {};
      site.world.require('an abandoned restore leaves no loglet', of === point, server.serverId);
    }
}

/** A service that creates its log at each start, and a follower. Both read the configuration that the restore edits. */
function startBystanders(deployment: Deployment, lostId: ClusterId | undefined) {
  const { site } = deployment;
  const { world } = site;
  let isOver = false;
  const service = async () => {
    while (!isOver) {
      const client = site.client(world.logIds.at(-1), world.process('service'));
      const created = await world.attempt(client.create({ clusterId: site.clusterId }));
      world.require('a service cannot create a log that is being restored', created === undefined, 'it did');
      await world.sleep(world.rng.between(5, 40));
    }
  };
  const follower = async () => {
    while (!isOver && site.clusterId === lostId) await world.sleep(5);
    await world.sleep(world.rng.between(0, 150));
    if (!site.isReadOnly) await deployment.follow();
  };
  const running = Promise.all([world.rng.chance(0.4) && service(), world.rng.chance(0.4) && follower()]);
  return {
    async stop() {
      isOver = true;
      await running;
    },
  };
}

async function check(estate: Estate, restored: Deployment, { mark }: Request, at: number): Promise<void> {
  const { world, production } = estate;
  const { deployment, promisedAt } = mark ?? { deployment: production, promisedAt: production.archivedUntil };
  const { entries } = deployment.record;
  const found = await readAll(restored.site);
  const foreign = found.filter((entry) => !includes(entries, entry)).map(({ text }) => text);
  world.require('a restore holds only the history that was asked for', foreign.length === 0, foreign.join());
  const owed = acknowledgedBefore(entries, Math.max(at, promisedAt));
  requireEntries(world, 'a restore holds the history that was asked for', { owed, found });
  const later = entries.filter((entry) => entry.sentAt > mark?.at + 1_100 && includes(found, entry));
  world.require('a restore holds nothing after the requested time', later.length === 0, `${later[0]?.text}`);
  restored.record.entries.push(...found);
  world.note(mark ? 'time restored' : 'latest restored');
}
