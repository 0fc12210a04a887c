import { createHash } from 'node:crypto';
import { inflateRawSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { decodeFacts } from '../../../src/engines/restate/format/envelope.ts';
import { Scan } from '../../../src/engines/restate/moments/scan.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { encodeChunk, skimChunk } from '../../../src/repository/restate/records/format.ts';
import { packRun } from '../../../src/repository/restate/records/packedRuns.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { encodeRun } from '../../../src/repository/restate/records/runs.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { type Command, encodeCommand } from '../../simulation/restateArchive/formats.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { realClock } from '../../support/realClock.ts';
import { emptyHistory, keysWith } from '../../support/restateRecords.ts';

const COUNT = 60;

/** Two partitions exchange messages, and each leaves an invocation on a deployment that is later removed. */
function commandAt(logId: number, index: number): Command {
  const number = Math.floor(index / 4);
  if (index === 0) return { kind: 'schema', schema: { version: 1, deployments: ['old', 'new'] } };
  if (index === 32) return { kind: 'schema', schema: { version: 2, deployments: ['new'] } };
  return [
    { kind: 'pin', invocation: `${logId} ${number}`, deployment: number === 5 ? 'old' : 'new' },
    { kind: 'receive', from: 1 - logId, number },
    { kind: 'drop', number },
    { kind: 'end', invocation: `${logId} ${number - 6}` },
  ][index % 4];
}

/** Creation times do not ascend, because different nodes assign them. */
function listRecords(logId: number) {
  return Array.from({ length: COUNT }, (_, index) => ({
    lsn: BigInt(index + 1),
    createdAt: BigInt(index + 1 + 2 * logId + (index % 7 === 3 ? 3 : 0)) * 1_000_000n,
    keys: Buffer.of(),
    body: encodeCommand(commandAt(logId, index), logId === 0 ? '1.7' : '1.8'),
  }));
}

async function createArchive(compaction) {
  const archive = new RecordArchive(new MemoryRepository(), 7n);
  const writer = await archive.begin(emptyHistory(), 'a');
  for (let end = 6; end <= COUNT; end += 6) {
    const runs = [0, 1].map((logId) => encodeRun(logId, listRecords(logId).slice(end - 6, end)));
    await writer.append(runs, { logs: runs.map(({ logId, to }) => ({ logId, from: 1n, next: to })) });
    await writer.compact(compaction);
  }
  return archive;
}

async function scanEveryMoment(archive: RecordArchive) {
  const outcomes = [];
  for (const end of [1n, 15n]) {
    const logs = [0, 1].map((logId) => ({ logId, from: 1n, settled: 1n, end }));
    const bases = new Bases(archive.repository, 7n);
    const source = { bases, base: { logs, registers: {} }, archive: await archive.open(1) };
    for (const reach of ['base', 'moment', 'archive'])
      for (let at = 0; at < COUNT + 6; at += 1) {
        const scan = new Scan(source, { at, earliest: 0, reach });
        const cuts = scan.run({ reporter: silentReporter, clock: realClock });
        outcomes.push(await cuts.catch(({ damage }) => ({ key: damage.key, until: scan.readableUntil })));
      }
  }
  return outcomes;
}

test('every moment has the same cut with and without indexes', async () => {
  const archive = await createArchive({ decodeFacts });
  const parts = await toArray((await archive.open(1)).skim(0, { from: 1n, to: 61n }, () => true));
  // The other two chunks hold deployments.
  expect(parts.filter((part) => 'index' in part)).toHaveLength(8);
  const outcomes = await scanEveryMoment(archive);
  expect(outcomes).toEqual(await scanEveryMoment(await createArchive({})));
  expect(new Set(outcomes.map(({ cut }) => cut.proof))).toEqual(new Set(['messages', undefined]));
  expect(new Set(outcomes.map(({ cut }) => cut.inForce.services.removed.join()))).toEqual(
    new Set(['', 'old']),
  );
});

test('an intact index does not hide damaged records', async () => {
  const [indexed, plain] = await Promise.all(
    [{ decodeFacts }, {}].map(async (compaction) => {
      const archive = await createArchive(compaction);
      const { repository } = archive;
      const key = (await keysWith(repository, '.records')).filter((one) => !one.includes('/batches/'))[4];
      const bytes = await repository.get(key);
      await repository.put(key, bytes.with(300, bytes[300] ^ 1));
      return await scanEveryMoment(archive);
    }),
  );
  expect(indexed).toEqual(plain);
  expect(indexed).toContainEqual({ key: expect.any(String), until: 23 });
});

test('an index is cut at the start of a span, and is not used beyond its end', async () => {
  const reader = await (await createArchive({ decodeFacts })).open(1);
  const [first, second] = await toArray(reader.skim(0, { from: 11n, to: 15n }, () => true));
  expect(first).toMatchObject({ from: 11n, to: 13n, index: [{ lsn: 11n }, { lsn: 12n }] });
  expect(second).toMatchObject([{ lsn: 13n }, { lsn: 14n }]);
});

const RECORDS = listRecords(0).slice(1, 9);
const RUN = encodeRun(0, RECORDS);

async function skim(bytes: Uint8Array, key = 'chunk') {
  const repository = new MemoryRepository();
  await repository.put(key, bytes);
  return await skimChunk(repository, key);
}

test('a reader that knows no index finds the same content', async () => {
  const inflate = async (decode?) =>
    inflateRawSync((await encodeChunk('chunk', [packRun(RUN)], decode)).subarray(4, -32));
  expect(await inflate(decodeFacts)).toEqual(await inflate());
});

test.each([
  ['another version', 1],
  ['a wrong length', 7],
])('the records are read if the index has %s', async (_, back) => {
  const content = (await encodeChunk('chunk', [packRun(RUN)], decodeFacts)).subarray(0, -32);
  content[content.length - back] += 1;
  const bytes = Buffer.concat([content, createHash('sha256').update(content).digest()]);
  expect(await skim(bytes)).toEqual({ ok: true, value: { runs: [RUN] } });
});

test.each([
  ['cannot be decoded', Buffer.of(99)],
  ['is large', encodeCommand({ kind: 'end', invocation: 'x'.repeat(200_000) }, '1.7')],
  ['has a number above 2⁵³', encodeCommand({ kind: 'drop', number: 2 ** 60 }, '1.7')],
])('the records are read if one %s', async (_, body) => {
  const run = encodeRun(0, RECORDS.with(3, { ...RECORDS[3], body }));
  const { value } = await skim(await encodeChunk('chunk', [packRun(run)], decodeFacts));
  expect([value.index, value.runs[0].bytes.equals(run.bytes)]).toEqual([undefined, true]);
});

test('an indexed chunk is refused under another key', async () => {
  expect(await skim(await encodeChunk('chunk', [packRun(RUN)], decodeFacts), 'other')).toMatchObject({
    ok: false,
  });
});
