import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { findDamage } from '../../../src/repository/checks/content.ts';
import {
  encodeBatch,
  encodeChunk,
  encodeRecordObject,
  readRecordObject,
} from '../../../src/repository/restate/records/format.ts';
import type { HistoryWriter } from '../../../src/repository/restate/records/historyWriter.ts';
import { dropBelow } from '../../../src/repository/restate/records/packedRuns.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { encodeRun } from '../../../src/repository/restate/records/runs.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import {
  appendUpTo,
  emptyHistory,
  keysWith,
  readAll,
  sampleRecord,
  sampleRecords,
} from '../../support/restateRecords.ts';

interface Setup {
  readonly repository: MemoryRepository;
  readonly archive: RecordArchive;
  readonly writer: HistoryWriter;
}

/** A history with chunks for [1, 11) and [11, 21), and batches for [21, 26), [26, 31) and [31, 36). */
async function setUp(): Promise<Setup> {
  const repository = new MemoryRepository();
  const archive = new RecordArchive(repository, 7n);
  const writer = (await archive.begin(emptyHistory(), 'a')) as HistoryWriter;
  for (const next of [6n, 11n, 16n, 21n, 26n, 31n, 36n]) {
    await appendUpTo(writer, next);
    if (next === 11n || next === 21n) await writer.compact();
  }
  await writer.cleanUp();
  return { repository, archive, writer };
}

async function damage(repository: MemoryRepository, key = ''): Promise<void> {
  const bytes = Buffer.from((await repository.get(key)) ?? []);
  bytes.writeUInt8(bytes.readUInt8(20) ^ 1, 20);
  await repository.put(key, bytes);
}

test('a large, incompressible record is stored intact, and its object is checked without being inflated', async () => {
  const repository = new MemoryRepository();
  const body = randomBytes(8_500_000);
  const run = encodeRun(0, [{ lsn: 1n, createdAt: 1n, keys: Buffer.of(), body }]);
  const stored = await encodeRecordObject('a.records', { runs: [run] });
  for (const key of ['a.records', 'b.records']) await repository.put(key, stored);
  const read = await readRecordObject(repository, 'a.records');
  expect(read?.ok && read.value.runs[0]?.bytes.equals(run.bytes)).toBe(true);
  expect(await findDamage(repository, 'a.records')).toBeUndefined();
  expect(await findDamage(repository, 'b.records')).toContain('different key');
  await repository.put('a.records', Buffer.from(stored).fill(0, 8_000_000, 8_000_100));
  expect(await findDamage(repository, 'a.records')).toContain('checksum');
});

test.each([1, 3, 4])('builds a chunk from the deflated runs of a batch, from record %i on', async (from) => {
  const records = [10, 200_000, 200_000, 300_000, 10, 10].map((size, index) => ({
    ...sampleRecord(0, BigInt(index + 1)),
    body: Buffer.alloc(size, 'the same text in every run'),
  }));
  const starts = [0, 1, 3, 4];
  const runs = starts.map((start, index) => encodeRun(0, records.slice(start, starts[index + 1])));
  const { packed } = await encodeBatch('batch', { runs });
  expect(packed.map(({ isDeflated }) => isDeflated)).toEqual([false, true, true, false]);
  const repository = new MemoryRepository();
  await repository.put('chunk', await encodeChunk('chunk', dropBelow(packed, BigInt(from))));
  const read = await readRecordObject(repository, 'chunk');
  const { bytes, ...span } = encodeRun(0, records.slice(from - 1));
  expect(read).toMatchObject({ value: { runs: [span] } });
  expect(read?.ok && read.value.runs[0]?.bytes.equals(bytes)).toBe(true);
});

test('reads any range across chunks and batches', async () => {
  const reader = await (await setUp()).archive.open(1);
  expect(reader.history).toMatchObject({ completeUntil: 36, logs: [{ next: 36n }, { next: 36n }] });
  expect(await readAll(reader, 0)).toEqual(sampleRecords(0, 1n, 36n));
  expect(await readAll(reader, 1, { from: 9n, to: 28n })).toEqual(sampleRecords(1, 9n, 28n));
  expect(await reader.coverage(1)).toEqual({
    ranges: [{ from: 1n, to: 36n, oldest: 1_000_000n, newest: 35_000_000n }],
    missing: [],
  });
  expect(await reader.verify(0)).toEqual([]);
  await expect(readAll(reader, 0, { from: 30n, to: 40n })).rejects.toMatchObject({
    damage: { state: 'missing', records: { from: 36n, to: 40n } },
  });
});

test('the summary agrees with a full read', async () => {
  const { archive } = await setUp();
  const { histories, problems } = await archive.summarize();
  expect({ histories, problems }).toEqual({ histories: [(await archive.open(1)).history], problems: [] });
});

test('findLastLsn stops before the first record created after the given time, even if creation times are out of order', async () => {
  const { archive, writer } = await setUp();
  const early = { ...sampleRecord(0, 37n), createdAt: 5n };
  await writer.append([encodeRun(0, [sampleRecord(0, 36n), early])], {
    logs: [{ logId: 0, from: 1n, next: 38n }],
  });
  const reader = await archive.open(1);
  const times = [0n, 10_000_000n, 14_999_999n, 35_000_000n, 99_000_000n];
  expect(await Promise.all(times.map((time) => reader.findLastLsn(0, time)))).toEqual([
    0n,
    10n,
    14n,
    35n,
    37n,
  ]);
});

