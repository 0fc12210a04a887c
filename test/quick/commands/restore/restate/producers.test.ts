import { expect, test } from 'vitest';
import { planRestoreCluster } from '../../../../../src/commands/restore/restate/repository/plan.ts';
import type { FoundProducers } from '../../../../../src/core/restate/application/producers.ts';
import { NODES } from '../../../../../src/core/restate/values.ts';
import { encodeMessage, lengthPrefixed } from '../../../../../src/engines/restate/format/bilrost.ts';
import { encodeNodes } from '../../../../../src/engines/restate/format/encode.ts';
import { CODEC } from '../../../../../src/engines/restate/format/envelope.ts';
import { WINDOW } from '../../../../../src/engines/restate/restore/kafkaOffsets.ts';
import { openLaterRecords } from '../../../../../src/engines/restate/restore/laterRecords.ts';
import { findProducers } from '../../../../../src/engines/restate/restore/producers.ts';
import { findFailoverProducers } from '../../../../../src/engines/restate/standby/producers.ts';
import { writeOrigin } from '../../../../../src/repository/restate/bases/origins.ts';
import { encodeRun } from '../../../../../src/repository/restate/records/runs.ts';
import { node } from '../../../../support/restate/evidence.ts';
import { SampleArchive } from '../../../../support/restate/sampleArchive.ts';
import { emptyHistory, sampleRecord, sampleRecords } from '../../../../support/restateRecords.ts';

const CUT = { at: 5, logs: [{ logId: 0, end: 5n }] };
const PRODUCER = '01'.repeat(16);

function encodeFirstEvent(): Uint8Array {
  const position = { message: [[1, Buffer.from(PRODUCER, 'hex')]] } as const;
  const header = encodeMessage([[1, { message: [[3, position]] }]]);
  return Buffer.concat([Uint8Array.of(CODEC.headerAndCommand), lengthPrefixed(header)]);
}

/** Archives the records of log 0 up to `last`, which may be the producer's first event. */
async function addHistory({ archive }: SampleArchive, number: number, last: bigint, isEvent = false) {
  const startedAt = (number - 1) * 100;
  const writer = await archive.begin(emptyHistory(number, startedAt), 'a');
  const final = { ...sampleRecord(0, last), ...(isEvent && { body: encodeFirstEvent() }) };
  await writer.append([encodeRun(0, [...sampleRecords(0, 1n, last), final])], {
    completeUntil: startedAt + 50,
    logs: [{ logId: 0, from: 1n, next: last + 1n }],
  });
}

/** Searches for the producers of a cut in the first history of cluster 7. */
async function search(setup: SampleArchive, configured = 7n): Promise<FoundProducers> {
  const records = { archive: await setup.archive.open(1) };
  const later = await openLaterRecords(setup.sets(), { source: 7n, configured }, CUT);
  return await findProducers(records, CUT, [], later);
}

test('finds a producer that began long after the cut', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, WINDOW + 10n, true);
  expect(await search(setup)).toMatchObject({ producers: [{ id: PRODUCER, offset: 0n }], isComplete: true });
});

test('finds a producer that began in a later span of the archive', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  await addHistory(setup, 2, 20n, true);
  expect((await search(setup)).producers).toEqual([{ id: PRODUCER }]);
});

test('finds a producer that began in a cluster that has replaced the restored one', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  const source = { fingerprint: '7', at: 8 };
  await writeOrigin(setup.repository, { fingerprint: '8', replaces: '7', source, restoredAt: 60 });
  await addHistory(new SampleArchive(setup.repository, 8n), 1, 20n, true);
  expect((await search(setup, 8n)).producers).toEqual([{ id: PRODUCER }]);
});

test('the search is complete only if the snapshots of the newest base can be read', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  expect(await search(setup)).toMatchObject({ producers: [], isComplete: true });
  // The files of a sample base are not valid tables.
  await setup.addBase(9);
  expect(await search(setup)).toMatchObject({ producers: [], isComplete: false });
});

/** Begins a history that holds no record of log 0 yet, and whose first record will be `from`. */
async function beginAt({ archive }: SampleArchive, number: number, from: bigint, start = {}) {
  const empty = emptyHistory(number, (number - 1) * 100);
  const logs = [{ logId: 0, from, next: from }];
  await archive.begin({ ...empty, start: { ...empty.start, ...start }, logs }, 'a');
}

/** Adds a base whose snapshot of log 0 is readable and lists no producer. */
async function addEmptyBase({ bases }: SampleArchive, at: number, from: bigint, end = from) {
  const snapshot = { id: 's', lsn: from - 1n, metadata: '', files: [] };
  await bases.write({
    schemaVersion: 1,
    kind: 'restate-base',
    id: String(at).padStart(26, '0'),
    at,
    cluster: { name: 'lab', fingerprint: String(bases.fingerprint) },
    logs: [{ logId: 0, from, settled: end, end, snapshot }],
    registers: {},
    writtenBy: 'test',
  });
}

