import { afterAll, beforeAll, test } from 'vitest';
import { Incident } from '../../support/restate/incident/incident.ts';
import { Shop } from '../../support/restate/shop.ts';

/** REPAIR_SEEDS selects other seeds, for example `7` or `1-100`. */
const [FIRST, LAST = FIRST] = (process.env.REPAIR_SEEDS ?? '1-10').split('-').map(Number);
const SEEDS = Array.from({ length: LAST - FIRST + 1 }, (_, index) => FIRST + index);
/** A restore of the cluster takes as long as several incidents. */
const SEEDS_PER_RESTORE = 10;

const shop = await Shop.create();

beforeAll(async () => {
  await shop.start();
  await shop.follow();
});

afterAll(() => shop.stop());

test.for(SEEDS)(
  'repairs or reports each damaged object, and changes nothing else (seed %i)',
  async (seed) => {
    await new Incident(shop, seed).run({ restoresCluster: seed % SEEDS_PER_RESTORE === 0 });
  },
);
