import { expect, test } from 'vitest';
import { differencesOfAKill } from '../../../simulation/killed.ts';

const SEEDS = Number(process.env.VLOG_DR_SEEDS ?? 15);

test.each(['calm', 'quorums', 'repository', 'slowwriter'])(
  'a recovery that is killed at a random call and rerun ends like an uninterrupted one: %s',
  async (profile) => {
    const differing: string[] = [];
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const differences = await differencesOfAKill(profile, seed);
      if (differences.length > 0) differing.push(`${seed}: ${differences.join('\n')}`);
    }
    expect(differing).toEqual([]);
  },
);
