import { type Estate, type Generation, listRunning, type Step } from './estate.ts';
import { run } from './product.ts';
import {
  appendEntries,
  archive,
  backUpData,
  listDataObjects,
  namePoint,
  storeMoreSmallObjects,
  work,
} from './routine.ts';
import { checkRules, writeOffLosses } from './rules.ts';
import { finishCopies } from './successions.ts';

/** Objects vanish or rot while the servers still have every entry, so a repair must give a restorable backup again. */

export type Repairer = 'follower' | 'backup';

async function deleteAndRepair(
  estate: Estate,
  matches: (name: string, storedAt: number) => boolean,
  by?: Repairer,
) {
  const { world, access, production } = estate;
  const repairer = by ?? world.rng.pick(['follower', 'backup']);
  await finishCopies(estate);
  if (estate.isOver) return;
  const strike = async () => {
    const deleted = access.store.deleteAll(matches);
    if (deleted.length > 0)
      world.note(`objects deleted, and repaired by the ${repairer}`, deleted.join('\n'));
  };
  if (repairer === 'follower') {
    await appendEntries(estate, production);
    await archive(estate, production, { meanwhile: strike, checksForMs: 4_000 });
    await writeOffLosses(estate);
  } else {
    await strike();
    await writeOffLosses(estate);
    await checkRules(estate, false);
    await repair(estate, production);
  }
  if (estate.copy !== undefined) await repair(estate, estate.copy);
}

/** The steps that `backups verify` advises. */
async function repair(estate: Estate, cluster: Generation): Promise<void> {
  if (estate.isOver) return;
  await run(cluster.site, 'backups verify', { data: true });
  if (await backUpData(estate, cluster)) await work(estate, cluster);
}

/** An administrator tidies the bucket, and deletes the folders of some or all earlier clusters. */
export async function deleteFolders(estate: Estate, by?: Repairer): Promise<void> {
  const { world, former } = estate;
  const clusters = by === undefined && world.rng.chance(0.4) ? world.rng.some(former, 1) : former;
  const ids: string[] = clusters.map(({ site }) => site.clusterId);
  await deleteAndRepair(estate, (name) => ids.includes(name.split('/')[1]), by);
}

/** An expiry rule deletes the objects in the clusters' folders that are older than one of the backups. */
export async function expireObjects(estate: Estate, by?: Repairer): Promise<void> {
  const { at } = estate.world.rng.pick(estate.backups);
  const folders = /^(clusters|moments|restore-points)\//;
  await deleteAndRepair(estate, (name, storedAt) => folders.test(name) && storedAt < at + 1_000, by);
}

async function rot(estate: Estate, names: readonly string[]): Promise<void> {
  for (const name of estate.world.rng.some(names, 1)) {
    estate.access.store.rot(name);
    estate.world.note(
      estate.access.store.hasLocks ? 'object rotten under Object Lock' : 'object rotten',
      name,
    );
  }
  await writeOffLosses(estate, { leavesTraces: true });
}

export const rotObject: Step = async (estate) => {
  await finishCopies(estate);
  if (estate.isOver) return;
  await rot(estate, listDataObjects(estate));
  await checkRules(estate, false);
  for (const cluster of listRunning(estate)) await repair(estate, cluster);
};

/** One of the small objects rots, and only the scheduled backups run. One of them may read it for a merge. */
export const rotBeforeMerge: Step = async (estate) => {
  const { world, production } = estate;
  const folder = `${production.site.clusterId}/data/${world.logIds[0]}/`;
  await rot(
    estate,
    listDataObjects(estate).filter((name) => name.includes(folder)),
  );
  await storeMoreSmallObjects(estate);
  if (!estate.isOver) await namePoint(estate);
};
