import { encodeTime } from 'ulidx';
import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { describeArchive } from '../../../src/engines/restate/archive/summary.ts';
import { Bases } from '../../../src/repository/restateBases/Bases.ts';
import type { Base } from '../../../src/repository/restateBases/format.ts';
import type { HistoryWriter } from '../../../src/repository/restateRecords/HistoryWriter.ts';
import { applyArchivePrune, planArchivePrune } from '../../../src/repository/restateRecords/prune.ts';
import { RecordArchive } from '../../../src/repository/restateRecords/RecordArchive.ts';
import { verifyArchive } from '../../../src/repository/restateRecords/verify.ts';
import { RestorePoints } from '../../../src/repository/snapshots/restorePoints.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { appendUpTo, emptyHistory, keysWith, readAll, sampleRecords } from '../../support/restateRecords.ts';

const LATER = 86_400_000;

/** In these histories, the record with the LSN n is created at the time n. */
class Setup {
  readonly repository = new MemoryRepository();
  readonly archive = new RecordArchive(this.repository, 7n);
  readonly bases = new Bases(this.repository, 7n);

  /** History 1 is complete until 101, in chunks of ten records, with bases at 15, 45 and 75. */
  static async filled(): Promise<Setup> {
    const setup = new Setup();
    await setup.addHistory(1, 0, 101n);
    for (const at of [15, 45, 75]) await setup.addBase(at);
    return setup;
  }

  async addHistory(number: number, startedAt: number, until: bigint): Promise<void> {
    const writer = (await this.archive.begin(emptyHistory(number, startedAt), 'a')) as HistoryWriter;
    for (let next = 11n; next <= until; next += 10n) {
      await appendUpTo(writer, next);
      await writer.compact();
    }
  }

  async addBase(at: number, { begunAt = at, isPoint = false } = {}): Promise<Base> {
    const bytes = Buffer.from(`snapshot at ${at}`);
    const digest = sha256(bytes);
    await this.bases.writeChunk(bytes, digest);
    const end = BigInt(at);
    const files = [{ name: '1.sst', bytes: bytes.length, identity: digest, chunks: [digest] }];
    const snapshot = { id: 's', lsn: end - 1n, metadata: '', files };
    const logs = [0, 1].map((logId) => ({
      logId,
      from: end,
      settled: end,
      end,
      snapshot,
      ...(isPoint && { records: [] }),
    }));
    const id = `${encodeTime(begunAt, 10)}${String(at).padStart(16, '0')}`;
    const shared = {
      schemaVersion: 1,
      id,
      at,
      cluster: { name: 'lab', fingerprint: '7' },
      registers: {},
      writtenBy: 'test',
    } as const;
    const base = await this.bases.write({ ...shared, kind: 'restate-base', logs });
    if (isPoint)
      await new RestorePoints(this.repository).write({
        ...shared,
        kind: 'restore-point',
        engine: 'restate',
        pauseMs: 1,
        logs: [],
        base: { id, at },
      });
    return base;
  }

  async prune(keepFrom: number): Promise<string[]> {
    return await applyArchivePrune(
      this.archive,
      await planArchivePrune(this.archive, { keepFrom, now: LATER }),
    );
  }

  async restorable(): Promise<number[][]> {
    const { restorable = [] } = (await describeArchive(this.archive)) ?? {};
    // After a prune, a full check must find the same ranges and nothing missing.
    expect(await verifyArchive(this.archive, true)).toEqual({ restorable, problems: [] });
    return restorable.map(({ from, until }) => [from, until]);
  }

  async baseTimes(): Promise<number[]> {
    return (await this.bases.list()).map(({ at }) => at);
  }
}

test('a prune keeps the last base before the retained range, and the records from that base on', async () => {
  const setup = await Setup.filled();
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
  const setup = await Setup.filled();
  const point = await setup.addBase(20, { isPoint: true });
  await setup.addHistory(2, 200, 11n);
  await setup.prune(LATER);
  expect(await setup.restorable()).toEqual([[75, 101]]);
  expect(await setup.baseTimes()).toEqual([20, 75]);
  await setup.repository.delete((await keysWith(setup.repository, 'restore-points/'))[0] ?? '');
  expect(await setup.prune(LATER)).toContain(setup.bases.refOf(point).key);
});

test('an old history is deleted once a newer one is restorable and its range has expired', async () => {
  const setup = await Setup.filled();
  await setup.addHistory(2, 110, 141n);
  await setup.addBase(120);
  await setup.prune(100);
  expect(await setup.restorable()).toEqual([
    [75, 101],
    [120, 141],
  ]);
  await setup.prune(105);
  expect(await setup.restorable()).toEqual([[120, 141]]);
  expect(await keysWith(setup.repository, '/0000000001/logs/')).toEqual([]);
  expect(await setup.archive.listNumbers()).toEqual([2]);
});

test('a base that was begun before a history does not belong to it', async () => {
  const setup = new Setup();
  await setup.addHistory(1, 30, 61n);
  await setup.addBase(40, { begunAt: 29 });
  expect(await setup.restorable()).toEqual([]);
});

test('a prune that is interrupted at any deletion leaves the retained range intact', async () => {
  for (let allowed = 0, isDone = false; !isDone; allowed += 7) {
    const setup = await Setup.filled();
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
  const setup = await Setup.filled();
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
  const setup = await Setup.filled();
  await setup.repository.put(
    (await keysWith(setup.repository, '/checkpoints/')).at(-1) ?? '',
    Buffer.from('x'),
  );
  expect(await setup.prune(LATER)).toEqual([]);
});
