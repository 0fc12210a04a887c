import { describe, expect, test } from 'vitest';
import { planEndLog } from '../../../../../src/commands/seal/restate/plan.ts';
import { verifyRestate } from '../../../../../src/commands/verify/command.ts';
import type { RegisterSet, RegisterValue } from '../../../../../src/core/registerSet.ts';
import { CHAINS, EPOCH_PREFIX, NODES, PARTITIONS } from '../../../../../src/core/restate/values.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import { examineRestate } from '../../../../../src/engines/doctor/restate.ts';
import type { NodeControl, RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import {
  encodeChains,
  encodeEpoch,
  encodePartitionTable,
} from '../../../../../src/engines/restate/format/encode.ts';
import { observeEnd } from '../../../../../src/engines/restate/observe/logEnd.ts';
import { readRegisters } from '../../../../../src/engines/restate/observe/readRegisters.ts';
import { realClock } from '../../../../support/realClock.ts';
import { REPLICATION, segment } from '../../../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const processControl = { controlledBy: 'operator', locations: [] } as unknown as NodeControl;
const HELD = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] };

/**
 * Builds a cluster whose nodes have cached version 7 of every register, and whose etcd holds `store` and
 * accepts writes.
 */
function clusterOn(store: RegisterSet): { readonly cluster: RestateCluster; readonly sealed: number[] } {
  const standing = standingCluster({ held: HELD, tail: 10n });
  const sealed: number[] = [];
  const registers = {
    ...standing.registers,
    readAll: async () => store,
    get: async (key: string) => store.get(key),
    versions: async () => new Map([...store].map(([key, { version }]) => [key, version])),
    proveWritable: async () => undefined,
  };
  const sealAndExtend: RestateCluster['sealAndExtend'] = async ({ logId }) => {
    sealed.push(logId);
  };
  return { cluster: { ...standing, registers, sealAndExtend }, sealed };
}

const now = registersOfThree();
const old = { version: 5, logs: new Map([[0, [segment(0, 0, 1n)]]]), defaultReplication: REPLICATION };

describe.each<[string, RegisterSet, string]>([
  [
    'an old copy was restored',
    new Map([...now, [CHAINS, { version: 5, bytes: encodeChains(old) }]]),
    'version 5 of bifrost_config, but nodes have cached version 7',
  ],
  [
    'some registers were deleted',
    new Map([...now].filter(([key]) => key === NODES)),
    'no bifrost_config, but nodes have cached version 7',
  ],
])('a writable metadata store that is behind the nodes because %s', (_, store, says) => {
  test('is reported as stale, and blocks a reconfiguration', async () => {
    const { cluster } = clusterOn(store);
    const { findings, next } = await assessRestate({
      name: 'lab',
      cluster,
      processControl,
      clock: new VirtualClock(),
    });
    expect(findings[0]).toMatchObject({ code: 'METASTORE_STALE', message: expect.stringContaining(says) });
    expect(next?.command.toString()).toBe('vlog-dr rebuild-metastore');
    const state = await observeEnd({ name: 'lab', cluster, processControl }, 0);
    const plan = planEndLog({ command: 'reconfigure', cluster: { name: 'lab' }, state, request: {} });
    expect([plan.decision, plan.problems.join()]).toEqual(['refuse', expect.stringContaining(says)]);
  });

  test('is not probed with a seal, which would take the log down', async () => {
    const { cluster, sealed } = clusterOn(store);
    const deps = { name: 'lab', cluster, processControl };
    const { problems } = await verifyRestate({ ...deps, clock: new VirtualClock(), probe: true });
    expect(problems.map(({ kind }) => kind)).toContain('no new segment');
    expect(sealed).toEqual([]);
  });

  test('is not used as the source of a backup, and fails `doctor`', async () => {
    const { cluster } = clusterOn(store);
    const { set, source } = await readRegisters(cluster, { name: 'lab' });
    expect([source, set.get(CHAINS)?.version]).toEqual(['caches', 7]);
    const checks = await examineRestate({ cluster, processControl, name: 'lab', clock: realClock });
    expect(checks).toContainEqual(
      expect.objectContaining({ state: 'failed', detail: expect.stringContaining(says) }),
    );
  });
});

/**
 * Returns the registers with a table of one partition. `epoch` is the epoch register of that partition, if
 * any.
 */
function withTable(...epoch: readonly [string, RegisterValue][]): RegisterSet {
  const partitions = [{ id: 0, logId: 0, from: 0n, to: (1n << 64n) - 1n }];
  const table = encodePartitionTable({ version: 1, partitions, replication: REPLICATION });
  return new Map([...now, [PARTITIONS, { version: 1, bytes: table }], ...epoch]);
}

test('reports a store without the epoch registers as stale, although no node caches them', async () => {
  const { cluster } = clusterOn(withTable());
  const { findings } = await assessRestate({
    name: 'lab',
    cluster,
    processControl,
    clock: new VirtualClock(),
  });
  const stale = { code: 'METASTORE_STALE', message: expect.stringContaining('it has no pp_epoch_0') };
  expect(findings[0]).toMatchObject(stale);
});

test('does not recommend a rebuild for a leaderless partition, because it would not help', async () => {
  const epoch = { version: 4, partitionId: 0, epoch: 4n, replicaSet: [1, 2], currentVersion: 2 };
  const bytes = encodeEpoch({ ...epoch, replication: REPLICATION }, 1n);
  const { cluster } = clusterOn(withTable([`${EPOCH_PREFIX}0`, { version: 4, bytes }]));
  const looks = [{ partitionId: 0, leaderEpoch: 4n, currentVersion: 2, currentReplicaSet: [1, 2] }];
  const leaderless = { ...cluster, partitions: async () => looks, replicas: async () => [] };
  const { findings } = await assessRestate({
    name: 'lab',
    cluster: leaderless,
    processControl,
    clock: new VirtualClock(),
  });
  const unusable = { code: 'PARTITION_UNUSABLE', next: null, message: expect.stringContaining('n1 and n2') };
  expect(findings[0]).toMatchObject(unusable);
});

test('does not report a store as stale when it is updated while being read', async () => {
  const { cluster, sealed } = clusterOn(now);
  const readAll = async () => new Map([...now, [CHAINS, { version: 5, bytes: encodeChains(old) }]]);
  const moving = { ...cluster, registers: { ...cluster.registers, readAll } };
  const parts = { name: 'lab', cluster: moving, processControl };
  const { findings } = await assessRestate({ ...parts, clock: new VirtualClock() });
  expect(findings.map(({ code }) => code)).not.toContain('METASTORE_STALE');
  await verifyRestate({ ...parts, cluster, clock: new VirtualClock(), probe: true });
  expect(sealed).toEqual([0]);
});
