import { setImmediate as settle } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { PortError } from '../../../src/core/errors.ts';
import type { ArchivedRecord } from '../../../src/core/restate/restore/history.ts';
import { Alarms } from '../../../src/engines/common/follow/alarms.ts';
import { RecordFollower } from '../../../src/engines/restate/follow/recordFollower.ts';
import { Setup } from '../../support/restate/archiverSetup.ts';

const LARGE = 9_000_000;

const digests = (records: ArchivedRecord[]) => records.map(({ lsn, body }) => `${lsn} ${sha256(body)}`);

async function expectComplete(setup: Setup, history = 1): Promise<void> {
  expect((await setup.catchUp()).history.number).toBe(history);
  for (const logId of [0, 1])
    expect(digests(await setup.archived(logId, history))).toEqual(digests(setup.logs.committed(logId)));
}

async function withBacklog(): Promise<Setup> {
  const setup = await Setup.begun();
  setup.logs.append(0, 150, { bytes: 100_000 });
  return setup;
}

test('holds one large record at a time, however many logs have one', async () => {
  const setup = await Setup.begun();
  for (const logId of [0, 1]) {
    setup.logs.append(logId, 1, { bytes: 9_000_000 });
    setup.logs.append(logId, 2);
  }
  const first = await setup.archiver.runRound();
  expect(first).toMatchObject({ records: 1, hasMore: true, obstacles: [] });
  await setup.catchUp();
  for (const logId of [0, 1]) expect(await setup.archived(logId)).toHaveLength(13);
});

test.each([
  ['begins its loglet', (setup: Setup, logId: number) => setup.logs.extend(logId)],
  [
    'is only on nodes that lack the previous record',
    (setup: Setup, logId: number) => setup.logs.append(logId, 1, { holders: [1] }),
  ],
])('receives one large record in a round if each %s', async (_, prepare) => {
  const setup = await Setup.begun();
  for (const logId of [0, 1]) {
    prepare(setup, logId);
    setup.logs.append(logId, 1, { bytes: LARGE, holders: [2, 3] });
  }
  await setup.archiver.runRound();
  await settle();
  expect(setup.logs.receivedBytes).toBeLessThan(2 * LARGE);
  await expectComplete(setup);
  expect(setup.logs.sentBytes).toBeLessThan(5 * LARGE);
});

test('a node that lacks a large record does not send the next one instead', async () => {
  const setup = await Setup.begun();
  for (const holder of [1, 2, 3]) setup.logs.append(0, 1, { bytes: LARGE, holders: [4 - holder] });
  await expectComplete(setup);
  expect(setup.logs.receivedBytes).toBeLessThan(4 * LARGE);
});

test('reports the records that were lost after a large one as a single gap', async () => {
  const setup = await Setup.begun();
  setup.logs.append(0, 1, { bytes: LARGE });
  setup.logs.append(0, 5, { holders: [] });
  setup.logs.append(0, 1);
  const { history } = await setup.catchUp();
  expect(history).toMatchObject({ number: 2, start: { gaps: [{ from: 12n, to: 17n }] } });
});

test('a restarted archiver notices that a large last record was replaced', async () => {
  const setup = await Setup.begun();
  setup.logs.append(0, 1, { bytes: LARGE });
  await setup.catchUp();
  setup.logs.last(0).records.pop();
  setup.logs.append(0, 1, { bytes: LARGE });
  setup.archiver = setup.newArchiver();
  await expectComplete(setup, 2);
});

test('reads the next round of a backlog while it stores one, with the share of the idle logs', async () => {
  const setup = await withBacklog();
  const first = await setup.archiver.runRound();
  await settle();
  expect(setup.logs.receivedBytes).toBeGreaterThan(2 * first.records * 100_000);
  expect((await setup.archiver.runRound()).records).toBeGreaterThan(2 * first.records);
  await expectComplete(setup);
});

test('drops the round that it has read ahead if the previous one was not stored', async () => {
  const setup = await withBacklog();
  const failure = new PortError('unavailable', { subject: 'put', message: 'refused' });
  vi.spyOn(setup.repository, 'putIfAbsent').mockRejectedValueOnce(failure);
  await expect(setup.archiver.runRound()).rejects.toBe(failure);
  await expectComplete(setup);
});

test('drops the round that it has read ahead after a pause, in which the log was rolled back', async () => {
  const setup = await withBacklog();
  const { history } = await setup.archiver.runRound();
  await settle();
  setup.logs.now += 60_000;
  setup.logs.extend(0, history.logs[0]?.next);
  setup.logs.append(0, 3);
  await setup.catchUp(setup.newArchiver());
  await expectComplete(setup);
});

test('a round that was read ahead is complete only up to the time of that read', async () => {
  const setup = await Setup.begun();
  setup.logs.append(0, 30, { bytes: 100_000 });
  await setup.archiver.runRound();
  await settle();
  const readAt = setup.logs.now;
  setup.logs.append(1, 5);
  const round = await setup.archiver.runRound();
  expect(round.completeUntil).toBeLessThanOrEqual(readAt);
  expect(round.hasMore).toBe(true);
});

test('a follower that stops after reading ahead archives what was committed before the stop', async () => {
  const setup = await Setup.begun();
  const { logs, repository } = setup;
  logs.append(0, 30, { bytes: 100_000 });
  const stopping = new AbortController();
  const put = repository.putIfAbsent.bind(repository);
  vi.spyOn(repository, 'putIfAbsent').mockImplementationOnce(async (...args) => {
    await settle();
    logs.append(1, 5);
    stopping.abort();
    return await put(...args);
  });
  const emit = () => {};
  const follower = new RecordFollower({ ...logs.deps(repository), alarms: new Alarms(emit), emit });
  await follower.run(stopping.signal);
  expect(follower.status.hasEndedBehind).toBe(false);
  expect(await setup.archived(0)).toHaveLength(40);
  expect(await setup.archived(1)).toHaveLength(15);
});

test('a follower that stops during a long backlog knows that it has ended behind', async () => {
  const setup = await Setup.begun();
  const { logs, repository } = setup;
  logs.append(0, 5, { bytes: LARGE });
  const emit = () => {};
  const follower = new RecordFollower({ ...logs.deps(repository), alarms: new Alarms(emit), emit });
  await follower.run(AbortSignal.abort());
  expect((await setup.archived(0)).length).toBeLessThan(15);
  expect(follower.status.hasEndedBehind).toBe(true);
});

test('closes while a large record waits for the next round', async () => {
  const setup = await Setup.begun();
  setup.logs.append(0, 2, { bytes: LARGE });
  await setup.archiver.runRound();
  await setup.archiver.close();
  expect(setup.logs.receivedBytes).toBeLessThan(2 * LARGE);
});
