import { expect, test } from 'vitest';
import { runTrial } from '../../../support/obedient/moves.ts';
import { describeWith } from '../../../support/programs.ts';
import { takeTurns } from '../../../support/rotation.ts';

describeWith('s3', 'an operator who only obeys', () => {
  const hasTurn = takeTurns('an interrupted move', 2);

  test.runIf(hasTurn())(
    'finishes a switchover that was killed after the seal, starting from production',
    async () => {
      const trial = { move: 'switchover', mishap: 'kill', seed: 0 } as const;
      const { serving, screens } = await runTrial({
        ...trial,
        startsAt: 'east',
        chooseStep: () => 'adopt the ends',
      });
      expect(serving).toBe('west');
      expect(screens[1]).toContain('SWITCHOVER_UNFINISHED');
    },
  );

  test.runIf(hasTurn())(
    'returns to production after `standby abandon` was killed in its last step',
    async () => {
      const { serving } = await runTrial({
        move: 'abandon',
        mishap: 'kill',
        seed: 0,
        startsAt: 'west',
        chooseStep: () => 'withdraw the record',
      });
      expect(serving).toBe('east');
    },
  );
});
