import { expect, test } from 'vitest';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { openLaterEntries } from '../../../../src/engines/native/load/laterEntries.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { LOG, payloads } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

async function exportLater(site: RestoredSite): Promise<string> {
  const { lines } = await openLaterEntries(site.open().cluster, LOG, { entries: 0, missing: [] });
  return (await toArray(lines)).map((line) => JSON.parse(line).text).join('');
}

test.each(['X', 'XYZ'])('exports %s if a rollback has put it at positions of the point', async (later) => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a'));
  const copies = [...site.world.servers.values()].map((server) => server.takeCopy());
  await site.log().append(payloads('b', 'c'));
  const { point } = await createNativePoint(site.open());
  for (const putBack of copies) putBack();
  await site.log().append(payloads(...later));
  await backupData(site.open(), [LOG]);
  site.lose();

  expect(await site.plan(point.id)).toMatchObject({ later: [{ logId: LOG, entries: later.length }] });
  expect(await site.restore(point.id)).toBe('abc');
  expect(await exportLater(site)).toBe(later);
});

test('does not export the entries that were trimmed before the point', async () => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a', 'b'));
  await backupData(site.open(), [LOG]);
  await site.log().trim(2n);
  const { point } = await createNativePoint(site.open());
  await site.log().append(payloads('X'));
  await site.log().reconfigure();
  await backupData(site.open(), [LOG]);
  site.lose();

  await site.restore(point.id);
  expect(await exportLater(site)).toBe('X');
});
