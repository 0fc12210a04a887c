import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { ReplicaStatus } from '../../../../src/core/restate/evidence.ts';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import { withoutLost } from '../../../../src/core/restate/rebuild/giveUp.ts';
import { rebuildSet, verdictOfSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import type { SetEvidence, StoredLoglet } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import { CHAINS, NODES, PARTITIONS, SCHEMA, type Segment } from '../../../../src/core/restate/values.ts';
import { copy, evidence, found, live, segment } from '../../../support/restate/evidence.ts';
import { boundsIn, CACHED, judged, seal } from './rebuilt.ts';

/** n2 and n3 are lost together with their disks. */
const LOOKS = [live(1, CACHED), { address: 'http://n2/', name: 'n2' }, { address: 'http://n3/', name: 'n3' }];
const TWO_LEFT = LOOKS.with(1, live(2, CACHED));

/** Returns n1's copy of one loglet, which holds the given ranges of record offsets. `to` is exclusive. */
const held = (index: number, told: string, ...ranges: readonly [bigint, bigint][]): StoredLoglet => ({
  ...copy(0, index, told),
  held: ranges.map(([from, to]) => ({ from, to })),
});
const applied = (appliedLsn: bigint, id = 1): ReplicaStatus => ({
  partitionId: 0,
  node: { id, generation: 1 },
  leads: false,
  replay: 'active',
  appliedLsn,
});

/** A chain with segments that start at LSN 1 and LSN 11. */
const CHAIN = new Map([[0, [segment(0, 0, 1n), segment(0, 1, 11n)]]]);

function goneOn(stored: readonly StoredLoglet[], given: Partial<SetEvidence> = {}) {
  const all = evidence({
    observed: LOOKS,
    sets: [found('cache', 'the cache of n1', { chains: CHAIN })],
    stored: new Map([['http://n1/', stored]]),
    stated: { lost: ['n2', 'n3'] },
    replicas: [applied(10n)],
    ...given,
  });
  const set = judged(withoutLost(rebuildSet(all), all));
  return { set, last: set.logs[0]?.segments.at(-1)?.segment, says: set.says, verdict: set.verdict };
}

const WHOLE = held(0, 'sealed 11/11', [1n, 11n]);

test('refuses to give up a node that shows a sign of life, and reports no loss', () => {
  const { set, says, verdict } = goneOn([WHOLE, held(1, 'open 9/7', [1n, 9n])], {
    signsOfLife: [{ nodeId: 3, sign: 'gossip' }],
  });
  expect(verdict).toBe('contradiction');
  expect(says).toContain('n3 cannot be given up, because other nodes report it alive');
  expect(set.logs[0]?.lost).toEqual([]);
  expect(set.nodes.map(({ storageState }) => storageState)).not.toContain('disabled');
});

describe('when two of three nodes are permanently lost', () => {
  test.each([
    [17n, 40n],
    [18n, 17n],
  ])('archived records from LSN %s on move the loss to %s', (from, lostFrom) => {
    const archived = new Map([[0, { history: 1, from, to: 40n }]]);
    const { last, set } = goneOn([WHOLE, held(1, 'open 9/7', [1n, 9n])], { archived });
    expect(set.logs[0]?.lost).toEqual([{ from: lostFrom }]);
    expect(last?.base).toBe(lostFrom);
    const copied = set.logs[0]?.segments.filter((one) => one.from === 'archive');
    expect(copied).toMatchObject(from === 17n ? [{ segment: { index: 2, base: 17n }, end: 40n }] : []);
  });

  test('the archive fills a hole, and the surviving records after its end are kept up to the next hole', () => {
    const stored = [held(0, 'sealed 11/11', [1n, 4n], [6n, 11n]), held(1, 'open 9/9', [1n, 6n], [7n, 9n])];
    const archived = new Map([[0, { history: 1, from: 4n, to: 8n }]]);
    const { set } = goneOn(stored, { archived, replicas: [applied(2n)] });
    expect(boundsIn(set)).toEqual(['0@1..4', '2@4..16', '3@16..']);
    expect(set.logs[0]).toMatchObject({
      lost: [{ from: 16n }],
      archived: {
        surviving: [
          { logletId: makeLogletId(0, 0), from: 8n, to: 11n },
          { logletId: makeLogletId(0, 1), from: 1n, to: 6n },
        ],
      },
    });
  });

  test('the log continues on the remaining node, after the records known to be acknowledged', () => {
    const { last, set } = goneOn([WHOLE, held(1, 'open 9/7', [1n, 9n])]);
    expect(last).toMatchObject({ base: 17n, index: 2, nodeset: [1], replication: { node: 1 } });
    expect(set.logs[0]?.lost).toEqual([{ from: 17n }]);
    expect(set.nodes.map(({ storageState }) => storageState)).toEqual(['read-write', 'disabled', 'disabled']);
  });

  test('the log is cut at a hole in an older segment if its partition has not applied that far', () => {
    const holed = [held(0, 'sealed 11/11', [1n, 4n], [5n, 11n]), held(1, 'open 9/7', [1n, 9n])];
    expect(goneOn(holed, { replicas: [applied(2n)] }).last).toMatchObject({ base: 4n, index: 2 });
    // A partition that is past the hole does not need the missing record.
    expect(goneOn(holed, { replicas: [applied(10n)] }).last).toMatchObject({ base: 17n });
  });

  test('a partition with no state on any remaining node reads its log from the beginning', () => {
    const { last, says } = goneOn([WHOLE, held(1, 'open 9/7', [1n, 9n])], { replicas: [] });
    expect(last).toMatchObject({ base: 17n });
    expect(says).toContain('no surviving node reports a state');
  });

  test('the replica set of a partition is the remaining nodes that have its state', () => {
    const { registers } = goneOn([WHOLE], { observed: TWO_LEFT }).set;
    expect(registers.find(({ key }) => key === 'pp_epoch_0')?.content).toMatchObject({
      epoch: { replicaSet: [1] },
    });
  });

  test('the versions of a partition rise above those that an earlier recovery set ahead of the clock', () => {
    const ahead = 2_000_000_000;
    const partitions = [
      { partitionId: 0, leaderEpoch: 9n, currentVersion: ahead, currentReplicaSet: [1, 2] },
    ];
    const { registers } = goneOn([WHOLE], { partitions }).set;
    const content = registers.find(({ key }) => key === 'pp_epoch_0')?.content;
    if (content?.kind !== 'epoch') throw new Error('no epoch');
    expect(Math.min(content.epoch.version, content.epoch.currentVersion)).toBeGreaterThan(ahead);
  });

  test('nodes that an earlier attempt disabled are treated as lost', () => {
    const sets = [found('store', 'the store', { chains: CHAIN })];
    const nodes = sets[0]?.nodes;
    const disabled = nodes?.nodes.map((node) =>
      node.id === 1 ? node : { ...node, storageState: 'disabled' as const },
    );
    const before = sets.map((set) => ({ ...set, nodes: { ...set.nodes, nodes: disabled } as typeof nodes }));
    const { last, verdict } = goneOn([WHOLE, held(1, 'open 9/7', [1n, 9n])], {
      sets: before as typeof sets,
      stated: { lost: [] },
    });
    expect([last?.base, verdict]).toEqual([17n, 'unproven']);
  });

  test('the verdict is contradiction if no node reports what the partitions have applied', () => {
    const all = evidence({ observed: LOOKS, sets: [found('cache', 'n1')], stated: { lost: [] } });
    expect(verdictOfSet(withoutLost(rebuildSet(all), all))).toBe('contradiction');
  });

  test('refuses to give up a node that answers, and says that the logs can continue with two of three', () => {
    const { verdict, says } = goneOn([WHOLE], { observed: TWO_LEFT });
    expect(verdict).toBe('contradiction');
    expect(says).toContain('n2 answers, so it is not lost.');
    expect(says).toContain('Every log can continue without the unreachable nodes');
  });
});

/** Returns the cache of n1 with the given chains, for logs 0, 1 and so on. */
const cached = (...chains: Segment[][]) => [
  found('cache', 'the cache of n1', { chains: new Map(chains.entries()) }),
];
const withOneCopy = (of: Segment, nodeset: number[]) => ({ ...of, nodeset, replication: { node: 1 } });

describe('which logs are shortened', () => {
  test('no log is shortened unless the operator gives up nodes', () => {
    const all = evidence({ observed: LOOKS, sets: cached([segment(0, 0, 1n)]) });
    expect(withoutLost(rebuildSet(all), all)).toEqual(rebuildSet(all));
  });

  test('a log that was never on the lost nodes loses nothing', () => {
    const sets = cached([segment(0, 0, 1n)], [withOneCopy(segment(1, 0, 1n), [1])]);
    const { set, verdict } = goneOn([WHOLE], { sets });
    expect(set.logs.map(({ lost }) => lost)).toEqual([[{ from: 11n }], []]);
    expect(verdict).toBe('unproven');
  });

  test('a log that has moved off the lost nodes loses nothing if its partition has applied all their records', () => {
    const sets = cached([segment(0, 0, 1n), withOneCopy(segment(0, 1, 11n), [1]), seal(1, 15n)]);
    const stored = [held(0, 'sealed 10/11', [1n, 10n]), held(1, 'sealed 5/5', [1n, 5n])];
    const lost = (lsn: bigint) => goneOn(stored, { sets, replicas: [applied(lsn)] }).set.logs[0]?.lost;
    expect(lost(10n)).toEqual([]);
    expect(lost(9n)).toEqual([{ from: 10n }]);
  });
});

describe('where a log is cut', () => {
  test('the segment that contains the cut ends there, and a new segment replaces the seal', () => {
    const sets = cached([segment(0, 0, 1n), segment(0, 1, 11n), seal(1, 19n)]);
    const { set, says } = goneOn([WHOLE, held(1, 'sealed 7/9', [1n, 7n])], { sets });
    expect(boundsIn(set)).toEqual(['0@1..11', '1@11..17', '2@17..']);
    expect(says).toMatch(/^Log 0 continues at 17\..* has applied every record below 11\.$/);
  });

  test('ignores records that a losing seal completed beyond the end of an applied segment', () => {
    expect(goneOn([held(0, 'sealed 13/13', [1n, 13n])]).last).toMatchObject({ base: 11n });
  });

  test('does not mistake records beyond the end of a segment for the next segment when the partition is behind', () => {
    const { last } = goneOn([held(0, 'sealed 13/13', [1n, 13n])], { replicas: [applied(9n)] });
    expect(last).toMatchObject({ base: 11n });
  });

  test('ignores other partitions and lost nodes when it determines how far a partition has applied', () => {
    const replicas = [applied(4n), { ...applied(30n), partitionId: 1 }, applied(20n, 2)];
    expect(goneOn([], { replicas }).last).toMatchObject({ base: 5n });
  });
});

describe('the rebuilt registers', () => {
  test('are each written once, with changes applied to the newest copy', () => {
    const cache = found('cache', 'the cache of n1', { chains: CHAIN });
    const { set } = goneOn([WHOLE], { sets: [cache] });
    expect(set.registers.map(({ key }) => key)).toEqual([NODES, CHAINS, PARTITIONS, 'pp_epoch_0', SCHEMA]);
    for (const key of [NODES, CHAINS, PARTITIONS])
      expect(set.register(key)?.content).toMatchObject({ base: cache.registers.get(key) });
  });

  test('include a guessed partition table if no copy of it remains', () => {
    const { set } = goneOn([WHOLE], { sets: [found('cache', 'n1', { only: [NODES, CHAINS] })] });
    expect(set.register(PARTITIONS)?.from).toBe('one partition for each log');
  });

  test('use two copies if two nodes remain, and put the sequencer on the node with the partition state', () => {
    const sets = cached([withOneCopy(segment(0, 0, 1n), [1, 2, 3])]);
    const replicas = [applied(0n, 1), applied(10n, 2)];
    const { last } = goneOn([WHOLE], { sets, observed: TWO_LEFT, replicas });
    expect(last).toMatchObject({ nodeset: [1, 2], replication: { node: 2 }, sequencer: { id: 2 } });
  });

  test('assign a partition to all remaining nodes if none has its state', () => {
    const { set } = goneOn([WHOLE], { observed: TWO_LEFT, replicas: [] });
    expect(set.register('pp_epoch_0')?.content).toMatchObject({ epoch: { replicaSet: [1, 2] } });
  });

  const ahead = 2_000_000_000n;
  const store = found('store', 'the store', { chains: CHAIN });
  test.each<[string, Partial<SetEvidence>]>([
    ['a register', { sets: [{ ...store, epochs: store.epochs.map((one) => ({ ...one, epoch: ahead })) }] }],
    ['a partition store', { replicas: [{ ...applied(10n), leaderEpoch: ahead }] }],
  ])('have an epoch above the one that %s shows', (_, given) => {
    const content = goneOn([WHOLE], given).set.register('pp_epoch_0')?.content;
    expect(content?.kind === 'epoch' && content.epoch.epoch).toBeGreaterThan(ahead);
  });
});

test('the log never ends below the applied LSN, and the partition never has to read a missing record', () => {
  const offsets = fc.uniqueArray(fc.bigInt({ min: 1n, max: 10n }), { maxLength: 10 });
  const cases = fc.record({
    first: offsets,
    second: offsets,
    told: fc.integer({ min: 1, max: 11 }),
    applied: fc.bigInt({ min: 0n, max: 20n }),
  });
  fc.assert(
    fc.property(cases, ({ first, second, told, applied: lsn }) => {
      const ranges = (all: readonly bigint[]) => all.map((from): [bigint, bigint] => [from, from + 1n]);
      const stored = [
        held(0, 'sealed 11/11', ...ranges(first)),
        held(1, `open 11/${told}`, ...ranges(second)),
      ];
      const { last, set } = goneOn(stored, { replicas: lsn === 0n ? [] : [applied(lsn)] });
      const end = last?.base ?? 0n;
      expect(end).toBeGreaterThan(lsn);
      const there = new Set([...first, ...second.map((offset) => offset + 10n)]);
      for (let next = lsn + 1n; next < end; next += 1n) expect(there.has(next)).toBe(true);
      const bases = set.logs[0]?.segments.map(({ segment: { base } }) => base) ?? [];
      expect(bases).toEqual([...new Set(bases)].sort((a, b) => Number(a - b)));
      if (last?.kind === 'replicated') expect(last.logletId).toBe(makeLogletId(0, 2));
    }),
  );
});
