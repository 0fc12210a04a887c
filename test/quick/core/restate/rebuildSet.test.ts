import { describe, expect, test } from 'vitest';
import { rebuildSet, verdictOfSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import { CHAINS, NODES, PARTITIONS, RULES, SCHEMA } from '../../../../src/core/restate/values.ts';
import {
  copy,
  everywhere,
  evidence,
  found,
  live,
  REPLICATION,
  segment,
  waiting,
  writtenByOneLeader,
} from '../../../support/restate/evidence.ts';
import { CACHED, rebuilt } from './rebuilt.ts';

const LIVE = [live(1, CACHED), live(2, CACHED), live(3, CACHED)];
/** n3 is permanently lost, and the operator supplies its id. */
const THIRD_GONE = [waiting(1), waiting(2), { address: 'http://n3/', name: 'n3', givenId: 3 }];
const look = {
  partitionId: 0,
  leader: { id: 2, generation: 1 },
  leaderEpoch: 9n,
  currentVersion: 5,
  currentReplicaSet: [2, 3],
};

describe('a rebuild from the caches of live nodes', () => {
  test('copies every cached register unchanged, and uses the current epochs', () => {
    const set = rebuilt({ observed: LIVE, sets: [found('cache', 'the cache of n1')], partitions: [look] });
    expect(set.verdict).toBe('proven');
    for (const key of [NODES, CHAINS, PARTITIONS, SCHEMA])
      expect(set.register(key)).toMatchObject({ content: { kind: 'copy' }, from: 'the cache of n1' });
    const epoch = set.register('pp_epoch_0')?.content;
    expect(epoch).toMatchObject({
      kind: 'epoch',
      epoch: { epoch: 9n, replicaSet: [2, 3], leader: { id: 2 } },
    });
  });

  test('guesses the epochs when no source has them, because nodes would otherwise stop at the next leader change', () => {
    const set = rebuilt({ observed: LIVE, sets: [found('cache', 'the cache of n1')] });
    expect(set.register('pp_epoch_0')).toMatchObject({
      from: 'a guess, with a high epoch',
      content: { epoch: { epoch: 1_000_000n, replicaSet: [1, 2, 3] } },
    });
    expect(set.unknowns.map(({ what }) => what)).toContain('which nodes hold the state of a partition');
  });

  test('replaces an epoch in the store that is older than the one live nodes use', () => {
    const sets = [found('store', 'the store'), found('cache', 'the cache of n1')];
    const set = rebuilt({ observed: LIVE, sets, partitions: [look] });
    expect(set.register('pp_epoch_0')).toMatchObject({
      from: 'the running nodes',
      content: { epoch: { epoch: 9n } },
    });
  });
});

describe('an older copy does not overwrite the caches of live nodes', () => {
  test('a store that was rolled back behind the caches gets the cached version', () => {
    const sets = [found('store', 'the store', { version: 6 }), found('cache', 'the cache of n1')];
    const set = rebuilt({ observed: LIVE, sets, partitions: [look] });
    expect(set.register(CHAINS)).toMatchObject({ version: 7, from: 'the cache of n1' });
  });

  test('a backup is refused when a live node caches a newer version that cannot be read', () => {
    const set = rebuilt({ observed: LIVE, sets: [found('backup', 'backup B', { version: 6 })] });
    expect(set.verdict).toBe('contradiction');
    expect(set.says).toContain('n1 caches version 7 of bifrost_config');
    expect(set.says).toContain('version 6 (backup B)');
  });

  test('a backup that is newer than every cache is used, and written with a higher version', () => {
    const observed = [1, 2, 3].map((id) => live(id, { ...CACHED, [CHAINS]: 5, [NODES]: 5 }));
    const sets = [
      found('cache', 'the cache of n1', { version: 5 }),
      found('backup', 'backup B', { version: 9, chains: new Map([[0, [segment(0, 0, 1n)]]]) }),
    ];
    const set = rebuilt({ observed, sets, partitions: [look] });
    expect(set.verdict).toBe('proven');
    expect(set.register(CHAINS)?.version).toBeGreaterThan(9);
    expect(set.register(CHAINS)?.from).toBe('backup B');
  });
});

describe('completing a stale chain before its version is raised', () => {
  const stored = everywhere({ 0: ['sealed 11/11', 'sealed 6/6', 'open 4/3'] });

  test('adds the later segments that the log-servers hold', () => {
    const set = rebuilt({ sets: [found('backup', 'backup B')], stored });
    expect(set.logs[0]).toMatchObject({ completed: 2, last: 'active' });
    expect(set.logs[0]?.segments.map(({ segment: { base } }) => base)).toEqual([1n, 11n, 16n]);
    expect(set.register(CHAINS)?.from).toContain('completed from the log-servers');
  });

  test('happens even when all nodes have already accepted the chain at a high version', () => {
    const observed = [1, 2, 3].map((id) => live(id, { ...CACHED, [CHAINS]: 6000, [NODES]: 6000 }));
    const sets = ['store', 'cache'].map((source) =>
      found(source as 'store' | 'cache', `the ${source}`, { version: 6000 }),
    );
    const set = rebuilt({ observed, sets, stored, partitions: [look] });
    expect(set.logs[0]?.completed).toBe(2);
    expect(set.register(CHAINS)?.version).toBeGreaterThan(6000);
  });
});

describe('a log may have moved to nodes that joined after the backup', () => {
  const backup = found('backup', 'backup B');
  const isDoubted = (given: Parameters<typeof rebuilt>[0]) =>
    rebuilt(given).unknowns.some(({ code, guessed }) => code === 'LOG_SERVERS' && guessed);

  test.each([
    [['sealed 11/11'], true],
    [['sealed 11/11', 'open 4/3'], true],
    [['open 4/3'], false],
  ])('with the loglets %j, a consent is needed: %s', (loglets, expected) => {
    expect(isDoubted({ sets: [backup], stored: everywhere({ 0: loglets }) })).toBe(expected);
  });

  test('unless a node has kept running', () => {
    const sets = [found('cache', 'the cache of n1'), backup];
    expect(isDoubted({ observed: LIVE, sets, stored: everywhere({ 0: ['sealed 11/11'] }) })).toBe(false);
  });
});

describe('the cluster identity of the registers', () => {
  test.each([
    [
      'a backup of another cluster',
      found('backup', 'backup B', { fingerprint: 5n }),
      'backup B belongs to another cluster',
    ],
    [
      'a newly provisioned store',
      found('store', 'the store', { fingerprint: 5n }),
      'it was newly provisioned',
    ],
  ])('%s is refused', (_, stranger, words) => {
    const set = rebuilt({
      observed: LIVE,
      sets: [found('cache', 'the cache of n1'), stranger],
      partitions: [look],
    });
    expect(set.verdict).toBe('contradiction');
    expect(set.says).toContain(words);
  });

  test('a store that was provisioned again is detected from the data directories alone', () => {
    const set = rebuilt({ sets: [found('store', 'the store', { fingerprint: 5n })] });
    expect(set.says).toContain('Nodes that join it overwrite their old log-stores');
  });

  test('a backup with a different cluster name is reported', () => {
    const set = rebuilt({ configured: { name: 'other' }, sets: [found('backup', 'backup B')] });
    expect(set.says).toContain('name lab, not other');
  });
});

describe('a rebuild from the log-servers alone', () => {
  const stated = { replication: REPLICATION };

  test('sums the lengths of the segments, drops the fully trimmed segment, and keeps the open one', () => {
    const stored = everywhere({
      0: [
        'sealed 5219/5219 trim 5218',
        'sealed 1813/1813 trim 782',
        'sealed 2362/2362',
        'sealed 4248/4248',
        'open 2521/2515',
      ],
    });
    const set = rebuilt({ stored, stated });
    expect(set.verdict).toBe('unproven');
    expect(set.logs[0]?.segments.map(({ segment: { index, base } }) => `${index}@${base}`)).toEqual([
      ...['1@5219', '2@7031', '3@9392', '4@13639'],
    ]);
    expect(set.logs[0]?.atRisk).toEqual({ from: 16_153n, to: 16_159n });
    expect(set.register(NODES)?.content).toMatchObject({
      kind: 'nodes',
      nodes: { nodes: [{ id: 1 }, { id: 2 }, { id: 3 }] },
    });
  });

  test('ignores a higher local tail on a server that the seal did not reach', () => {
    const stored = new Map([
      ['http://n1/', [copy(0, 0, 'open 736/700'), copy(0, 1, 'open 3/3')]],
      ['http://n2/', [copy(0, 0, 'sealed 735/735'), copy(0, 1, 'open 3/3')]],
      ['http://n3/', [copy(0, 0, 'sealed 735/735'), copy(0, 1, 'open 3/3')]],
    ]);
    expect(rebuilt({ stored, stated }).logs[0]?.segments[1]?.segment.base).toBe(735n);
  });

  test('is unproven unless a register states the end, because a competing seal may have repaired records beyond it', () => {
    const stored = everywhere({ 0: ['sealed 1239/1237', 'open 5/5'] });
    const set = rebuilt({ stored, stated });
    expect(set.verdict).toBe('unproven');
    expect(set.says).toContain('where loglet 0_0 of log 0 ends');
    expect(set.logs[0]?.segments[1]?.segment.base).toBe(1239n);
    const chains = new Map([[0, [segment(0, 0, 1n), segment(0, 1, 1237n)]]]);
    const known = { observed: LIVE, sets: [found('cache', 'n1', { chains })] };
    expect(rebuilt({ stored, ...known }).verdict).toBe('proven');
    const told = everywhere({ 0: ['sealed 1239/1239', 'open 5/5'] });
    expect(rebuilt({ stored: told, ...known }).verdict).toBe('proven');
  });

  test('keeps records that only one survivor holds, because the survivor and the lost node may have acknowledged them', () => {
    const alone = [
      { ...copy(0, 0, 'sealed 364/1'), records: [{ from: 1n, to: 364n }] },
      copy(0, 1, 'open 5/5'),
    ];
    const before = [{ ...copy(0, 0, 'open 190/1'), records: [{ from: 1n, to: 190n }] }];
    const stored = new Map([
      ['http://n1/', alone],
      ['http://n2/', before],
    ]);
    const set = rebuilt({ stored, observed: THIRD_GONE, stated });
    expect(set.verdict).toBe('unproven');
    expect(set.logs[0]?.segments[1]?.segment.base).toBe(364n);
  });

  test('leaves out the records that follow a record missing from all servers, because they cannot have been acknowledged', () => {
    const gap = [
      { from: 1n, to: 190n },
      { from: 191n, to: 200n },
    ];
    const alone = [{ ...copy(0, 0, 'open 200/1'), records: gap }];
    const sealed = [
      { ...copy(0, 0, 'sealed 190/1'), records: [{ from: 1n, to: 190n }] },
      copy(0, 1, 'open 5/5'),
    ];
    const stored = new Map([
      ['http://n1/', alone],
      ['http://n2/', sealed],
    ]);
    const set = rebuilt({ stored, observed: THIRD_GONE, stated });
    expect(set.logs[0]?.segments[1]?.segment.base).toBe(190n);
  });

  test('keeps all records that a write quorum holds, because the global tail on restarted nodes lags', () => {
    const records = [{ from: 1n, to: 1239n }];
    const held = [{ ...copy(0, 0, 'sealed 1239/1192'), records }, copy(0, 1, 'open 5/5')];
    const set = rebuilt({ stored: new Map([1, 2, 3].map((id) => [`http://n${id}/`, held])), stated });
    expect(set.verdict).toBe('unproven');
    expect(set.says).toContain('where loglet 0_0 of log 0 ends');
    expect(set.logs[0]?.segments[1]?.segment.base).toBe(1239n);
  });

  test('places a partition on the nodes whose data directories hold its state', () => {
    const holding = (id: number, partitions: number[]) => {
      const { marker, ...rest } = waiting(id);
      return { ...rest, marker: { ...marker, partitions } };
    };
    const set = rebuilt({ observed: [holding(1, [0]), holding(2, [1]), holding(3, [1, 0])], stated });
    expect(set.register('pp_epoch_0')?.content).toMatchObject({ epoch: { replicaSet: [1, 3] } });
    expect(set.unknowns.map(({ what }) => what)).not.toContain('which nodes hold the state of a partition');
  });

  test('asks for --replication when the replication is unknown', () => {
    expect(rebuilt({}).says).toContain('Give `--replication`');
  });

  test('finds the ends with two of three log-servers for {node: 2}, once the id of the lost one is given', () => {
    const stored = everywhere({ 0: ['sealed 11/11', 'sealed 6/6', 'open 4/3'] }, [1, 3]);
    const gone = { address: 'http://n2/', name: 'n2' };
    const observed = [waiting(1), gone, waiting(3)];
    expect(rebuilt({ observed, stored, stated }).says).toContain('The node id of n2');
    const set = rebuilt({
      observed: [waiting(1), { ...gone, givenId: 2 }, waiting(3)],
      stored,
      stated,
      ...writtenByOneLeader(10, 5, 3),
    });
    expect(set.logs[0]?.problems).toMatchObject([{ consentFor: ['N2'] }]);
    expect(set.logs[0]?.segments.map(({ segment: { base } }) => base)).toEqual([1n, 11n, 16n]);
  });

  test('drops an empty segment, and is proven even if a minority was left unsealed', () => {
    const stored = new Map([
      ['http://n1/', [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'sealed 1/1'), copy(0, 2, 'open 5/5')]],
      ['http://n2/', [copy(0, 0, 'open 1/9'), copy(0, 1, 'open 1/1'), copy(0, 2, 'open 5/5')]],
      ['http://n3/', [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'sealed 1/1'), copy(0, 2, 'open 5/5')]],
    ]);
    const set = rebuilt({ stored, stated, ...writtenByOneLeader(10, 0, 4) });
    expect(set.verdict).toBe('proven');
    expect(set.logs[0]?.segments.map(({ segment: { index, base } }) => [index, base])).toEqual([
      [0, 1n],
      [2, 11n],
    ]);
    expect(set.logs[0]?.dropped).toMatchObject([{ because: 'empty' }]);
  });

  test('is unproven when two of three servers are unreachable, because they could hold a later loglet', () => {
    const observed = [
      waiting(1),
      { ...waiting(2), ident: undefined },
      { ...waiting(3), ident: undefined },
    ].map(({ ident, ...rest }) => ({ ...rest, ...(ident && { ident }) }));
    const set = rebuilt({ observed, stored: everywhere({ 0: ['sealed 9/9'] }, [1]), stated });
    expect(set.verdict).toBe('unproven');
    expect(set.says).toContain(
      'n2, n3 are unreachable and could have acknowledged records of a later loglet',
    );
  });

  test('is a contradiction when two nodes claim the same id', () => {
    const twin = { ...waiting(2), marker: { nodeId: 1, nodeName: 'n2' } };
    expect(rebuilt({ observed: [waiting(1), twin, waiting(3)], stated }).verdict).toBe('contradiction');
  });
});

