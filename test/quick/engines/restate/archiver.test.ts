import { expect, test, vi } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { hold } from '../../../../src/core/restate/nodes/inspection.ts';
import { archiveNow } from '../../../../src/engines/restate/archive/archiveNow.ts';
import { Setup } from '../../../support/restate/archiverSetup.ts';
import { segment } from '../../../support/restate/evidence.ts';
import type { SimulatedLogs } from '../../../support/restate/simulatedLogs.ts';
import { keysWith } from '../../../support/restateRecords.ts';

test('archives committed records across reconfigurations, and none that is only stored', async () => {
  const setup = await Setup.begun();
  const { logs } = setup;
  logs.append(0, 3);
  logs.append(0, 2, { isCommitted: false });
  await setup.catchUp();
  expect(await setup.archived(0)).toHaveLength(13);
  logs.extend(0);
  logs.extend(0);
  logs.append(0, 4);
  const { history } = await setup.catchUp();
  expect(history).toMatchObject({ number: 1, completeUntil: logs.now, followedAt: logs.now });
  expect(await setup.archived(0)).toEqual(logs.committed(0));
});

test.each([
  ['its sequencer', []],
  ['its log-servers', [1]],
])('does not trust the tail of a sealed loglet according to %s', async (_, down) => {
  const setup = await Setup.begun();
  const { logs } = setup;
  const before = logs.now;
  for (const id of down) logs.down.add(id);
  // A seal that loses the race for the chain has completed five records beyond the winner's end.
  logs.append(0, 5);
  logs.last(0).sealed = true;
  logs.setChain(0, hold(logs.chain(0)));
  const stalled = await setup.catchUp();
  expect(stalled.history.completeUntil).toBeLessThanOrEqual(before);
  expect(stalled.obstacles).not.toEqual([]);
  logs.down.clear();
  logs.extend(0, 11n);
  logs.append(0, 2);
  expect((await setup.catchUp()).history.number).toBe(1);
  expect(await setup.archived(0)).toEqual(logs.committed(0));
});

test('merges scattered copies, and waits for a record whose holders are unreachable', async () => {
  const setup = await Setup.begun();
  const { logs } = setup;
  for (const holders of [
    [1, 2],
    [2, 3],
    [1, 3],
    [2, 3],
  ])
    logs.append(0, 2, { holders });
  logs.down.add(2).add(3);
  expect(await setup.catchUp()).toMatchObject({
    history: { number: 1 },
    records: 2,
    obstacles: [expect.any(String)],
  });
  logs.down.delete(3);
  expect((await setup.catchUp()).obstacles).toEqual([]);
  expect(await setup.archived(0)).toEqual(logs.committed(0));
});

test('a frozen node does not stop the archive', async () => {
  const setup = await Setup.begun();
  setup.logs.frozen.add(2);
  setup.logs.append(0, 3);
  await setup.catchUp();
  expect(await setup.archived(0)).toEqual(setup.logs.committed(0));
});

test('trimming records that are already archived does not affect the archive, even after a restart', async () => {
  const setup = await Setup.begun();
  const expected = setup.logs.committed(0);
  setup.logs.extend(0);
  setup.logs.trim(0, 11n);
  setup.logs.trim(1, 11n);
  setup.logs.append(0, 2);
  expect((await setup.catchUp(setup.newArchiver())).history.number).toBe(1);
  expect(await setup.archived(0)).toEqual([...expected, ...setup.logs.committed(0)]);
});

test.each([
  [
    'trimmed',
    (logs: SimulatedLogs) => {
      logs.append(0, 8);
      logs.trim(0, 16n);
    },
  ],
  [
    'trimmed with their segment',
    (logs: SimulatedLogs) => {
      logs.append(0, 5);
      logs.extend(0);
      logs.append(0, 3);
      logs.trim(0, 16n);
    },
  ],
  [
    'lost with nodes that were given up',
    (logs: SimulatedLogs) => {
      logs.append(0, 5, { holders: [2, 3] });
      logs.append(0, 3);
      for (const id of [2, 3]) for (const set of [logs.down, logs.disabled]) set.add(id);
    },
  ],
])('begins a new history after records were %s', async (_, lose) => {
  const setup = await Setup.begun();
  lose(setup.logs);
  const { history } = await setup.catchUp();
  expect(history).toMatchObject({
    number: 2,
    start: { reason: 'gap', gaps: [{ logId: 0, from: 11n, to: 16n }] },
    logs: [
      { from: 16n, next: 19n },
      { from: 11n, next: 11n },
    ],
  });
});

test('the first history begins at the trim point, which is not a gap', async () => {
  const setup = new Setup();
  setup.logs.append(0, 8);
  setup.logs.trim(0, 4n);
  const { history } = await setup.catchUp();
  expect(history).toMatchObject({
    number: 1,
    start: { gaps: [] },
    logs: [{ from: 4n, next: 9n }, { next: 1n }],
  });
});