test('a gap after the cut makes the search incomplete until a later base covers it', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  await beginAt(setup, 2, 11n);
  expect((await search(setup)).isComplete).toBe(true);
  await addEmptyBase(setup, 150, 11n);
  await beginAt(setup, 3, 30n);
  expect((await search(setup)).isComplete).toBe(false);
  await addEmptyBase(setup, 250, 20n, 30n);
  expect((await search(setup)).isComplete).toBe(false);
  await addEmptyBase(setup, 260, 30n);
  expect((await search(setup)).isComplete).toBe(true);
});

test('the search is incomplete if the archive lacks the records after the newest snapshots', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  await addEmptyBase(setup, 60, 20n, 30n);
  expect((await search(setup)).isComplete).toBe(false);
});

test('the search is incomplete if the archive ends before the cut', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 3n);
  expect((await search(setup)).isComplete).toBe(false);
  await addEmptyBase(setup, 60, 20n);
  expect((await search(setup)).isComplete).toBe(false);
});

test('a gap in a cluster that has replaced the restored one makes the search incomplete', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  const source = { fingerprint: '7', at: 8 };
  await writeOrigin(setup.repository, { fingerprint: '8', replaces: '7', source, restoredAt: 60 });
  await beginAt(new SampleArchive(setup.repository, 8n), 1, 30n);
  expect((await search(setup, 8n)).isComplete).toBe(false);
});

test('the backups before a rollback and those after it do not stand for each other', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, WINDOW + 10n, true);
  await beginAt(setup, 2, 8n, { reason: 'diverged', rolledBack: [0] });
  expect((await search(setup)).isComplete).toBe(false);
  await addEmptyBase(setup, 150, 8n);
  expect(await search(setup)).toMatchObject({ producers: [{ id: PRODUCER }], isComplete: true });
});

test('a failover searches the backups beyond the standby, even if the standby has seen no producer', async () => {
  const setup = new SampleArchive();
  await addHistory(setup, 1, 10n);
  const noted = { version: 1, bytes: Buffer.from('none') };
  const encoded = encodeNodes(
    { version: 1, clusterName: 'lab', fingerprint: 7n, features: [], nodes: [node(1)] },
    1n,
  );
  const nodes = Buffer.from(
    Buffer.from(encoded).toString().replace('"binary_version":null', '"binary_version":"1.8.1"'),
  );
  const stored = new Map([
    [NODES, { version: 1, bytes: nodes }],
    ['vlog_dr_standby_producers', noted],
  ]);
  const registers = { get: async (key: string) => stored.get(key), readAll: async () => stored };
  const standby = { backups: setup.sets(), cluster: { registers } };
  const failover = {
    source: { fingerprint: '7', history: 1, base: { id: '' } },
    cut: CUT,
    hasNewEvents: false,
  };
  expect((await findFailoverProducers(standby, failover, true)).isComplete).toBe(true);
  await beginAt(setup, 2, 30n);
  expect((await findFailoverProducers(standby, failover, true)).isComplete).toBe(false);
});

function plan(ingestion: FoundProducers) {
  const source = { repository: 'memory', fingerprint: '7', base: { id: '0'.repeat(26), at: 100 } };
  return planRestoreCluster(
    { at: 100, proof: 'barrier', source, logs: [], replication: { node: 1 }, warnings: [] },
    { nodes: [{ address: 'http://n1/', state: 'empty' }], problems: [] },
    {
      cluster: { name: 'lab', id: '7' },
      plannedAt: 1,
      isSigned: true,
      acceptUnproven: false,
      acceptRunning: [],
      requirements: { versions: [], features: [] },
      ingestion,
    },
  );
}

test('a restore needs the producers stopped if the search for them was incomplete', () => {
  expect(plan({ producers: [], isComplete: false })).toMatchObject({
    decision: 'refuse',
    needs: ['--producers-stopped'],
    producers: [{ id: 'unknown' }],
  });
  const found = [{ id: PRODUCER }];
  expect(plan({ producers: found, isComplete: false }).producers).toEqual([{ id: 'unknown' }, ...found]);
});

test('a restore that has found no producer states which ones it cannot find', () => {
  const { decision, assumptions } = plan({ producers: [], isComplete: true, hasIngestionApi: true });
  expect(decision).toBe('apply');
  expect(assumptions).toContainEqual(expect.stringContaining('ingestion API'));
});
