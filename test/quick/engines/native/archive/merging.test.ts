import { expect, test } from 'vitest';
import { formatTime } from '../../../../../src/core/moment.ts';
import { MERGE_LIMITS, MergePlanner } from '../../../../../src/core/native/merging.ts';
import { backupData } from '../../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../../src/engines/native/backup/createPoint.ts';
import { GRACE_MS } from '../../../../../src/engines/native/backup/pruneData.ts';
import { prepareDataBackup } from '../../../../../src/engines/native/backup/repairData.ts';
import { verify } from '../../../../../src/engines/native/verify/verify.ts';
import { logletOfKey, objectOfKey, SET_ASIDE } from '../../../../../src/repository/native/data/format.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { agedEntry, agedText, PERIODS_PER_DAY } from '../../../../support/agedArchive.ts';
import { startAgedSite } from '../../../../support/agedSite.ts';
import { CLUSTER_ID, texts } from '../../../../support/cluster.ts';

async function start() {
  const aged = await startAgedSite(40);
  const small = await aged.listKeys('.entries');
  return {
    ...aged,
    small,
    ...logletOfKey(small[0]),
    findMerged: async () => (await aged.listKeys('.entries')).find((key) => !small.includes(key)),
    count: async () => (await aged.listKeys('.entries')).length,
    /** Ends the segment, and writes its manifest. */
    async archiveSegment() {
      await aged.site.log().reconfigure();
      const { logId } = logletOfKey(small[0]);
      await backupData(await prepareDataBackup(aged.site.open().cluster), [logId]);
    },
    async mergeAndDelete() {
      await aged.upkeep();
      await aged.clock.sleep(GRACE_MS + 1);
      await aged.upkeep();
    },
  };
}

test('a year of a quiet log takes few objects, and each entry is rewritten only a few times', () => {
  let objects = [];
  let rewritten = 0;
  const periods = 365 * PERIODS_PER_DAY;
  for (let to = 1n; to <= periods; to += 1n) {
    objects.push({ from: to - 1n, to, sizeBytes: 300 });
    if (to % 12n !== 0n) continue;
    const planner = new MergePlanner(MERGE_LIMITS);
    for (const object of objects) planner.add(object);
    for (const span of planner.finish()) {
      const entries = Number(span.to - span.from);
      objects = [...objects.filter(({ from }) => from < span.from), { ...span, sizeBytes: 100 * entries }];
      rewritten += entries;
    }
  }
  expect(objects.length).toBeLessThan(100);
  expect(rewritten / periods).toBeLessThan(8);
});

test.each(['upkeep', 'prune'])(
  'the %s deletes merged objects only after an hour, and earlier moments stay',
  async (by) => {
    const aged = await start();
    const early = formatTime(aged.clock.now() - 38 * 300_000);
    await aged.upkeep();
    await aged.catalogue();
    await aged[by]();
    expect(await aged.count()).toBe(41);
    await aged.clock.sleep(GRACE_MS + 1);
    await aged[by]();
    expect(await aged.count()).toBe(2);
    aged.site.lose();
    expect(await aged.site.restore(early)).toBe(agedText(0) + agedText(1));
  },
);

test.each(['upkeep', 'prune'])(
  'the %s keeps the objects whose merged copy is damaged, and a restore uses them',
  async (by) => {
    const aged = await start();
    await aged.upkeep();
    await aged.repository.put(await aged.findMerged(), Buffer.from('rotten'));
    await aged.clock.sleep(GRACE_MS + 1);
    await aged[by]();
    expect(await aged.count()).toBe(41);
    aged.site.lose();
    expect(await aged.site.restore()).toBe(aged.text);
  },
);

test.each([
  ['damaged', 41],
  ['intact', 2],
])(
  "a prune reads the %s merged object in a segment's manifest before it deletes the parts",
  async (state, left) => {
    const aged = await start();
    await aged.upkeep();
    await aged.catalogue();
    await aged.archiveSegment();
    if (state === 'damaged') await aged.repository.put(await aged.findMerged(), Buffer.from('rotten'));
    await aged.clock.sleep(GRACE_MS + 1);
    const { logs } = await aged.prune();
    expect(await aged.count()).toBe(left);
    expect(logs[0].dataSkipped !== undefined).toBe(state === 'damaged');
    aged.site.lose();
    expect(await aged.site.restore()).toBe(aged.text);
  },
);

test.each([
  ['damaged', true],
  ['deleted', true],
  ['intact', false],
])('if an object in a manifest is %s, a prune keeps an overlapping one: %s', async (state, isKept) => {
  const { archive, logId, logletId, small, ...aged } = await start();
  const put = (from: number, to: number) =>
    archive.putObject(logId, logletId, small.map((_, position) => agedEntry(position)).slice(from, to));
  await put(0, 20);
  await put(20, 40);
  for (const key of small) await aged.repository.delete(key);
  await aged.archiveSegment();
  await put(15, 25);
  const [first, overlapping] = await aged.listKeys('.entries');
  if (state === 'damaged') await aged.repository.put(first, Buffer.from('rotten'));
  if (state === 'deleted') await aged.repository.delete(first);
  const { logs } = await aged.prune();
  expect(logs[0].dataSkipped !== undefined).toBe(state === 'damaged');
  expect((await aged.listKeys('.entries')).includes(overlapping)).toBe(isKept);
});

test('an object with other entries at the same positions replaces nothing', async () => {
  const { archive, logId, logletId, small, ...aged } = await start();
  const entries = small.map((_, position) => ({ ...agedEntry(-1), position: BigInt(position) }));
  await archive.putObject(logId, logletId, entries);
  await aged.mergeAndDelete();
  expect(await aged.count()).toBe(41);
  await aged.repository.delete(small[5]);
  await expect(archive.readObject(logId, logletId, objectOfKey(small[5]))).rejects.toThrow('does not exist');
});

