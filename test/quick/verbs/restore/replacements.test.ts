import { describe, expect, test } from 'vitest';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

/** Takes a point of `bcdefg`, and loses the matching keys. `b` is also stored in an object of its own. */
async function loseAfterPoint(lost: RegExp) {
  const site = await RestoredSite.withHistory();
  const { repository } = site.world;
  const { archive } = site.open();
  await site.log().trim(1n);
  const { point } = await createNativePoint(site.open());
  const [{ logId, segments }] = point.logs;
  const [first] = await archive.objects(logId, segments[0].logletId);
  const entries = await archive.readObject(logId, segments[0].logletId, first);
  await archive.putObject(logId, segments[0].logletId, entries.slice(1));
  const keys = (await toArray(repository.list(''))).filter((key) => lost.test(key));
  expect(keys).not.toEqual([]);
  for (const key of keys) await repository.delete(key);
  site.lose();
  return { site, id: point.id };
}

describe.each([{}, { appendFirst: true }])('the restore of a point with %o', (options) => {
  test.each([
    ['a partly trimmed object', /\/0{19}-.*\.entries$/],
    ['its manifest', /\/parts\//],
  ])('survives the loss of %s, and a second total loss', async (_, lost) => {
    const { site, id } = await loseAfterPoint(lost);
    expect(await site.restore(id, options)).toBe('bcdefg');
    await site.archive('X');
    site.lose();
    expect(await site.restore()).toBe('bcdefgX');
  });

  test('gives up only the positions that no object holds', async () => {
    const { site, id } = await loseAfterPoint(/\/0{18}[02]-.*\.entries$/);
    expect(await site.plan(id, options)).toMatchObject({
      decision: 'refuse',
      logs: [{ unreadable: [{ from: 2n, to: 4n }] }],
    });
  });

  test('takes no other object unless a chain snapshot shows the kind of the loglet', async () => {
    const { site, id } = await loseAfterPoint(/\/0{19}-.*\.entries$|\/logs\//);
    expect(await site.plan(id, options)).toMatchObject({
      decision: 'refuse',
      logs: [{ unreadable: [{ from: 1n, to: 2n }] }],
    });
  });
});
