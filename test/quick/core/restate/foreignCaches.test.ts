import { expect, test } from 'vitest';
import { listUnrelated } from '../../../../src/core/restate/rebuild/foreignDeployments.ts';
import { CHAINS, PARTITIONS, SCHEMA } from '../../../../src/core/restate/values.ts';
import { encodeFlexbuffers } from '../../../../src/engines/restate/format/flexbuffers.ts';
import { emptySchema } from '../../../../src/engines/restate/format/schemaRegister.ts';
import {
  readUnrelatedInCaches,
  withoutForeignRegisters,
} from '../../../../src/engines/restate/observe/otherOwner.ts';
import { everywhere, found, segment } from '../../../support/restate/evidence.ts';
import { rebuilt } from './rebuilt.ts';

const ANOTHER_CLUSTER = 'metadata of another cluster';
const withLast = (index: number) => new Map([[0, [segment(0, index, 1n)]]]);

test.each([
  ['has gone back to an earlier segment', 0, true],
  ['is at the same segment', 2, false],
  ['has a later segment', 3, false],
])('a cached chain that %s than in the backup', (_, index, isRefused) => {
  const { says } = rebuilt({
    sets: [
      found('cache', 'the cache of n1', { version: 9, chains: withLast(index) }),
      found('backup', 'backup 1', { chains: withLast(2) }),
    ],
  });
  expect(says.includes(ANOTHER_CLUSTER)).toBe(isRefused);
});

test('a rebuild refuses a cached table with another number of partitions than the backup', () => {
  const cache = found('cache', 'the cache of n1');
  const partitions = [0, 1].map((id) => ({ id, logId: id, from: BigInt(id), to: BigInt(id) }));
  const registers = new Map([...cache.registers, [PARTITIONS, { version: 2, bytes: new Uint8Array(1) }]]);
  const { says, verdict } = rebuilt({
    sets: [{ ...cache, registers, table: { version: 2, partitions } }, found('backup', 'backup 1')],
  });
  expect(says).toContain('There are 2 partitions in the cache of n1, but 1 in backup 1.');
  expect(verdict).not.toBe('proven');
});

test('a cached chain is not doubted for another base than in the backup, which a restore causes', () => {
  const startingAt = (base: bigint) => new Map([[0, [segment(0, 0, base)]]]);
  const cache = found('cache', 'the cache of n1', { version: 9, chains: startingAt(214n) });
  const backup = found('backup', 'backup 1', { chains: startingAt(215n) });
  expect(rebuilt({ sets: [cache, backup] }).says).not.toContain(ANOTHER_CLUSTER);
});

const MOVED_ON = found('cache', 'the cache of n1', {
  version: 9,
  chains: new Map([[0, [segment(0, 0, 1n), segment(0, 1, 3n)]]]),
});
const appliedTo = (appliedLsn: bigint) => [
  { partitionId: 0, node: { id: 1, generation: 1 }, leads: true, replay: 'active', appliedLsn },
];

test.each([
  ['without a backup', []],
  ['with a backup', [found('backup', 'backup 1')]],
  ['over an old copy of the store', [found('store', 'the store')]],
])('a cached chain that has left a loglet which was never sealed is refused %s', (_, others) => {
  const { says, logs } = rebuilt({ sets: [MOVED_ON, ...others], stored: everywhere({ 0: ['open 90/90'] }) });
  expect(says).toContain('Log 0 has left segment 0 in the cache of n1, but no log-server has sealed');
  expect(logs.map(({ verdict }) => verdict)).toEqual(['contradiction']);
});

test.each([
  ['one log-server has missed the seal', { stored: everywhere({ 0: ['open 3/3'] }, [1]) }],
  ['a competing seal has found more records', { stored: everywhere({ 0: ['sealed 9/9'] }) }],
  [
    'the partition is at the end',
    { stored: everywhere({ 0: ['sealed 3/3', 'open 9/9'] }), replicas: appliedTo(10n) },
  ],
  [
    'an unreachable node may have the rest',
    { stored: everywhere({ 0: ['sealed 3/3', 'open 9/9'] }, [1]), replicas: appliedTo(11n) },
  ],
])('a cached chain is not doubted if %s', (_, evidence) => {
  expect(rebuilt({ sets: [MOVED_ON], ...evidence }).says).not.toContain(ANOTHER_CLUSTER);
});

test('the chains in a store without a nodes configuration are compared with the loglets too', () => {
  const left = found('store', 'the store', { version: 9, chains: MOVED_ON.chains.logs, only: [CHAINS] });
  const sets = [left, found('backup', 'backup 1')];
  const judge = (first) => rebuilt({ sets, stored: everywhere({ 0: [first] }) });
  expect(judge('open 90/90')).toMatchObject({
    verdict: 'contradiction',
    says: expect.stringContaining('empty the store completely'),
  });
  expect(judge('sealed 90/90').says).toContain('Loglet 0 of log 0 has acknowledged records');
  expect(judge('sealed 3/3').verdict).not.toBe('contradiction');
});

