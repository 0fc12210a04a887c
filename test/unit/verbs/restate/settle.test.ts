import { expect, test } from 'vitest';
import { memoryJournal } from '../../../../src/cli/runs/journal.ts';
import type { RegisterValue } from '../../../../src/core/registerSet.ts';
import { EPOCH_PREFIX, PARTITIONS } from '../../../../src/core/restate/values.ts';
import type { NodeHands, RestateCluster } from '../../../../src/engines/restate/Cluster.ts';
import { decodeEpoch } from '../../../../src/engines/restate/format/decode.ts';
import { encodeEpoch, encodePartitionTable } from '../../../../src/engines/restate/format/encode.ts';
import { observeRestate } from '../../../../src/engines/restate/observe.ts';
import type { RegisterStore } from '../../../../src/log/RegisterStore.ts';
import { settle } from '../../../../src/verbs/rebuild-metastore/restate/apply.ts';
import { planRegisters } from '../../../../src/verbs/rebuild-metastore/restate/plan.ts';
import { REPLICATION } from '../../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const KEY = `${EPOCH_PREFIX}0`;
const STATED = { nodes: [], plannedAt: Math.floor(new VirtualClock().now() / 1_000) };
const EXTRA = { useRepository: false, backups: [], dataDirs: [], stated: STATED };

test('a partition that keeps to a later leader than was written gets an epoch above that one', async () => {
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
    return decoded.ok ? decoded.value.epoch : 0n;
  };
  const standing = standingCluster({
    held: { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] },
    tail: 9n,
  });
  const registers = {
    ...standing.registers,
    readAll: async () => new Map(store),
    compareAndSet: (async (key, expected, value) => {
      const current = store.get(key);
      if (expected !== current?.version) return { outcome: 'conflict', current };
      store.set(key, value);
      return { outcome: 'installed' };
    }) satisfies RegisterStore['compareAndSet'],
  };
  // What the nodes that were started have applied: the seventh leader's records.
  const replicas: RestateCluster['replicas'] = async () =>
    (await standing.replicas())?.map((one) => ({ ...one, leads: written() > 7n, leaderEpoch: 7n }));
  const cluster = { ...standing, registers, replicas } as RestateCluster;
  const parts = { name: 'lab', cluster, hands: { hands: 'operator', places: [] } as unknown as NodeHands };
  const consent = {
    ...{ acceptLoss: new Set<string>(), acceptUnproven: new Set<string>(), lost: new Set<string>() },
    oldMetaStoreDestroyed: false,
  };
  const observation = await observeRestate(parts, EXTRA);
  const { plan } = planRegisters({ command: 'rebuild-metastore', observation, consent, stated: STATED });
  const clock = new VirtualClock();
  const { journal } = memoryJournal({ runId: 'run', clock });
  const keep = { save: async () => '0', load: async () => new Map() };
  const settled = await settle({ parts, extra: EXTRA, plan, journal, keep, clock, keptAs: '0' });
  expect(settled.results).toMatchObject([{ logId: '0', writable: true }]);
  expect(written()).toBeGreaterThan(7n);
  // The next recovery may have nothing but the clock to rise above it.
  expect(store.get(KEY)?.version).toBeGreaterThan(version);
  expect(store.get(KEY)?.version).toBeLessThanOrEqual(clock.now() / 1_000);
});
