import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { checkMoments } from '../../../../src/repository/native/moments/check.ts';
import { payloads } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

/** Archives `abcdefg`, and trims it before a last moment. */
async function startTrimmedSite(): Promise<RestoredSite> {
  const site = await RestoredSite.withHistory();
  await site.compact();
  await site.log().trim(6n);
  await site.archive('h');
  await site.compact();
  return site;
}

test.each([0, 1, 2])(
  'assess calls no moment restorable that needs the lost, trimmed object %i',
  async (lost) => {
    const site = await startTrimmedSite();
    const before = (await assess(site.open().cluster)).archive?.restorable;
    await site.world.repository.delete((await site.listObjects())[lost]);

    const { archive } = await assess(site.open().cluster);
    expect(archive?.restorable).not.toEqual(before);
    expect(archive?.restorable).toEqual((await checkMoments(site.open().archive))?.restorable);
    expect(archive?.restorable.at(-1)?.until).toBe(before?.at(-1)?.until);
  },
);

test('assess sees the loss of an object that only the later moments of an open period need', async () => {
  const site = await RestoredSite.withHistory();
  await site.log('late').create({ clusterId: site.configured });
  await site.log('late').append(payloads('x'));
  await site.archive('h');
  const before = (await assess(site.open().cluster)).archive?.restorable;
  await site.world.repository.delete((await site.listObjects()).find((key) => key.includes('/late/')));

  const { archive, findings } = await assess(site.open().cluster);
  expect(findings.find(({ code }) => code === 'ARCHIVE_DAMAGED')?.message).toMatch(
    /^An object in \S+ is missing or damaged\. No intact object/,
  );
  expect(archive?.restorable.at(-1)?.until).toBeLessThan(before?.at(-1)?.until);
  expect(archive?.restorable).toEqual((await checkMoments(site.open().archive))?.restorable);
  expect(archive?.problems).toMatchObject([{ problem: 'No intact object holds position 0 of log late.' }]);
});

test('assess calls no moment restorable that follows a damaged batch', async () => {
  const site = await RestoredSite.withHistory();
  await site.archive('h');
  await site.archive('i');
  const batches = (await site.listArchiveKeys(site.configured)).filter((key) => key.endsWith('.batch'));
  const before = (await assess(site.open().cluster)).archive?.restorable;
  await site.rot(batches.toSorted().at(-2));

  const { archive } = await assess(site.open().cluster);
  expect(archive?.restorable.at(-1)?.until).toBeLessThan(before?.at(-1)?.until);
  expect(archive?.restorable).toEqual((await checkMoments(site.open().archive))?.restorable);
});

test('the damaged batch of a killed follower is no finding once there is a new moment', async () => {
  const site = await RestoredSite.withHistory();
  await site.archive('h');
  const batches = (await site.listArchiveKeys(site.configured)).filter((key) => key.endsWith('.batch'));
  await site.rot(batches.toSorted().at(-1));
  site.killFollower();
  await site.archive('i');

  const { archive } = await assess(site.open().cluster);
  expect(archive?.restorable).toEqual((await checkMoments(site.open().archive))?.restorable);
  expect(await site.codes()).toEqual([]);
});

test('a period that has lost its marker stays restorable', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  await site.compact();
  const time = await site.archive('b');
  const before = await checkMoments(site.open().archive);
  const marker = (await site.listArchiveKeys(site.configured)).findLast((key) => key.endsWith('.open'));
  await site.world.repository.delete(marker);
  site.killFollower();
  expect(await checkMoments(site.open().archive)).toEqual(before);

  await site.archive('c');
  const checked = await checkMoments(site.open().archive);
  expect(checked.problems).toEqual([]);
  expect((await assess(site.open().cluster)).archive?.restorable).toEqual(checked.restorable);
  expect(await site.codes()).toEqual([]);
  site.lose();
  expect(await site.restore(time)).toBe('ab');
});