test.each([
  ['a recovery ends a log early', (logs: SimulatedLogs) => logs.extend(0, 6n)],
  [
    'a restore reuses the same segment',
    (logs: SimulatedLogs) => {
      logs.last(0).records.splice(5);
      logs.now += 60_000;
    },
  ],
])('never mixes histories when %s', async (_, recover) => {
  for (const isRestarted of [false, true]) {
    const setup = await Setup.begun();
    const old = setup.logs.committed(0);
    recover(setup.logs);
    setup.logs.append(0, 20);
    const { history } = await setup.catchUp(isRestarted ? setup.newArchiver() : setup.archiver);
    expect(history).toMatchObject({ number: 2, start: { reason: 'diverged' } });
    expect(await setup.archived(0, 1)).toEqual(old);
    expect(await setup.archived(0, 2)).toEqual(setup.logs.committed(0));
  }
});

test.each([
  ['fewer', 3n],
  ['more', 30n],
])('does not follow the chains of another cluster that has %s records', async (_, base) => {
  const setup = await Setup.begun();
  setup.logs.setChain(0, [segment(0, 0, 1n), segment(0, 2, base)]);
  await expect(setup.catchUp()).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
  expect(await setup.archive.listNumbers()).toEqual([1]);
});

test('a paused follower resumes in the history of the other follower, instead of reporting a gap or starting its own', async () => {
  const setup = await Setup.begun();
  const [logs, paused] = [setup.logs, setup.newArchiver()];
  await setup.catchUp(paused);
  logs.append(0, 10);
  await setup.catchUp();
  logs.trim(0, 18n);
  expect((await setup.catchUp(paused)).history.number).toBe(1);
  logs.extend(1, 4n);
  await setup.catchUp();
  expect((await setup.catchUp(paused)).history.number).toBe(2);
  expect(await setup.archive.listNumbers()).toEqual([1, 2]);
});

test('a write whose outcome is unknown is repeated without harm', async () => {
  const setup = await Setup.begun();
  const { repository, logs } = setup;
  const put = repository.putIfAbsent.bind(repository);
  for (const isStored of [true, false]) {
    vi.spyOn(repository, 'putIfAbsent').mockImplementationOnce(async (key, bytes) => {
      if (isStored) await put(key, bytes);
      throw new PortError('outcomeUnknown', { subject: 'put', message: 'timeout' });
    });
    logs.append(0, 2);
    await expect(setup.catchUp()).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    logs.append(0, 2);
    await setup.catchUp();
  }
  expect((await setup.archive.summarize()).problems).toEqual([]);
  expect(await setup.archived(0)).toEqual(logs.committed(0));
});

test('the number of objects does not grow with the number of rounds', async () => {
  const setup = await Setup.begun();
  for (let round = 0; round < 150; round += 1) {
    setup.logs.now += 30_000;
    setup.logs.append(round % 2, 1);
    await setup.catchUp();
  }
  await setup.archiver.close();
  expect((await keysWith(setup.repository, '/batches/')).length).toBeLessThan(30);
  expect((await keysWith(setup.repository, '/logs/0/')).length).toBeLessThan(17);
  expect(await setup.archived(0)).toEqual(setup.logs.committed(0));
});

test('a single run archives a backlog in bounded steps, up to the tails', async () => {
  const { logs, repository, archive } = new Setup();
  logs.append(0, 200, { bytes: 100_000 });
  const steps: number[] = [];
  const { history, records } = await archiveNow(logs.deps(repository), (count) => steps.push(count));
  expect({ records, followedAt: history.followedAt }).toEqual({ records: 200, followedAt: undefined });
  expect(Math.max(...steps.map((count, index) => count - (steps[index - 1] ?? 0)))).toBeLessThan(85);
  expect((await archive.open(1)).history.logs[0]).toMatchObject({ from: 1n, next: 201n });
});

test('the cached versions change with the chains and with a node’s reachability, and expire', async () => {
  const setup = await Setup.begun();
  const { logs, archiver } = setup;
  const seen = [archiver.cachedVersions];
  for (const change of [() => logs.append(0, 1), () => logs.extend(0), () => logs.down.add(3)]) {
    change();
    await setup.catchUp();
    seen.push(archiver.cachedVersions);
  }
  expect(seen.map((text) => seen.indexOf(text))).toEqual([0, 0, 2, 3]);
  logs.now += 2_000;
  expect(archiver.cachedVersions).toBeUndefined();
});

test('the deletion of any batch of a single run either loses no record or is reported', async () => {
  const { logs, repository, archive } = await Setup.begun();
  const earlier = await keysWith(repository, '/batches/');
  logs.append(0, 5);
  await archiveNow(logs.deps(repository));
  const outcomes = [];
  for (const key of (await keysWith(repository, '/batches/')).filter((one) => !earlier.includes(one))) {
    const bytes = await repository.get(key);
    await repository.delete(key);
    const { histories, problems } = await archive.summarize();
    outcomes.push({ end: histories[0].logs[0].next, missing: problems.map(({ records }) => records) });
    await repository.put(key, bytes);
  }
  expect(outcomes).toEqual([
    { end: 11n, missing: [{ logId: 0, from: 11n, to: 16n }] },
    { end: 16n, missing: [] },
  ]);
});
