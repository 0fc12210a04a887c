import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { HEADER_PREFIX, KAFKA_PREFIX } from '../../../../src/core/restate/application/applicationSettings.ts';
import { judgeFit } from '../../../../src/core/restate/standby/standbyFit.ts';
import { encodeFiller } from '../../../../src/engines/restate/format/commands.ts';
import { assertCanApply, readOutgrown } from '../../../../src/engines/restate/standby/fit.ts';
import { awaitApplied } from '../../../../src/engines/restate/standby/rehearsal.ts';
import recorded from '../../../support/restate/recordedServices.json' with { type: 'json' };

function site(versions, { features = ['sharding'], copies = 2 } = {}) {
  const nodes = versions.map((version, at) => ({
    id: at + 1,
    name: `n${at + 1}`,
    roles: ['worker'],
    version,
  }));
  return { nodes: { nodes, features }, replication: { node: copies } };
}

const RETENTION = { 'default-journal-retention': '1d' };
const production = (versions, settings = {}, shape = {}) => ({
  ...site(versions, shape),
  settings: { 'default-journal-retention': ['1d'], ...settings },
});
const standby = (versions, values = [], shape = {}) => ({
  ...site(versions, shape),
  settings: versions.map((_, at) => ({ nodeId: at + 1, values: { ...RETENTION, ...values[at] } })),
});

test.each(['1.7.3', '1.7.12', '1.8.1'])('a standby on %s fits a production on 1.7.12', (version) => {
  expect(judgeFit(production(['1.7.12']), standby([version]))).toEqual({ problems: [], differences: [] });
});

test('an older standby is unfit, but its state is in doubt only if the new records cannot be held back', () => {
  const older = expect.stringMatching(/Restate 1\.8.*: n2\./);
  expect(judgeFit(production(['1.7.12', '1.8.1']), standby(['1.8.1', '1.7.12']))).toEqual({
    older,
    problems: [older],
    differences: [],
  });
  expect(judgeFit(production(['1.9.0']), standby(['1.8.1'])).outgrown).toContain('restore --to latest');
});

test('only the records of Restate 1.8 are held back, and only from an older standby', () => {
  const feed = (version, body) => () => assertCanApply(site([version]).nodes, [[{ body }]]);
  const pin = (release) => Buffer.from(recorded[release].pin, 'base64');
  expect(feed('1.7.12', pin('1.8'))).toThrow('Upgrade them');
  expect(feed('1.8.1', pin('1.8'))).not.toThrow();
  expect(feed('1.7.12', pin('1.7'))).not.toThrow();
  expect(feed('1.7.12', encodeFiller(0n).body)).not.toThrow();
});

test('the request to upgrade that release 0.5 stored is reported as a doubt', async () => {
  const registers = {
    get: async () => ({ bytes: Buffer.from('… with an earlier version: b. Upgrade them.') }),
  };
  expect(await readOutgrown({ registers })).toContain('An upgrade does not correct that.');
});

test.each([`${HEADER_PREFIX}authorization`, `${KAFKA_PREFIX}events`])(
  'every node of the standby needs %s',
  (key) => {
    const old = production(['1.7.12'], { [key]: ['set'] });
    const versions = ['1.7.12', '1.7.12'];
    expect(judgeFit(old, standby(versions, [{ [key]: 'set' }])).problems).toEqual([
      expect.stringContaining('on n2 too'),
    ]);
    expect(judgeFit(old, standby(versions, [{ [key]: 'set' }, { [key]: 'set' }])).problems).toEqual([]);
  },
);

test('a missing feature is a problem, and other settings and fewer copies are differences', () => {
  const values = [{ 'default-journal-retention': '1h' }];
  expect(judgeFit(production(['1.7.12']), standby(['1.7.12'], values, { features: [], copies: 1 }))).toEqual({
    problems: [expect.stringContaining('features of production: sharding')],
    differences: [expect.stringContaining('fewer copies'), expect.stringContaining('is 1h instead of 1d')],
  });
});

test('says that the settings were not compared if either side reports none', () => {
  const [old, current] = [
    production(['1.7.12'], { [`${KAFKA_PREFIX}events`]: ['set'] }),
    standby(['1.7.12']),
  ];
  for (const fit of [
    judgeFit({ ...old, settings: undefined }, current),
    judgeFit(old, { ...current, settings: [] }),
  ])
    expect(fit).toEqual({ problems: [], differences: [expect.stringContaining('could not be compared')] });
});

test.each([
  ['is one record behind', [{ appliedLsn: 8n }]],
  ['is broken', [{ appliedLsn: 9n, broken: 'version barrier' }]],
  ['is missing', []],
])('a switchover does not seal production while a replica %s', async (_, replicas) => {
  let now = 0;
  const clock = {
    now: () => now,
    sleep: async () => {
      now += 1_000;
    },
  };
  const down = () => Promise.reject(new PortError('unavailable', { subject: 'store', message: 'down' }));
  const reporting = (own, outgrown) => ({
    clock,
    cluster: {
      registers: { get: async (key) => (key.endsWith('_outgrown') ? outgrown : down()) },
      replicas: async () => [
        { partitionId: 0, appliedLsn: 4n },
        ...own.map((one) => ({ ...one, partitionId: 1 })),
      ],
    },
  });
  const ends = new Map([
    [0, 5n],
    [1, 10n],
  ]);
  await expect(awaitApplied(reporting(replicas), ends)).rejects.toThrow(/partitions in time: 1 \([^)]+\)\./);
  const applied = [...replicas, { appliedLsn: 9n }];
  await awaitApplied(reporting(applied), ends);
  const outgrown = { version: 1, bytes: Buffer.from('An edit would run again.') };
  await expect(awaitApplied(reporting(applied, outgrown), ends)).rejects.toThrow('An edit would run again.');
});
