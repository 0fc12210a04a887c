import { expect, test } from 'vitest';
import { Build, CHECKOUT } from '../support/compat/build.ts';
import { openFixture } from '../support/compat/fixtures.ts';
import { validated } from '../support/inProcess.ts';

test('drill run --repeat continues the records of dda11f9d, which that release can still verify', async () => {
  const { dir } = await openFixture('dda11f9d', 'drills');
  const current = new Build(CHECKOUT);
  const line = `drill run lost-metastore --repeat 2 --seed 7 --report ${dir} --json`;
  const { stdout } = await current.must([0], line.split(' '));
  expect(validated('drill-run', stdout)).toMatchObject({
    runs: [{ seed: 7 }, { seed: 8 }],
    summary: { runs: 2, held: 2 },
    records: [expect.stringMatching(/-7$/), expect.stringMatching(/-8$/)],
  });
  for (const build of [current, await Build.ofCommit('dda11f9d')]) {
    const verified = await build.must([0], ['drill', 'verify-records', dir, '--json']);
    expect(JSON.parse(verified.stdout).records).toHaveLength(4);
  }
});