test('a cached chain is refused if a partition has applied records beyond its end', () => {
  const stored = everywhere({ 0: ['sealed 90/90', 'open 9/9'] });
  expect(rebuilt({ sets: [MOVED_ON], stored, replicas: appliedTo(97n) }).says).toContain(
    'Partition 0 has applied record 97, but its log ends at 11',
  );
});

test.each([
  ['is refused if every copy was sealed before its end', ['sealed 2/2', 'sealed 2/2', 'sealed 1/1'], true],
  ['is accepted if one copy has the last record', ['sealed 2/2', 'sealed 3/2', 'sealed 1/1'], false],
  ['is accepted if a disk may be an older copy', ['sealed 2/2', 'open 2/2', 'sealed 1/1'], false],
])('a cached segment %s', (_, copies, isRefused) => {
  const stored = new Map(copies.flatMap((one, at) => [...everywhere({ 0: [one, 'open 5/5'] }, [at + 1])]));
  expect(rebuilt({ sets: [MOVED_ON], stored }).says.includes('has sealed it before that')).toBe(isRefused);
});

const toVersion = (ids: string[], version: number) => ({
  version,
  deployments: ids.map((id) => ({ id, address: 'http://service/' })),
});

test.each([
  ['one release after another', [['a'], ['a', 'b'], ['b']], true, false],
  ['a removal, and then a registration', [['a'], [], ['b']], true, false],
  ['a replacement of all deployments, even at the same address', [['a'], ['x', 'y']], true, true],
  ['such a replacement, and later releases', [['a'], ['x'], ['x', 'y'], ['y']], true, true],
  ['a first version that has several deployments', [undefined, ['a', 'b']], true, false],
  ['a version whose predecessor was trimmed', [undefined, ['a', 'b']], false, true],
  ['the first version after trimmed records', [['a'], ['a', 'b']], false, false],
])('without a backup, a log with %s', (_, history, isWhole, isDoubted) => {
  const versions = history.flatMap((ids, index) => (ids ? toVersion(ids, index + 1) : []));
  expect(listUnrelated({ versions, isWhole }, { own: undefined, current: versions.at(-1) })).toEqual(
    isDoubted ? ['http://service/'] : undefined,
  );
});

test('the log clears releases that have replaced all deployments of the backup, unless it lacks some of them', () => {
  const [own, ...versions] = [['a'], ['a', 'b'], ['b'], ['b', 'c'], ['c']].map((ids, at) =>
    toVersion(ids, at + 1),
  );
  const doubt = (logged) =>
    listUnrelated({ versions: logged, isWhole: false }, { own, current: versions.at(-1) });
  expect([doubt(versions), doubt(versions.slice(1))]).toEqual([undefined, ['http://service/']]);
});

/** A cluster whose log-servers do not answer. */
const SILENT = { observe: async () => [], replicas: async () => [], sequencers: async () => [] };

function withDeployments(source, version: number, ids: string[]) {
  const deployments_v2 = ids.map((id) => ({ id, ty: { Http: { address: `http://${id}/` } }, services: [] }));
  const bytes = encodeFlexbuffers({ ...emptySchema(version), deployments_v2 });
  const set = found(source, source);
  return { ...set, registers: new Map([...set.registers, [SCHEMA, { version, bytes }]]) };
}

test.each([
  ['have replaced all of the backup’s', ['shop'], ['staging'], ['http://staging/']],
  ['continue the backup’s', ['shop'], ['shop', 'shop2'], undefined],
  ['are the first ones', [], ['shop'], undefined],
])('cached deployments that %s', async (_, backedUp, cached, doubted) => {
  const sets = [withDeployments('cache', 5, cached), withDeployments('backup', 2, backedUp)];
  const unrelatedDeployments = await readUnrelatedInCaches(SILENT, sets, []);
  expect(unrelatedDeployments).toEqual(doubted);
  const doubt = rebuilt({ sets, unrelatedDeployments }).unknowns.find(
    ({ code }) => code === 'SERVICES_OWNER',
  );
  expect(doubt?.guessed).toBe(doubted && true);
  expect(
    await readUnrelatedInCaches(SILENT, [...sets, withDeployments('store', 5, cached)], []),
  ).toBeUndefined();
});

test('a backup of the caches keeps the deployments that unrelated ones have replaced', async () => {
  const saved = async (ids) => {
    const caches = withDeployments('cache', 3, ids).registers;
    return (await withoutForeignRegisters(SILENT, caches, withDeployments('backup', 2, ['shop']))).get(SCHEMA)
      .version;
  };
  expect([await saved(['shop', 'shop2']), await saved(['staging'])]).toEqual([3, 2]);
});