describe('a half-restored store', () => {
  test('keeps its current registers, and gets the missing ones from a cache', () => {
    const store = found('store', 'the store', { only: [NODES, PARTITIONS] });
    const set = rebuilt({
      observed: LIVE,
      sets: [store, found('cache', 'the cache of n1')],
      partitions: [look],
    });
    expect(set.register(NODES)).toMatchObject({ from: 'the store', content: { kind: 'copy' } });
    expect(set.register(CHAINS)).toMatchObject({ from: 'the cache of n1' });
    expect(set.verdict).toBe('proven');
  });
});

test('a rebuild from a backup alone raises versions above any cache, and node generations above any earlier one', () => {
  const backup = found('backup', 'backup B');
  const rules = { version: 2, bytes: Buffer.from('rules') };
  const set = rebuilt({ sets: [{ ...backup, registers: new Map([...backup.registers, [RULES, rules]]) }] });
  expect(set.register(CHAINS)?.version).toBeGreaterThanOrEqual(1_000_000);
  const nodes = set.register(NODES)?.content;
  expect(nodes?.kind === 'nodes' && nodes.nodes.nodes.map(({ generation }) => generation)).toEqual([
    1001, 1001, 1001,
  ]);
  // A higher version would replace the partitions' deployments before the recovery has compared the two.
  expect(set.register(SCHEMA)?.content).toEqual({ kind: 'copy', value: backup.registers.get(SCHEMA) });
  expect(set.register(RULES)).toMatchObject({ version: 2, content: { kind: 'copy', value: rules } });
});

test('a rebuild is a contradiction when no source reports any log', () => {
  const set = rebuildSet(evidence({ stored: new Map(), stated: { replication: { node: 2 } } }));
  expect(verdictOfSet(set)).toBe('contradiction');
  expect(set.problems.map(({ message }) => message).join()).toContain('lists any log');
});
