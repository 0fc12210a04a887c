import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../support/compat/build.ts';
import { listWriters, openFixture } from '../../../support/compat/fixtures.ts';
import type { WrittenContents } from '../../../support/compat/restateArchive.ts';
import { startRestateNode } from '../../../support/compat/restateNode.ts';
import { describeWith } from '../../../support/programs.ts';
import { takeTurns } from '../../../support/rotation.ts';
import { startS3 } from '../../../support/s3/s3.ts';

/** The archives of Restate clusters. Each release wrote its own, and a real node loads the restored data. */

const WRITERS = listWriters('restate-archive');
const MOMENTS = [
  ['a time, from the first base and the chunks', /^\d{4}-/],
  ['a restore point', /^saved$/],
  ['the latest moment, from the batches', /^latest$/],
] as const;

test('the releases that introduced a format of the archive have a fixture of it', () => {
  expect(WRITERS).toEqual(expect.arrayContaining(['364d43e1', 'd245e23f', 'bf3ed296']));
});

for (const release of WRITERS)
  describeWith('s3', `the Restate archive that ${release} wrote`, () => {
    const hasTurn = takeTurns(`Restate moments of ${release}`, MOMENTS.length);

    for (const [moment, pattern] of MOMENTS)
      test.runIf(hasTurn())(`restores ${moment}`, async () => {
        const operator = await openFixture(release, 'restate-archive');
        const written: WrittenContents = JSON.parse(
          await readFile(join(operator.dir, 'written.json'), 'utf8'),
        );
        const [to, contents] = Object.entries(written).find(([name]) => pattern.test(name));
        expect(contents.state.length).toBeGreaterThan(20);

        const s3 = await startS3();
        vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
        vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
        onTestFinished(() => void vi.unstubAllEnvs());
        const node = await startRestateNode(operator.dir, {
          s3,
          bucket: await s3.newBucket(),
          isEmpty: true,
        });
        onTestFinished(() => node.stop());
        await until('the empty node', async () =>
          (await operator.run('assess', 3, 4, 5)).stdout.includes('restore'),
        );
        if (to === 'latest') await operator.run('backups verify');

        expect(await operator.json(`restore --to ${to} --apply --yes`)).toMatchObject({ verdict: 'proven' });
        expect(await until('the partitions', node.read)).toEqual(contents);
      });
  });
