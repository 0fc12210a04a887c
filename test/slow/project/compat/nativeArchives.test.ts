import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { Operator } from '../../../support/compat/build.ts';
import { listWriters, startFixture } from '../../../support/compat/fixtures.ts';
import { MEMBERS, type WrittenEntries } from '../../../support/compat/nativeArchives.ts';
import { takeTurns } from '../../../support/rotation.ts';

/** The repositories of native clusters that have lost all their disks. Each release wrote its own. */

async function start(release: string, fixture: string) {
  const operator = await startFixture(release, fixture, MEMBERS);
  const written: WrittenEntries = JSON.parse(await readFile(join(operator.dir, 'written.json'), 'utf8'));
  return { operator, written };
}

async function expectRestored(operator: Operator, written: WrittenEntries, to: string, flags = '') {
  await operator.run(`restore --to ${to} --apply --yes${flags}`);
  expect(Object.keys(written[to])).toEqual(['1', '2']);
  for (const [logId, texts] of Object.entries(written[to]))
    expect((await operator.run(`log read ${logId}`)).stdout.split('\n')).toEqual([...texts, '']);
}

test('the releases that introduced a format have a fixture of it', () => {
  expect(listWriters('moments')).toEqual(expect.arrayContaining(['c35f2046', '8c23ed74', 'bf3ed296']));
  expect(listWriters('rotated-keys')).toEqual(expect.arrayContaining(['3c403f12', '8c23ed74', 'bf3ed296']));
  expect(listWriters('crashed')).toEqual(expect.arrayContaining(['d245e23f', 'bf3ed296']));
});

describe.each(listWriters('moments'))('the archive that %s wrote', (release) => {
  const hasTurn = takeTurns(`moments of ${release}`, 3);

  test.runIf(hasTurn())('restores the latest moment, from an open period of a restored cluster', async () => {
    const { operator, written } = await start(release, 'moments');
    await expectRestored(operator, written, 'latest');
    await operator.run('backups verify');
  });

  test.runIf(hasTurn())('restores an early moment of the replaced cluster, with --append-first', async () => {
    const { operator, written } = await start(release, 'moments');
    const time = Object.keys(written).find((to) => /^\d{4}-/.test(to));
    await expectRestored(operator, written, time, ' --append-first');
  });

  test.runIf(hasTurn())('restores a restore point of the replaced cluster', async () => {
    const { operator, written } = await start(release, 'moments');
    await expectRestored(operator, written, 'before-the-loss');
  });
});

describe.each(listWriters('rotated-keys'))('the repository whose keys %s rotated', (release) => {
  const hasTurn = takeTurns(`rotated keys of ${release}`, 2);

  test.runIf(hasTurn())('restores the entries from before and after the rotation', async () => {
    const { operator, written } = await start(release, 'rotated-keys');
    expect(await operator.json('keys list')).toMatchObject({ isSigned: true, unused: [] });
    await expectRestored(operator, written, 'latest');
    await operator.run('backups verify');
  });

  test.runIf(hasTurn())('restores a restore point that the revoked key has signed', async () => {
    const { operator, written } = await start(release, 'rotated-keys');
    await expectRestored(operator, written, 'before-the-rotation');
  });
});
