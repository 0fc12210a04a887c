import { describe, expect, test } from 'vitest';
import {
  checkRecovery,
  chooseSeeds,
  killedAfter,
  withDriver,
  withPastedCommands,
} from '../../../support/hosts/recovery.ts';
import { describeWith } from '../../../support/programs.ts';
import { rotate } from '../../../support/rotation.ts';

/** With these settings, a run makes at least `CALLS` ssh calls. */
const KILLED_SITE = { etcd: { settings: 'flags', survivor: 'runs' }, zookeeper: {} } as const;
const CALLS = { etcd: 9, zookeeper: 7 };

const ROUTES = ['ssh', 'killed', 'pasted'] as const;

describeWith(['hosts', 'etcd', 'zookeeper'], 'force-new-cluster on hosts with systemd', () => {
  describe.each(['etcd', 'zookeeper'] as const)('%s', (product) => {
    const routes = rotate(`recovery of ${product}`, ROUTES, process.env.HOST_SEEDS ? ROUTES.length : 1);
    const seedsFor = (route: (typeof ROUTES)[number], usual: number) =>
      routes.includes(route) ? chooseSeeds(usual) : [];

    test.each(seedsFor('ssh', 1))('recovers through ssh, seed %i', async (seed) => {
      expect(await checkRecovery(product, seed, withDriver)).toMatchObject({
        hands: 'tool',
        start: 'survivor',
      });
    });

    test.each(seedsFor('killed', 3))(
      'recovers in a run that is killed and resumed, seed %i',
      async (seed) => {
        await checkRecovery(
          product,
          seed,
          killedAfter(1 + (seed % CALLS[product]), 'resume'),
          KILLED_SITE[product],
        );
      },
    );

    test.each(seedsFor('pasted', 2))('recovers with pasted commands, seed %i', async (seed) => {
      const result = await checkRecovery(product, seed, withPastedCommands);
      expect(result).toMatchObject({ hands: 'operator', start: 'survivor' });
    });
  });
});
