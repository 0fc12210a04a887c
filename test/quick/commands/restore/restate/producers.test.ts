import { expect, test } from 'vitest';
import { planRestoreCluster } from '../../../../../src/commands/restore/restate/repository/plan.ts';
import type { FoundProducers } from '../../../../../src/core/restate/application/producers.ts';
import { encodeMessage, lengthPrefixed } from '../../../../../src/engines/restate/format/bilrost.ts';
import { CODEC } from '../../../../../src/engines/restate/format/envelope.ts';
import { WINDOW } from '../../../../../src/engines/restate/restore/kafkaOffsets.ts';
import { openLaterRecords } from '../../../../../src/engines/restate/restore/laterRecords.ts';
import { findProducers } from '../../../../../src/engines/restate/restore/producers.ts';
import { writeOrigin } from '../../../../../src/repository/restate/bases/origins.ts';
import { encodeRun } from '../../../../../src/repository/restate/records/runs.ts';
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
