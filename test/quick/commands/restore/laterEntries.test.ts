import { describe, expect, test, vi } from 'vitest';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { openLaterEntries } from '../../../../src/engines/native/restore/laterEntries.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { LOG, payloads } from '../../../support/cluster.ts';
import { followAdvice } from '../../../support/followAdvice.ts';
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

test('reports the last entries as missing if their object has gone since the restore', async () => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a'));
  const { point } = await createNativePoint(site.open());
  for (const later of 'XY') {
    await site.log().append(payloads(later));
    await backupData(site.open(), [LOG]);
  }
  const newest = (await site.listObjects()).at(-1);
  site.lose();
  await site.restore(point.id);
  await site.world.repository.delete(newest);

  const written = { entries: 0, missing: [] };
  await toArray((await openLaterEntries(site.open().cluster, LOG, written)).lines);
  expect(written).toEqual({ entries: 1, missing: [{ from: 2n, to: 3n }] });
});

test('says that the later entries were deleted if none of their objects is left', async () => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a'));
  const { point } = await createNativePoint(site.open());
  await site.log().append(payloads('X', 'Y'));
  await backupData(site.open(), [LOG]);
  const newest = (await site.listObjects()).at(-1);
  site.lose();
  await site.restore(point.id);
  await site.world.repository.delete(newest);

  await expect(exportLater(site)).rejects.toMatchObject({
    code: 'E_POSITIONS_LOST',
    message: expect.stringContaining('pruned or deleted'),
  });
});

test('does not report a deletion if the lost cluster had no later entries', async () => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a'));
  const { point } = await createNativePoint(site.open());
  site.lose();
  await site.restore(point.id);

  await expect(exportLater(site)).rejects.toMatchObject({ code: 'E_USAGE' });
});

describe('entries that a rollback has displaced', () => {
  /** The log has `aBC` in the repository, and continues with `x` after a rollback. */
  async function rollBack() {
    const site = await RestoredSite.start();
    await site.log().append(payloads('a'));
    const { point } = await createNativePoint(site.open());
    const copies = [...site.world.servers.values()].map((server) => server.takeCopy());
    await site.log().append(payloads('B', 'C'));
    await backupData(site.open(), [LOG]);
    for (const putBack of copies) putBack();
    await site.log().append(payloads('x'));
    await backupData(site.open(), [LOG]);
    return { site, before: point.id };
  }

  test('are exported before the entries that took their positions', async () => {
    const { site, before } = await rollBack();
    site.lose();
    expect(await site.plan(before)).toMatchObject({ later: [{ entries: 3 }] });
    expect(await site.restore(before)).toBe('a');
    expect(await exportLater(site)).toBe('BCx');
  });

  test('are exported after the restore of a later point', async () => {
    const { site } = await rollBack();
    await site.log().append(payloads('y'));
    const { point } = await createNativePoint(site.open());
    site.lose();
    expect(await site.plan(point.id)).toMatchObject({ later: [{ entries: 2 }] });
    expect(await site.restore(point.id)).toBe('axy');
    expect(await exportLater(site)).toBe('BC');
  });

  test('are not exported again once they were dismissed', async () => {
    const { site, before } = await rollBack();
    expect(await followAdvice(site.open().cluster)).toEqual(['log export', 'log dismiss']);
    site.lose();
    await site.restore(before);
    expect(await exportLater(site)).toBe('x');
  });
});

test('the export warns if a loglet has had two sets of entries at positions of the point', async () => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a', 'b'));
  const { point } = await createNativePoint(site.open());
  await site.log().append(payloads('c'));
  await backupData(site.open(), [LOG]);
  const { archive } = site.open();
  const [{ logletId }] = await archive.loglets();
  await archive.setAside(LOG, logletId, (await archive.objects(LOG, logletId)).slice(0, 1));
  site.lose();
  await site.restore(point.id);

  const { cluster } = site.open();
  const warn = vi.fn();
  await openLaterEntries({ ...cluster, reporter: { ...cluster.reporter, warn } }, LOG, {
    entries: 0,
    missing: [],
  });
  expect(warn.mock.calls).toEqual([[expect.stringContaining('positions 0 to 2')]]);
});
