import { describe, expect, test } from 'vitest';
import type { PartitionAnswer, ReplicaStatus } from '../../../../src/core/restate/evidence.ts';
import type { SetEvidence } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import { PARTITIONS } from '../../../../src/core/restate/values.ts';
import { everywhere, found } from '../../../support/restate/evidence.ts';
import { rebuilt } from './rebuilt.ts';

test('gives each log a partition with an equal key range when no copy of the partition table survives', () => {
  const stored = everywhere({ 0: ['open 5/5'], 1: ['open 5/5'] });
  const replication = { zone: 2 };
  const partitions = [
    { id: 0, logId: 0, from: 0n, to: 2n ** 63n - 1n },
    { id: 1, logId: 1, from: 2n ** 63n, to: 2n ** 64n - 1n },
  ];
  expect(rebuilt({ stored, stated: { replication } }).register(PARTITIONS)?.content).toEqual({
    kind: 'table',
    table: { version: 0, partitions, replication },
  });
});

describe('the leadership register of a partition', () => {
  const [cache, store] = [found('cache', 'the cache of n1'), found('store', 'the store')];
  const leader = { id: 2, generation: 1 };
  /** The live nodes agree with the register in the store. */
  const partitions = [
    { partitionId: 0, leader, leaderEpoch: 3n, currentVersion: 2, currentReplicaSet: [1, 2] },
  ];
  const replica = (id: number, shows: Partial<ReplicaStatus>): ReplicaStatus => ({
    partitionId: 0,
    node: { id, generation: 1 },
    leads: false,
    replay: 'active',
    appliedLsn: 7n,
    ...shows,
  });
  const leadership = (given: Partial<SetEvidence>) => rebuilt(given).register('pp_epoch_0');

  test('is copied byte for byte when the store has it', () => {
    expect(leadership({ sets: [store], partitions })?.content).toEqual({
      kind: 'copy',
      value: store.registers.get('pp_epoch_0'),
    });
  });

  test('gets a higher epoch when nodes disagree with the store about the leader, but only after a verification has timed out', () => {
    const from = (leading: Partial<ReplicaStatus>, unverified: number[]) =>
      leadership({ sets: [store], partitions, replicas: [replica(2, leading)], unverified })?.content.kind;
    for (const node of [
      { id: 1, generation: 1 },
      { id: 2, generation: 2 },
    ]) {
      expect(from({ leads: true, node }, [0])).toBe('epoch');
      expect(from({ leads: true, node }, [1])).toBe('copy');
      expect(from({ leads: false, node }, [0])).toBe('copy');
    }
    expect(from({ leads: true, leaderEpoch: 3n }, [0])).toBe('copy');
  });

  test('is recreated in a high epoch when the store holds only epochs, because nodes restarted them at 1', () => {
    const emptied = found('store', 'the store', { only: ['pp_epoch_0'] });
    expect(leadership({ sets: [emptied, cache], partitions })).toMatchObject({
      content: { epoch: { epoch: 1_000_000n } },
    });
  });

  test('gets the replica set from a backup, and a high epoch', () => {
    expect(leadership({ sets: [found('backup', 'backup B')] })).toMatchObject({
      from: 'an earlier copy, with a higher epoch',
      content: { epoch: { replicaSet: [1, 2], epoch: 1_000_000n } },
    });
  });

  test('takes its replication from the partition table, or one replica per node if the table specifies none', () => {
    expect(leadership({ sets: [cache] })?.content).toMatchObject({ epoch: { replication: { node: 2 } } });
    expect(leadership({})?.content).toMatchObject({ epoch: { replication: { node: 3 } } });
  });

  test('names the node that reports itself as the leader', () => {
    const replicas = [
      replica(3, { partitionId: 1, leads: true }),
      replica(2, {}),
      replica(1, { leads: true }),
    ];
    expect(leadership({ sets: [cache], partitions, replicas })?.content).toMatchObject({
      epoch: { leader: { id: 1 } },
    });
  });

  test.each([
    [
      'it is raised if they applied a later epoch',
      { leaderEpoch: 4n },
      'the partition stores, with a higher epoch',
    ],
    ['it is kept if they applied the current epoch', { leaderEpoch: 3n }, 'the running nodes'],
    [
      'it is kept if the later epoch belongs to another partition',
      { partitionId: 1, leaderEpoch: 4n },
      'the running nodes',
    ],
  ])('is checked against the epoch that partition stores have applied: %s', (_, shows, from) => {
    expect(leadership({ sets: [cache], partitions, replicas: [replica(1, shows)] })?.from).toBe(from);
  });

  test.each<[string, string, PartitionAnswer, number[]]>([
    [
      'passes over a leader that does not answer calls',
      'open 5/5',
      { state: 'no', wasCalled: true },
      [leader.id],
    ],
    [
      'does not pass over an unresponsive leader while its log is sealed',
      'sealed 5/5',
      { state: 'no', wasCalled: true },
      [],
    ],
    ['does not pass over a leader that answers', 'open 5/5', { state: 'yes' }, []],
  ])('%s', (_, loglet, answer, passedOver) => {
    const given = { sets: [store], partitions, stored: everywhere({ 0: [loglet] }) };
    expect([...rebuilt({ ...given, answers: new Map([[0, answer]]) }).passedOver]).toEqual(passedOver);
  });
});