test('the objects that a restore point lists are kept until the point is gone', async () => {
  const aged = await start();
  await aged.catalogue();
  await aged.createPoint(undefined, 'scheduled');
  await aged.mergeAndDelete();
  expect(await aged.count()).toBe(41);
  await aged.repository.delete((await aged.listKeys('restore-points/'))[0]);
  await aged.mergeAndDelete();
  expect(await aged.count()).toBe(2);
});

test('a restore outlasts the merge and the deletion of the objects that it was about to read', async () => {
  const aged = await start();
  aged.site.lose();
  let merging: Promise<void> | undefined;
  const mergeAtFirstWrite = (port) =>
    'provision' in port
      ? withMethods(port, {
          async provision(...args) {
            merging ??= aged.mergeAndDelete();
            await merging;
            return await port.provision(...args);
          },
        })
      : port;
  await aged.site.apply(await aged.site.plan(), mergeAtFirstWrite);
  expect(await aged.site.listObjects(CLUSTER_ID)).toHaveLength(2);
  expect((await texts(aged.site.log())).join('')).toBe(aged.text);
});

test('a merge reports a damaged object, and stores nothing', async () => {
  const aged = await start();
  await aged.repository.put(aged.small[20], Buffer.from('rotten'));
  await aged.upkeep();
  expect(await aged.count()).toBe(40);
  expect(await aged.site.codes()).toContain('ARCHIVE_DAMAGED');
});

test.each(['before', 'after'])(
  'entries that are dismissed just %s the write of a merge do not return',
  async (when) => {
    const { archive, repository, logId, logletId, small, upkeep } = await start();
    const dismiss = () => archive.setAside(logId, logletId, small.slice(30).map(objectOfKey));
    await upkeep(
      withMethods(repository, {
        async putIfAbsent(key, bytes) {
          if (when === 'before' && objectOfKey(key)) await dismiss();
          return await repository.putIfAbsent(key, bytes);
        },
      }),
    );
    if (when === 'after') await dismiss();
    expect(await archive.loglets()).toMatchObject([{ to: 30n }]);
  },
);

test('a requested point, which renews the catalogue, can be restored after a merge', async () => {
  const aged = await start();
  await aged.catalogue();
  const { id, logs } = await aged.createPoint();
  const [{ manifest }] = logs[0].segments;
  // This archive is too small for a renewed catalogue, so the point's backup has already merged it.
  expect((await aged.archive.manifest(manifest.key, manifest.digest)).objects).toHaveLength(1);
  await aged.mergeAndDelete();
  aged.site.lose();
  expect(await aged.site.restore(id)).toBe(aged.text);
});

test('a prune keeps the trimmed objects that are needed to reassemble a damaged merged object', async () => {
  const aged = await start();
  await aged.upkeep();
  await aged.repository.put(await aged.findMerged(), Buffer.from('rotten'));
  await aged.site.log().trim(5n);
  await aged.clock.sleep(GRACE_MS + 1);
  for (const entry of 'XY') {
    await aged.site.archive(entry);
    await aged.site.compact();
  }
  await aged.prune(0);
  const expected = (await texts(aged.site.log())).join('');
  aged.site.lose();
  expect(await aged.site.restore()).toBe(expected);
});

test("a prune keeps the trimmed objects from which a point's deleted object is assembled", async () => {
  const { site, ...aged } = await start();
  await aged.upkeep();
  await site.log().trim(5n);
  const { id } = await createNativePoint(site.open(), 'kept');
  const merged = await aged.findMerged();
  await aged.repository.delete(merged);
  // After a dismissal, only the digest of the lost object shows that the other objects have its entries.
  await aged.repository.put(`${merged}${SET_ASIDE}`, new Uint8Array());
  await aged.clock.sleep(GRACE_MS + 1);
  for (const key of await site.listArchiveKeys(CLUSTER_ID))
    if (!key.endsWith('.entries')) await aged.repository.delete(key);
  const expected = (await texts(site.log())).join('');
  await aged.prune(0);
  site.lose();
  expect(await site.restore(id)).toBe(expected);
});

test.each([{}, { appendFirst: true }])(
  'a restored cluster reads a damaged merged object from its parts, even after a prune and a second loss (%o)',
  async (order) => {
    const { site, ...aged } = await start();
    await aged.upkeep();
    await aged.repository.put(await aged.findMerged(), Buffer.from('rotten'));
    site.lose();
    expect((await site.apply(await site.plan('latest', order))).exit).toBe(0);
    await site.archive('X');
    const objects = await site.listObjects(CLUSTER_ID);
    expect((await site.pruneReplaced())[0].deleted).not.toEqual([]);
    expect(await site.listObjects(CLUSTER_ID)).toEqual(objects);
    site.lose();
    expect(await site.restore('latest', order)).toBe(`${aged.text}X`);
  },
);

test('a history that is only in the repository is not called lost while the parts of its damaged object exist', async () => {
  const { site, ...aged } = await start();
  await aged.upkeep();
  await aged.repository.put(await aged.findMerged(), Buffer.from('rotten'));
  site.lose();
  await site.killRestore('latest', 'repair', { appendFirst: true });
  expect(await site.codes()).not.toContain('SEGMENT_LOST');
  const { problems } = await verify(site.open().cluster, {
    release: true,
    acceptLoss: (logs) => new Set(logs),
  });
  expect(problems.filter(({ weighs }) => weighs === 'loss')).toEqual([]);
  expect(await site.restore()).toBe(aged.text);
});
