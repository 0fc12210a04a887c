import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { HOLD_REASON } from '../../../../src/core/restate/nodes/inspection.ts';
import { type EpochEvidence, rebuildEpoch } from '../../../../src/core/restate/rebuild/rebuildPartitions.ts';
import { FIRST_GUESS, guessedVersion } from '../../../../src/core/restate/sets.ts';
import type { PartitionEpoch } from '../../../../src/core/restate/values.ts';
import { node, REPLICATION } from '../../../support/restate/evidence.ts';

const NODES = [node(1), node(2), node(3)];
const register = (epoch: bigint, version: number): PartitionEpoch => ({
  partitionId: 0,
  version,
  epoch,
  replicaSet: [1, 2],
  currentVersion: version,
  replication: REPLICATION,
});
const rebuilt = (given: Partial<EpochEvidence>) =>
  rebuildEpoch({ partitionId: 0, nodes: NODES, guessed: guessedVersion(undefined), ...given });

/**
 * One disaster, which leaves no backup, the first backup or the newest one. After the recovery, the cluster
 * elects `leaders` more leaders.
 */
const disaster = fc.record({
  backup: fc.constantFrom('none' as const, 'first' as const, 'newest' as const),
  leaders: fc.integer({ min: 1, max: 20 }),
  seconds: fc.integer({ min: 21, max: 10_000 }),
});

describe('repeated disasters', () => {
  test('each recovery starts above every epoch that the cluster reached before', () => {
    fc.assert(
      fc.property(fc.array(disaster, { minLength: 1, maxLength: 10 }), (disasters) => {
        const first = register(2n, 2);
        let now = 1_797_501_000;
        let current = first;
        let newest = first;
        for (const { backup, leaders, seconds } of disasters) {
          now += seconds;
          const kept = { none: {}, first: { backup: first }, newest: { backup: newest } }[backup];
          const { epoch } = rebuilt({ guessed: guessedVersion(now), ...kept });
          expect(epoch.epoch).toBeGreaterThan(current.epoch);
          expect(epoch.version).toBeGreaterThan(current.version);
          expect(epoch.currentVersion).toBeGreaterThan(current.currentVersion);
          newest = epoch;
          current = { ...epoch, epoch: epoch.epoch + BigInt(leaders), version: epoch.version + leaders };
        }
      }),
    );
  });

  test.each([false, true])(
    'the replica set gets a version above any change that nodes missed (isPassedOver: %s)',
    (isPassedOver) => {
      const observed = { partitionId: 0, leaderEpoch: 9n, currentVersion: 7, currentReplicaSet: [1, 2] };
      const guessed = guessedVersion(1_797_501_000);
      const { epoch } = rebuilt({ observed, guessed, isPassedOver });
      expect(epoch).toMatchObject({ replicaSet: [1, 2], currentVersion: guessed });
    },
  );

  test('keeps the stored replica set if the live nodes have not heard of any', () => {
    const observed = { partitionId: 0, leaderEpoch: 0n, currentVersion: 0, currentReplicaSet: [] };
    const stored = { ...register(3n, 9), replicaSet: [3], freeze: HOLD_REASON };
    const { epoch } = rebuilt({ observed, stored });
    expect(epoch.replicaSet).toEqual([3]);
    expect(epoch.freeze).toBeUndefined();
    expect(rebuilt({ observed }).epoch.replicaSet).toEqual([1, 2, 3]);
  });

  test('replaces a register that nodes wrote into an emptied store, but keeps one that a recovery wrote', () => {
    const observed = { partitionId: 0, leaderEpoch: 2n, currentVersion: 2, currentReplicaSet: [1, 2] };
    const guessed = guessedVersion(1_797_501_000);
    const emptied = { observed, guessed, isBegunAnew: true };
    for (const found of [{}, { stored: register(1n, 2) }, { stored: register(3n, 2) }]) {
      const { epoch } = rebuilt({ ...emptied, ...found });
      expect(epoch).toMatchObject({ version: guessed, currentVersion: guessed, epoch: BigInt(guessed) });
      expect(rebuilt({ ...emptied, stored: epoch }).from).toBe('kept');
    }
  });

  test('raises the version further if the replica set shows that an earlier recovery set it ahead of the clock', () => {
    const guessed = guessedVersion(1_797_501_000);
    const ahead = guessed + 900;
    const observed = { partitionId: 0, leaderEpoch: 9n, currentVersion: ahead, currentReplicaSet: [1, 2] };
    const elections = 20;
    for (const kept of [{}, { backup: register(5n, 5) }])
      expect(rebuilt({ observed, guessed, ...kept }).epoch.version).toBeGreaterThan(ahead + elections);
  });

  test('copies a version that is ahead of the clock to the replica set, where the next recovery can see it', () => {
    const guessed = guessedVersion(1_797_501_000);
    const backup = { ...register(5n, guessed + 1), currentVersion: guessed - 3 };
    const observed = {
      partitionId: 0,
      leaderEpoch: 5n,
      currentVersion: guessed - 3,
      currentReplicaSet: [1, 2],
    };
    for (const live of [{}, { observed }]) {
      const { version, currentVersion } = rebuilt({ backup, guessed, ...live }).epoch;
      expect(version).toBeGreaterThan(backup.version);
      expect(currentVersion).toBe(version);
    }
  });

  test('keeps a register in an emptied store if it was written by a recovery that had no clock', () => {
    const stored = register(BigInt(FIRST_GUESS), FIRST_GUESS);
    expect(rebuilt({ stored, isBegunAnew: true })).toEqual({ from: 'kept', epoch: stored });
  });

  test('raises the epoch above the one that a partition store has applied, regardless of the clock', () => {
    const applied = 3_000_000_000n;
    for (const kept of [{}, { backup: register(5n, 5) }, { stored: register(5n, 5) }])
      expect(rebuilt({ applied, ...kept }).epoch.epoch).toBeGreaterThan(applied);
  });
});

describe('a partition leader', () => {
  const observed = {
    partitionId: 0,
    leader: { id: 1, generation: 3 },
    leaderEpoch: 1_000_001n,
    currentVersion: 7,
    currentReplicaSet: [1, 2],
  };

  test('whose records are ignored is replaced under a later epoch', () => {
    const stored = register(1_000_001n, 1_000_001);
    const { epoch, from, passedOver } = rebuilt({
      stored,
      observed,
      applied: 1_000_001n,
      isPassedOver: true,
    });
    expect([from, passedOver]).toEqual(['raised', observed.leader]);
    expect(epoch.epoch).toBeGreaterThan(1_000_001n);
    expect(epoch.leader).toBeUndefined();
  });

  test('whose records are not ignored keeps its register', () => {
    const stored = register(1_000_001n, 1_000_001);
    expect(rebuilt({ stored, observed, applied: 1_000_001n })).toEqual({ from: 'kept', epoch: stored });
  });
});
