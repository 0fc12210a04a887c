import { MAX_POSITION, type ServerId, serverId } from '../../../src/core/ids.ts';
import { judge } from '../../../src/engines/native/observe/clusterState.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { planned } from '../../support/recovery.ts';
import { Bucket } from './bucket.ts';
import { admit, repair, repairIfCritical, restoreLog, retire } from './commands.ts';
import { acceptLosses, failOver, type Incident, pickNodeset, replaceDisks, scrub } from './incidents.ts';
import { type History, requireEntries } from './oracle.ts';
import { outside, readAll, withoutTrimmed } from './record.ts';
import { takeBackup } from './routine.ts';

/** The old repository is deleted. Restored entries survive that only if a repair has copied them to servers. */
export const changeRepository: Incident = async (history) => {
  const { world, site } = history;
  const isRepaired = world.rng.chance(0.5);
  if (isRepaired) {
    await scrub(history);
    await acceptLosses(history);
    await repair(site.open());
  } else if (world.rng.chance(0.5)) await interruptRepair(history);
  site.bucket = await Bucket.create(world);
  history.backup = undefined;
  history.points = [];
  const owed = isRepaired ? history.record.entries : await listSafe(history);
  // The copies of an interrupted repair are safe, but readers use them only once a repair has recorded them.
  if (!isRepaired) await repairIfCritical(site.open());
  const invariant = isRepaired ? 'a repaired log needs no repository' : 'safe positions can be read';
  requireEntries(world, invariant, { owed, found: await readAll(site) });
};

/** Kills a repair after it has made its copies, and before it records them in the chain. */
export async function interruptRepair(
  { world, site }: History,
  replace: readonly ServerId[] = [],
): Promise<void> {
  const process = world.process('repair');
  process.beforeCall = (what) => {
    if (what.startsWith('compareAndSet')) process.kill();
  };
  await process.whileAlive(repair(site.open(process), replace));
}

/** Lists the acknowledged entries that `assess` reports as safe. */
export async function listSafe({ site, record }: History) {
  const safe = (await judge(site.open())).state.logs.flatMap(({ logId, rebuilt }) =>
    rebuilt.loss.safe.map(({ from, to = MAX_POSITION }) => ({ logId, from, to })),
  );
  const unsafe = outside(record.entries, safe);
  return withoutTrimmed(record.entries, record.trims).filter((entry) => !unsafe.includes(entry));
}

/** A segment is restored while its servers are away. They return, and are retired after an object has rotted. */
const restoreAndRetire: Incident = async (history) => {
  const { world, site } = history;
  await failOver(history);
  await takeBackup(history);
  const ids = await pickNodeset(history);
  for (const id of ids) site.servers.get(id)?.kill();
  for (const logId of world.logIds) await world.attempt(restoreLog(site.open(), logId, false));
  site.startAll();
  site.bucket.damageOne('rotten');
  const owed = await readAll(site);
  for (const id of ids) {
    for (const logId of world.logIds) await site.client(logId).reconfigure({ exclude: [id] });
    if ((await world.attempt(retire(site.open(), id))) !== true) break;
    site.servers.delete(id);
    site.addServer(serverId(`${id}n`));
    await admit(site.open(), serverId(`${id}n`));
    world.note('server retired', id);
  }
  requireEntries(world, 'a retirement without consent loses nothing', { owed, found: await readAll(site) });
};

/** Replacing every disk is expensive to simulate, so only the smallest clusters do it, before any loss. */
const replaceEveryDisk: Incident = async ({ world, site }) => {
  if (world.servers > 3 || world.hasLostDisks || 'server retired' in world.outcomes) return;
  const owed = await readAll(site);
  const maintain = async () => {
    for (const logId of world.logIds) await site.client(logId).reconfigure();
    await repair(site.open());
  };
  await maintain();
  for (const id of site.servers.keys()) {
    await replaceDisks(site, [id]);
    await maintain();
  }
  requireEntries(world, 'maintenance loses nothing', { owed, found: await readAll(site) });
  const { logs } = await planned({ ...site.open(), metaStore: new MemoryMetaStore() });
  for (const { logId, verdict } of logs)
    world.require('maintenance keeps a rebuild provable', verdict === 'proven', `${logId} is ${verdict}`);
  world.note('every disk replaced');
};

export const MAINTENANCE: readonly Incident[] = [changeRepository, restoreAndRetire, replaceEveryDisk];
