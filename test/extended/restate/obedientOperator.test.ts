import { expect, test } from 'vitest';
import { drawTrial, runTrial } from '../../support/obedient/moves.ts';
import { describeWith } from '../../support/programs.ts';

/** `OBEY_SEEDS=0-11` interrupts every step of both plans once. */
const [FIRST = 0, LAST = FIRST] = (process.env.OBEY_SEEDS ?? '0-11').split('-').map(Number);
const SEEDS = Array.from({ length: LAST - FIRST + 1 }, (_, index) => FIRST + index);

describeWith('s3', 'an operator who only obeys', () => {
  test('finds production resumed after Ctrl-C in the pause of a switchover', async () => {
    const trial = { move: 'switchover', mishap: 'stalled repository', step: 'stop production' } as const;
    const { screens } = await runTrial({ ...trial, startsAt: 'west', afterMs: 0 });
    expect(screens[0]).toContain('production is no longer paused');
  });

  test('keeps a production that returns before the standby has leaders', async () => {
    const trial = { move: 'promote', mishap: 'return of production', step: 'elect leaders' } as const;
    const { serving, west } = await runTrial({ ...trial, startsAt: 'east', afterMs: 0 });
    expect(serving).toBe('east');
    const { runs } = await west.ask('runs', 'list');
    expect((await west.ask('runs', 'resume', runs[0].runId)).error.message).toContain('was abandoned');
    await west.cli.must(0, 'empty-nodes', '--set-aside', west.names.join(), '--apply', '--yes');
    await west.caughtUp();
  });

  for (const move of ['switchover', 'promote'] as const)
    for (const trial of SEEDS.map((seed) => drawTrial(move, seed)))
      test(`recovers from seed ${trial.step} of ${move}: ${trial.mishap}, in the ${trial.startsAt}`, async () => {
        await runTrial(trial);
      });
});
