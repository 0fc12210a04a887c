import { afterAll, beforeAll, describe, test } from 'vitest';
import { Shop } from '../shop.ts';
import { Incident } from './incident.ts';

/**
 * Every repair replays the cluster's whole log, so only this many incidents share a cluster. The middle one
 * also restores it.
 */
const SEEDS_PER_CLUSTER = 10;

/** Defines a test for each seed. REPAIR_SEEDS selects other seeds, for example `7` or `1-10`. */
export function defineIncidents(defaultSeeds: string): void {
  const [first, last = first] = (process.env.REPAIR_SEEDS ?? defaultSeeds).split('-').map(Number);
  const seeds = Array.from({ length: last - first + 1 }, (_, index) => first + index);
  const findCluster = (seed: number): number => Math.ceil(seed / SEEDS_PER_CLUSTER);

  describe.for([...new Set(seeds.map(findCluster))])('on cluster %i', (cluster) => {
    let shop: Shop;

    beforeAll(async () => {
      shop = await Shop.create();
      await shop.start();
      await shop.follow();
    });

    afterAll(() => shop.stop());

    test.for(seeds.filter((seed) => findCluster(seed) === cluster))(
      'repairs or reports each damaged object, and changes nothing else (seed %i)',
      (seed) =>
        new Incident(shop, seed).run({ restoresCluster: seed % SEEDS_PER_CLUSTER === SEEDS_PER_CLUSTER / 2 }),
    );
  });
}
