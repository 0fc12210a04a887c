import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { PortError } from '../../../src/core/errors.ts';
import { describeArchive } from '../../../src/engines/restate/archive/summary.ts';
import type { HistoryWriter } from '../../../src/repository/restate/records/historyWriter.ts';
import { planArchivePrune } from '../../../src/repository/restate/records/prune.ts';
import { verifyArchive } from '../../../src/repository/restate/records/verify.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { LATER, SampleArchive } from '../../support/restate/sampleArchive.ts';
import { appendUpTo, keysWith, readAll, sampleRecords } from '../../support/restateRecords.ts';

const DAY = 86_400_000;

/** Reports when each object was stored, and refuses to delete it for `lockedDays`. */
class LockingRepository extends MemoryRepository {
  now = 0;
  lockedDays = 0;
  readonly #storedAt = new Map<string, number>();

  override async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    const outcome = await super.putIfAbsent(key, bytes);
    if (outcome === 'created') this.#storedAt.set(key, this.now);
    return outcome;
  }

  async storedAt(key: string): Promise<number | undefined> {
    return this.#storedAt.get(key);
  }

  override async delete(key: string): Promise<void> {
    if (this.now < (this.#storedAt.get(key) ?? -Infinity) + this.lockedDays * DAY)
      throw new PortError('denied', { subject: `delete ${key}`, message: 'it is locked' });
    await super.delete(key);
  }
}

test('a prune keeps the last base before the retained range, and the records from that base on', async () => {
  const setup = await SampleArchive.filled();
  expect(await setup.restorable()).toEqual([[15, 101]]);
  await setup.prune(60);
  expect(await setup.restorable()).toEqual([[45, 101]]);
  expect(await readAll(await setup.archive.open(1), 0)).toEqual(sampleRecords(0, 45n, 101n));
  expect(await keysWith(setup.repository, '/logs/0/')).toHaveLength(6);
  expect(await keysWith(setup.repository, '.chunk')).toHaveLength(2);
  expect(await keysWith(setup.repository, '/batches/')).toHaveLength(1);
  expect(await setup.prune(60)).toEqual([]);
});

test('the newest restorable moment and every restore point survive any retention', async () => {
  const setup = await SampleArchive.filled();
  const point = await setup.addBase(20, { isPoint: true });
  await setup.addHistory(2, 200, 11n);
  await setup.prune(LATER);
  expect(await setup.restorable()).toEqual([[75, 101]]);
  expect(await setup.baseTimes()).toEqual([20, 75]);
  await setup.repository.delete((await keysWith(setup.repository, 'restore-points/'))[0] ?? '');
  expect(await setup.prune(LATER)).toContain(setup.bases.refOf(point).key);
});

test('an old history is deleted only when a newer one can restore the start of the retained range', async () => {
  const setup = await SampleArchive.filled();
  await setup.addHistory(2, 110, 141n);
  await setup.addBase(120);
  for (const keepFrom of [100, 105, 119]) {
    await setup.prune(keepFrom);
    expect(await setup.restorable()).toEqual([
      [75, 101],
      [120, 141],
    ]);
  }
  await setup.prune(120);
  expect(await setup.restorable()).toEqual([[120, 141]]);
  expect(await keysWith(setup.repository, '/0000000001/logs/')).toEqual([]);
  expect(await setup.archive.listNumbers()).toEqual([2]);
});

test('a base that was begun before a history does not belong to it', async () => {
  const setup = new SampleArchive();
  await setup.addHistory(1, 30, 61n);
  await setup.addBase(40, { begunAt: 29 });
  expect(await setup.restorable()).toEqual([]);
});

test('a prune that is interrupted at any deletion leaves the retained range intact', async () => {
  for (let allowed = 0, isDone = false; !isDone; allowed += 7) {
    const setup = await SampleArchive.filled();
    const remove = setup.repository.delete.bind(setup.repository);
    let left = allowed;
    setup.repository.delete = (key) => (left-- > 0 ? remove(key) : Promise.reject(new Error('killed')));
    isDone = await setup.prune(80).then(
      () => true,
      () => false,
    );
    expect((await setup.restorable()).at(-1)).toEqual([allowed === 0 ? 15 : 75, 101]);
  }
});

test('verification excludes from the restorable range the times that need a missing or damaged object', async () => {
  const setup = await SampleArchive.filled();
  await setup.repository.delete((await keysWith(setup.repository, '/logs/1/'))[3] ?? '');
  await setup.repository.put(setup.bases.chunkKey(sha256('snapshot at 45')), Buffer.from('other'));
  const listing = await verifyArchive(setup.archive, false);
  expect(listing.problems).toMatchObject([{ state: 'missing', records: { logId: 1, from: 31n, to: 41n } }]);
  expect(listing.restorable).toMatchObject([
    { from: 15, until: 29 },
    { from: 45, until: 101 },
  ]);
  const reading = await verifyArchive(setup.archive, true);
  expect(reading.problems.map(({ state }) => state)).toEqual(['damaged', 'missing']);
  expect(reading.restorable).toMatchObject([
    { from: 15, until: 29 },
    { from: 75, until: 101 },
  ]);
});

test('nothing is pruned while a checkpoint is damaged', async () => {
  const setup = await SampleArchive.filled();
  await setup.repository.put(
    (await keysWith(setup.repository, '/checkpoints/')).at(-1) ?? '',
    Buffer.from('x'),
  );
  expect(await setup.prune(LATER)).toEqual([]);
});

test('register sets are pruned, except the newest ones and those within a retained range', async () => {
  const setup = await SampleArchive.filled();
  const keys = [];
  for (const at of [10, 20, 50, 90, 100_000, 200_000, 300_000, 400_000]) keys.push(await setup.addSet(at));
  const prune = async (keep: number, keepFrom: number): Promise<string[]> =>
    (await setup.prune(60, { sets: { backups: setup.sets(), keep, keepFrom } })).filter((key) =>
      key.includes('/sets/'),
    );
  expect(await prune(100, LATER)).toEqual([]);
  expect(await prune(1, 200_000)).toEqual([keys[0], keys[1], keys[4]]);
  expect(await prune(2, LATER)).toEqual([keys[5]]);
});

test('the newest intact backup of the metadata store survives any retention', async () => {
  const setup = new SampleArchive();
  const [oldest] = [await setup.addSet(1), await setup.addSet(2)];
  await setup.repository.put(await setup.addSet(3), Buffer.from('x'));
  await setup.addSet(4, 'caches');
  expect(await setup.prune(LATER, { sets: { backups: setup.sets(), keep: 1, keepFrom: LATER } })).toEqual([
    oldest,
  ]);
});

test('the chunks of a failed base are pruned after a day, unless a new base has reused them', async () => {
  const repository = new LockingRepository();
  const setup = await SampleArchive.filled(repository);
  await setup.prune(0);
  const texts = ['abandoned', 'snapshot at 90'];
  for (const text of texts) await setup.bases.writeChunk(Buffer.from(text), sha256(text));
  expect(await setup.prune(0, { now: DAY - 1 })).toEqual([]);
  const { orphans } = await planArchivePrune(setup.archive, { keepFrom: 0, now: DAY + 1 });
  expect(orphans.toSorted()).toEqual(texts.map((text) => sha256(text)).sort());
  await setup.addBase(90);
  expect(await setup.bases.remove([], orphans)).toEqual([setup.bases.chunkKey(sha256('abandoned'))]);
  expect(await setup.restorable()).toEqual([[15, 101]]);
});

test('no unlisted chunk is pruned while a base is unreadable', async () => {
  const setup = await SampleArchive.filled(new LockingRepository());
  await setup.repository.put((await setup.bases.list())[1]?.key ?? '', Buffer.from('x'));
  expect((await setup.prune(0, { now: 2 * DAY })).filter((key) => key.endsWith('.chunk'))).toEqual([]);
});

test('with a retention period, a prune deletes what is unlocked and never tries a locked object', async () => {
  const repository = new LockingRepository();
  repository.lockedDays = 7;
  const setup = await SampleArchive.filled(repository);
  const writer = (await setup.archive.resume(1, 'b')) as HistoryWriter;
  repository.now = 5 * DAY;
  for (const next of [111n, 121n, 131n]) {
    await appendUpTo(writer, next);
    await writer.compact();
  }
  const pruneOnDay = (day: number): Promise<string[]> => {
    repository.now = day * DAY;
    return setup.prune(repository.now, { now: repository.now, lockedDays: 7 });
  };
  expect(await pruneOnDay(6)).toEqual([]);
  await pruneOnDay(9);
  expect(await setup.restorable()).toEqual([[75, 131]]);
  expect(await keysWith(repository, '/batches/')).toHaveLength(3);
  await setup.addBase(125);
  await pruneOnDay(17.5);
  expect(await setup.restorable()).toEqual([[125, 131]]);
  expect(await keysWith(repository, '/batches/')).toHaveLength(1);
  // The floor of the last prune is still locked, so the history cannot be deleted yet.
  await setup.addHistory(2, 140, 161n);
  await setup.addBase(150);
  await pruneOnDay(18);
  expect(await setup.archive.listNumbers()).toEqual([1, 2]);
  await pruneOnDay(26);
  expect(await setup.archive.listNumbers()).toEqual([2]);
  expect(await setup.restorable()).toEqual([[150, 161]]);
});

test('a prune that the repository refuses leaves every moment restorable', async () => {
  const repository = new LockingRepository();
  repository.lockedDays = 7;
  const setup = await SampleArchive.filled(repository);
  await expect(setup.prune(LATER)).rejects.toMatchObject({ failure: 'denied' });
  expect(await setup.restorable()).toEqual([[15, 101]]);
});

test('the archive counts as followed until the operator stops it, and again when a follower returns', async () => {
  const setup = await SampleArchive.filled();
  const follow = async (number: number, followedAt: number): Promise<unknown> =>
    (await setup.archive.resume(number, `f${followedAt}`))?.append([], { followedAt, logs: [] });
  const followed = async (): Promise<boolean[] | undefined> =>
    (await describeArchive(setup.archive))?.histories.map(({ isFollowed }) => isFollowed);
  await follow(1, 101);
  await setup.addHistory(2, 110, 11n);
  expect(await followed()).toEqual([true, false]);
  await setup.archive.stopFollowing('e');
  expect(await followed()).toEqual([false, false]);
  await (await setup.archive.resume(2, 'e2'))?.compact();
  expect(await followed()).toEqual([false, false]);
  await follow(2, 120);
  expect(await followed()).toEqual([false, true]);
});