test('names a damaged chunk and a missing one, and never yields their records', async () => {
  const { repository, archive } = await setUp();
  const [first = '', second] = await keysWith(repository, '/logs/0/');
  await repository.delete(first);
  await damage(repository, second);
  const reader = await archive.open(1);
  const problems = await reader.verify(0);
  expect(problems).toMatchObject([
    { state: 'missing', records: { logId: 0, from: 1n, to: 11n } },
    { state: 'damaged', key: second, records: { from: 11n, to: 21n } },
  ]);
  expect(first.startsWith(problems[0]?.key ?? '?')).toBe(true);
  await expect(readAll(reader, 0, { from: 12n, to: 13n })).rejects.toMatchObject({ damage: { key: second } });
  await expect(reader.findLastLsn(0, 30_000_000n)).rejects.toMatchObject({ failure: 'corrupt' });
  expect(await reader.findLastLsn(0, 30_000_000n, 21n)).toBe(30n);
});

test('rejects an object that was copied to the key of another', async () => {
  const { repository, archive } = await setUp();
  const [own = ''] = await keysWith(repository, '/logs/0/');
  await repository.put(own, (await repository.get(own.replace('/logs/0/', '/logs/1/'))) as Uint8Array);
  expect(await (await archive.open(1)).verify(0)).toMatchObject([{ key: own, state: 'damaged' }]);
});

test('a history ends before a missing batch, and a writer resumes there', async () => {
  const { repository, archive } = await setUp();
  await repository.delete((await keysWith(repository, '/batches/')).at(-2) ?? '');
  const { histories, problems } = await archive.summarize();
  expect(histories).toMatchObject([{ completeUntil: 26, logs: [{ next: 26n }, { next: 26n }] }]);
  expect(problems[0]).toMatchObject({ state: 'missing', records: { from: 26n, to: 36n } });
  await appendUpTo((await archive.resume(1, 'b')) as HistoryWriter, 40n);
  const reader = await archive.open(1);
  expect(reader.problems).toEqual([]);
  expect(await readAll(reader, 1)).toEqual(sampleRecords(1, 1n, 40n));
});

test('a damaged checkpoint is reported, and all records stay readable', async () => {
  const { repository, archive } = await setUp();
  const key = (await keysWith(repository, '/checkpoints/')).at(-1);
  await damage(repository, key);
  const reader = await archive.open(1);
  expect(reader.problems).toMatchObject([{ key, state: 'damaged' }]);
  expect(await readAll(reader, 0)).toEqual(sampleRecords(0, 1n, 36n));
});

test('two writers of one history leave no gap, and do not store chunks twice', async () => {
  const { repository, archive, writer } = await setUp();
  const other = (await archive.resume(1, 'b')) as HistoryWriter;
  for (let next = 40n; next < 100n; next += 10n) {
    await appendUpTo(writer, next);
    await appendUpTo(other, next + 3n);
    const compacting = next % 20n === 0n ? writer : other;
    await compacting.compact();
    await compacting.cleanUp();
    expect(await readAll(await archive.open(1), 0)).toEqual(sampleRecords(0, 1n, next + 3n));
  }
  const spans = (await keysWith(repository, '/logs/0/')).map(
    (key) => key.split('/').at(-1)?.split('-') ?? [],
  );
  expect(spans.slice(1).map(([from]) => from)).toEqual(spans.slice(0, -1).map(([, to]) => to));
  expect(await keysWith(repository, '/checkpoints/')).toHaveLength(2);
});

test('only one writer can begin a history, and a writer refuses records that leave a hole', async () => {
  const { archive, writer } = await setUp();
  expect(await archive.begin(emptyHistory(), 'b')).toBeUndefined();
  const run = encodeRun(0, sampleRecords(0, 37n, 39n));
  await expect(writer.append([run], { logs: [{ logId: 0, from: 1n, next: 39n }] })).rejects.toThrow(
    RangeError,
  );
});

test('reads every range of a chunk that is decoded in several slices', async () => {
  const archive = new RecordArchive(new MemoryRepository(), 7n);
  const writer = (await archive.begin(emptyHistory(), 'a')) as HistoryWriter;
  const records = [10, 600_000, 600_000, 0, 1_200_000, 10].map((size, index) => ({
    ...sampleRecord(0, BigInt(index + 1)),
    body: Buffer.alloc(size, randomBytes(10_000)),
  }));
  await writer.append([encodeRun(0, records)], { logs: [{ logId: 0, from: 1n, next: 7n }] });
  await writer.compact();
  const reader = await archive.open(1);
  const describe = ({ lsn, body }) => `${lsn} ${sha256(body)}`;
  for (let from = 0; from < records.length; from += 1)
    for (let to = from; to <= records.length; to += 1) {
      const read = await readAll(reader, 0, { from: BigInt(from + 1), to: BigInt(to + 1) });
      expect(read.map(describe)).toEqual(records.slice(from, to).map(describe));
    }
});
