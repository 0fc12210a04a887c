import { describe, expect, test } from 'vitest';
import { crc32c } from '../../../../src/core/codec/common.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { verifyPoint } from '../../../../src/engines/native/observe/verifyPoint.ts';
import { objectKey } from '../../../../src/repository/native/data/format.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { LOG, payloads } from '../../../support/cluster.ts';
import { logEndingIn } from '../../../support/logletKinds.ts';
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
  await archive.putObject(logId, segments[0].logletId, [...entries].slice(1));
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

test('a point takes no other object of a native loglet whose backup was once dismissed', async () => {
  const { site, id } = await loseAfterPoint(/\/0{18}2-.*\.entries$/);
  const { archive } = site.open();
  const [{ logletId }] = await archive.loglets();
  // This is the repository after the servers' memory was rolled back, and the old entries were dismissed.
  await archive.setAside(LOG, logletId, []);
  const entries = payloads('X', 'Y').map((payload, at) => ({
    position: BigInt(2 + at),
    payload,
    crc: crc32c(payload),
  }));
  await archive.putObject(LOG, logletId, entries);
  expect(await site.plan(id)).toMatchObject({
    decision: 'refuse',
    logs: [{ unreadable: [{ from: 2n, to: 4n }] }],
  });
});

test('a point takes no other object of a ZooKeeper loglet, which may have reused the positions', async () => {
  const { ops, archive, last, append, backUp, takeCopy } = await logEndingIn('zookeeper');
  const points = new RestorePoints(archive.repository);
  const putBack = takeCopy();
  await append('old');
  const { point } = await createNativePoint({ cluster: ops, archive, points, writtenBy: 'a test' });
  const [lost] = await archive.objects(LOG, last.logletId);
  await archive.remove(objectKey(archive.clusterId, LOG, last.logletId, lost));
  putBack();
  await append('new');
  expect(await backUp()).toMatchObject({ outcome: 'done', upTo: 2n });

  const [ref] = await points.list();
  expect(await verifyPoint(points, ref, ops.reporter)).toMatchObject({
    id: point.id,
    problems: ['Positions 1 to 2 of log 1 are no longer in the repository.'],
  });
});
