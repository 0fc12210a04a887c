import { expect, test } from 'vitest';
import { planRegisters } from '../../../../../src/commands/rebuild-metastore/restate/plan.ts';
import { savedStepSchema } from '../../../../../src/commands/rebuild-metastore/restate/schema.ts';
import { settleSteps } from '../../../../../src/commands/rebuild-metastore/restate/settle.ts';
import type { RegisterValue } from '../../../../../src/core/registerSet.ts';
import { EPOCH_PREFIX, PARTITIONS } from '../../../../../src/core/restate/values.ts';
import type { NodeControl, RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import { decodeEpoch } from '../../../../../src/engines/restate/format/decode.ts';
import { encodeEpoch, encodePartitionTable } from '../../../../../src/engines/restate/format/encode.ts';
import { observeRestate } from '../../../../../src/engines/restate/observe/observe.ts';
import type { RegisterStore } from '../../../../../src/log/registerStore.ts';
import { runProcedure } from '../../../../../src/plans/steps.ts';
import { StepResult } from '../../../../../src/runs/step.ts';
import { memoryJournal } from '../../../../support/memoryJournal.ts';
import { REPLICATION } from '../../../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const KEY = `${EPOCH_PREFIX}0`;
const STATED = { nodes: [], plannedAt: Math.floor(new VirtualClock().now() / 1_000) };
const EXTRA = { useRepository: false, backups: [], dataDirs: [], stated: STATED };

interface Written {
  readonly epoch: bigint;
  readonly version: number;
}

/**
 * Settles a cluster whose partition has just been given epoch 4. `behave` overrides the behaviour of a
 * healthy cluster.
 */
async function settled(
  behave: (standing: RestateCluster, written: () => Written, clock: VirtualClock) => Partial<RestateCluster>,
  stated: { readonly lost?: string[] } = {},
) {
  const partitions = [{ id: 0, logId: 0, from: 0n, to: (1n << 64n) - 1n }];
  const version = STATED.plannedAt;
  const epoch = { version, partitionId: 0, epoch: 4n, replicaSet: [1, 2], currentVersion: version };
  const store = new Map<string, RegisterValue>([
    ...registersOfThree(),
    [
      PARTITIONS,
      { version: 1, bytes: encodePartitionTable({ version: 1, partitions, replication: REPLICATION }) },
    ],
    [KEY, { version, bytes: encodeEpoch({ ...epoch, replication: REPLICATION }, 1n) }],
  ]);
  const written = () => {
    const decoded = decodeEpoch(0, store.get(KEY)?.bytes ?? new Uint8Array());
    if (!decoded.ok) throw new Error(decoded.problem);
    return decoded.value;
  };
  const standing = standingCluster({
    held: { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] },
    tail: 9n,
  });
  const registers = {
    ...standing.registers,
    get: async (key: string) => store.get(key),
    readAll: async () => new Map(store),
    compareAndSet: (async (key, expected, value) => {
      const current = store.get(key);
      if (expected !== current?.version) return { outcome: 'conflict', current };
      store.set(key, value);
      return { outcome: 'installed' };
    }) satisfies RegisterStore['compareAndSet'],
  };
  const clock = new VirtualClock();
  const cluster = { ...standing, registers, ...behave(standing, written, clock) } as RestateCluster;
  const locations = [{ name: 'n1', address: 'http://n1/' }];
  const processControl = { controlledBy: 'operator', locations, stop: async () => {}, start: async () => {} };
  const deps = { name: 'lab', cluster, processControl: processControl as unknown as NodeControl };
  const consent = {
    acceptLoss: new Set<string>(),
    acceptUnproven: new Set<string>(),
    lost: new Set<string>(),
    oldMetaStoreDestroyed: false,
  };
  const observation = await observeRestate(deps, EXTRA);
  const { plan } = planRegisters({ command: 'rebuild-metastore', observation, consent, stated: STATED });
  const { journal } = memoryJournal({ runId: 'run', clock });
  const keep = { save: async () => '0', load: async () => new Map() };
  const kept = new StepResult(savedStepSchema);
  kept.optional = { keptAs: '0', plan: { ...plan, stated: { ...plan.stated, ...stated } } };
  const input = {
    ...deps,
    journal,
    keep,
    clock,
    plan: kept.value.plan,
    extra: { ...EXTRA, stated: { ...STATED, ...stated } },
  };
  const { results } = await runProcedure(settleSteps(input.plan, kept), input);
  expect(results).toMatchObject([{ logId: '0', writable: true }]);
  return { ...written(), now: clock.now() / 1_000 };
}

test('raises the epoch of a partition above a later leader epoch that its replicas have applied', async () => {
  const { epoch, version, now } = await settled((standing, written) => ({
    partitions: async () =>
      (await standing.partitions())?.map((one) => ({ ...one, leaderEpoch: written().epoch })),
    // The started nodes have already applied records from leader epoch 7.
    replicas: async () =>
      (await standing.replicas())?.map((one) => ({ ...one, leads: written().epoch > 7n, leaderEpoch: 7n })),
  }));
  expect(epoch).toBeGreaterThan(7n);
  // The version must not be ahead of the clock, because the next recovery may have only the clock from which
  // to choose a higher version.
  expect(version).toBeGreaterThan(STATED.plannedAt);
  expect(version).toBeLessThanOrEqual(now);
});

// In these states, calls reach the leader only by luck. They stop reaching it when a node that precedes it in
// the replica set comes back.
test.for([
  ['no leader', { leaderEpoch: 4n }],
  ['a dead leader', { leaderEpoch: 3n, leader: { id: 3, generation: 42 } }],
  ['an earlier term of the leader', { leaderEpoch: 3n, leader: { id: 1, generation: 1 } }],
] as const)('raises the version of a responding partition whose nodes know of %s', async ([, known]) => {
  const heardOf = STATED.plannedAt + 3;
  const { version } = await settled((standing, written) => {
    const look = { partitionId: 0, currentVersion: 1, currentReplicaSet: [1, 2] };
    const elected = { leaderEpoch: 4n, leader: { id: 1, generation: 1 } };
    return {
      replicas: async () => (await standing.replicas())?.map((one) => ({ ...one, leaderEpoch: 4n })),
      partitions: async () => [{ ...look, ...(written().version > heardOf ? elected : known) }],
    };
  });
  expect(version).toBeGreaterThan(heardOf);
});

test('raises the version when the nodes still name a lost node as the leader', async () => {
  const heardOf = STATED.plannedAt + 3;
  const { version } = await settled(
    (standing, written) => ({
      partitions: async () =>
        (await standing.partitions())?.map((one) =>
          written().version > heardOf ? one : { ...one, leader: { id: 3, generation: 42 } },
        ),
    }),
    { lost: ['n3'] },
  );
  expect(version).toBeGreaterThan(heardOf);
});

test('keeps the version when the nodes learn of the leader a moment later', async () => {
  const { version } = await settled((standing, _, clock) => {
    const spreadAt = clock.now() + 2_000;
    return {
      partitions: async () =>
        (await standing.partitions())?.map((one) =>
          clock.now() < spreadAt ? { ...one, leader: { id: 3, generation: 42 } } : one,
        ),
    };
  });
  expect(version).toBe(STATED.plannedAt);
});
