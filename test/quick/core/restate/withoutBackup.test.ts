import { expect, test } from 'vitest';
import { NODES, PARTITIONS } from '../../../../src/core/restate/values.ts';
import { everywhere, found, REPLICATION, sequencedBy, waiting } from '../../../support/restate/evidence.ts';
import { rebuilt } from './rebuilt.ts';

const SHARDING = 'controlled-idempotent-sharding';
const THREE_LOGS = everywhere({ 0: ['open 5/5'], 1: ['open 5/5'], 2: ['open 5/5'] });

function featuresIn(set: ReturnType<typeof rebuilt>) {
  const content = set.register(NODES)?.content;
  return content?.kind === 'nodes' ? content.nodes.features : undefined;
}

function partitionsIn(set: ReturnType<typeof rebuilt>) {
  const content = set.register(PARTITIONS)?.content;
  return content?.kind === 'table' ? content.table.partitions : [];
}

test('three partitions get the key ranges that Restate gives them', () => {
  expect(partitionsIn(rebuilt({ stored: THREE_LOGS })).map(({ from, to }) => [from, to])).toEqual([
    [0n, 6148914691236517205n],
    [6148914691236517206n, 12297829382473034410n],
    [12297829382473034411n, 18446744073709551615n],
  ]);
});

test('counts a partition whose log was not found if a higher log id or a data directory implies that it exists', () => {
  const stored = everywhere({ 0: ['open 5/5'], 2: ['open 5/5'] });
  expect(partitionsIn(rebuilt({ stored })).map(({ id }) => id)).toEqual([0, 1, 2]);
  const observed = [1, 2, 3].map((id) => ({
    ...waiting(id),
    marker: { ...waiting(id).marker, partitions: [4] },
  }));
  expect(partitionsIn(rebuilt({ stored, observed }))).toHaveLength(5);
});

test('--partitions overrides the count, but not with fewer partitions than were found', () => {
  const withCount = (partitions: number) =>
    rebuilt({
      stored: THREE_LOGS,
      sequencers: [0, 1, 2].flatMap((logId) => sequencedBy(1, logId)),
      stated: { replication: REPLICATION, partitions },
    });
  expect(partitionsIn(withCount(5))).toHaveLength(5);
  expect(withCount(5).verdict).toBe('proven');
  expect(withCount(2).verdict).toBe('contradiction');
  expect(withCount(2).says).toContain('--partitions 2');
});

test('the features are the defaults that the nodes report, and the plan names the consequence and the flag', () => {
  const set = rebuilt({ defaultFeatures: [SHARDING, 'of-a-later-version'] });
  expect(featuresIn(set)).toEqual([SHARDING, 'of-a-later-version']);
  expect(set.unknowns[0]).toMatchObject({
    guessed: true,
    consequence: expect.stringContaining('runs a second time'),
    supply: expect.stringContaining('--features'),
  });
});

test('the features are the defaults of Restate 1.7 when no node reports any', () => {
  expect(featuresIn(rebuilt({}))).toEqual([SHARDING]);
});

test('--features overrides the defaults', () => {
  expect(featuresIn(rebuilt({ defaultFeatures: [SHARDING], stated: { features: [] } }))).toEqual([]);
});

test('a feature that the nodes do not offer is refused', () => {
  expect(rebuilt({ stated: { features: ['sharding'] } }).says).toContain('no feature sharding');
});

test('flags that contradict a surviving register are refused', () => {
  const sets = [found('backup', 'backup B')];
  expect(rebuilt({ sets, stated: { features: [SHARDING] } }).says).toContain('--features');
  expect(rebuilt({ sets, stated: { partitions: 3 } }).says).toContain('--partitions 3');
  expect(rebuilt({ sets, stated: { features: [], partitions: 1 } }).verdict).toBe('proven');
});
