import { describe, test } from 'vitest';
import { checkIncident } from '../../../support/hosts/drawnSite.ts';
import { drawIncident } from '../../../support/hosts/incident.ts';
import { chooseSeeds } from '../../../support/hosts/recovery.ts';
import { describeWith } from '../../../support/programs.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

describeWith(['hosts', 'etcd', 'zookeeper', 'tmux'], 'a site whose rehearsal has passed is recovered', () => {
  describe.each(['etcd', 'zookeeper'] as const)('%s', (product) => {
    for (const seed of chooseSeeds(1, 2)) {
      const incident = drawIncident(product, seed, new SeededRandom(seed));
      const { fates, control, isGuided, habit = 'no habit' } = incident;
      test(`seed ${seed}: ${fates.join(', ')}; ${habit}; ${control}, ${isGuided ? 'guide' : 'command'}`, () =>
        checkIncident(incident));
    }
  });
});
