import { expect, test } from 'vitest';
import { ClusterWatch } from '../../../../src/engines/restate/archive/clusterWatch.ts';
import { archiveSurvivors } from '../../../../src/engines/restate/archive/survivors.ts';
import { Setup } from '../../../support/restate/archiverSetup.ts';

/** Only node 3 survives. By default, it has kept running, and has sealed both loglets. */
async function saveSurvivor(
  { logs, repository }: Setup,
  { knowledge = 'remembered', isSealed = true, chains = undefined } = {},
) {
  for (const id of [1, 2]) logs.down.add(id);
  for (const logId of [0, 1]) logs.last(logId).sealed = isSealed;
  const context = logs.deps(repository);
  const view = await new ClusterWatch(context).poll();
  return await archiveSurvivors(context, { ...view, logs: chains ?? view.logs, waiting: [], knowledge });
}

test('a survivor adds its acknowledged records up to its first hole, and claims no later time', async () => {
  const setup = await Setup.begun();
  const { logs, archive } = setup;
  const [{ completeUntil }] = (await archive.summarize()).histories;
  logs.append(0, 3);
  logs.append(0, 1, { holders: [1, 2] });
  logs.append(0, 3);
  logs.append(1, 2);
  logs.append(1, 2, { isCommitted: false });
  expect(await saveSurvivor(setup)).toMatchObject({
    count: 5,
    logs: [{ obstacle: 'hole' }, { to: 13n }],
    unfinished: [],
  });
  expect(await setup.archived(0)).toEqual(logs.committed(0).slice(0, 13));
  expect(await setup.archived(1)).toEqual(logs.committed(1));
  expect((await archive.summarize()).histories).toMatchObject([{ completeUntil }]);
});

test('a survivor whose log differs from the archive adds nothing, and begins no history', async () => {
  const setup = await Setup.begun();
  setup.logs.extend(0, 5n);
  for (const logId of [0, 1]) setup.logs.append(logId, 10);
  expect(await saveSurvivor(setup)).toMatchObject({ count: 0, unfinished: [{ logId: 0 }, { logId: 1 }] });
  expect(await setup.archive.listNumbers()).toEqual([1]);
});

test.each([
  ['the last archived records', 10],
  ['every archived record of its loglet', 0],
])('a survivor that lacks %s adds the records that follow them', async (_, held) => {
  const setup = new Setup();
  const { logs } = setup;
  for (const logId of [0, 1]) {
    logs.append(logId, held);
    logs.append(logId, 5, { holders: [1, 2] });
  }
  await setup.catchUp();
  for (const logId of [0, 1]) logs.append(logId, 3);
  expect(await saveSurvivor(setup)).toMatchObject({ count: 6, unfinished: [] });
  expect(await setup.archived(0)).toEqual(logs.committed(0));
});

test.each([
  ['holds', [1, 2, 3]],
  ['lacks', [1, 2]],
])(
  'a survivor of another run of the same loglet, which %s the last archived LSN, adds nothing',
  async (_, holders) => {
    const setup = await Setup.begun();
    const { logs } = setup;
    logs.last(0).records.length = 4;
    logs.append(0, 5);
    logs.append(0, 1, { holders });
    for (const logId of [0, 1]) logs.append(logId, 3);
    expect(await saveSurvivor(setup)).toMatchObject({ count: 0, unfinished: [{ logId: 0 }, { logId: 1 }] });
  },
);

test.each([
  ['open', { knowledge: 'restarted', isSealed: false }, { logId: 0, from: 11n, to: 16n }],
  ['sealed, but has no end in a working store', { knowledge: 'current' }, { logId: 0, from: 11n, to: 16n }],
  ['sealed', { knowledge: 'restarted' }, { logId: 0, from: 11n, to: 13n, obstacle: 'sealed' }],
])(
  'a survivor has forgotten the last acknowledgements of a loglet that is %s',
  async (_, situation, expected) => {
    const setup = await Setup.begun();
    setup.logs.append(0, 2);
    setup.logs.append(0, 3, { isCommitted: false });
    const { logs } = await saveSurvivor(setup, situation);
    expect(logs[0]).toEqual(expected);
    expect((await setup.archived(0)).at(-1).lsn).toBe(expected.to - 1n);
  },
);

test('no record is archived on either side of an end that no saved chain states', async () => {
  const setup = await Setup.begun();
  const { logs } = setup;
  const chains = new Map([0, 1].map((logId) => [logId, logs.chain(logId)]));
  for (const logId of [0, 1]) logs.append(logId, 5);
  logs.extend(0, 13n);
  logs.append(0, 4);
  expect(await saveSurvivor(setup, { knowledge: 'restarted', isSealed: false, chains })).toMatchObject({
    count: 5,
    logs: [{ to: 11n, obstacle: 'unnamed' }, { to: 16n }],
  });
  expect(await setup.archived(0)).toHaveLength(10);
});

test('the records beyond an end that the chain states are left out', async () => {
  const setup = await Setup.begun();
  const { logs } = setup;
  logs.append(0, 5);
  logs.extend(0, 13n);
  logs.append(0, 4);
  const saved = await saveSurvivor(setup, { knowledge: 'restarted', isSealed: false });
  expect(saved.logs[0]).toEqual({ logId: 0, from: 11n, to: 17n });
  expect(await setup.archived(0)).toEqual(logs.committed(0));
});
