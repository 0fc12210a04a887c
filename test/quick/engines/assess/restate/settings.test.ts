import { describe, expect, test } from 'vitest';
import { nextAfterAssess } from '../../../../../src/commands/assess/text.ts';
import type { ReplicaStatus } from '../../../../../src/core/restate/evidence.ts';
import { HOLD_REASON } from '../../../../../src/core/restate/nodes/inspection.ts';
import { FREEZE_REASON, REPLACED_REASON } from '../../../../../src/core/restate/standby/standby.ts';
import {
  CHAINS,
  type ClusterNode,
  NODES,
  PARTITIONS,
  SCHEMA,
  type Segment,
} from '../../../../../src/core/restate/values.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import type { NodeControl, RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import {
  encodeChains,
  encodeEpoch,
  encodeNodes,
  encodePartitionTable,
} from '../../../../../src/engines/restate/format/encode.ts';
import { encodeValue } from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { emptySchema } from '../../../../../src/engines/restate/format/schemaRegister.ts';
import { blocksPlaybooks } from '../../../../../src/guide/advice.ts';
import { FINGERPRINT, node, REPLICATION, ROLES, segment } from '../../../../support/restate/evidence.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

interface Scene {
  /** The changes to n1, n2 and n3. */
  readonly nodes?: readonly Partial<ClusterNode>[];
  readonly down?: readonly number[];
  readonly state?: 'sealed';
  readonly segments?: readonly Segment[];
  readonly replicaSet?: readonly number[];
  /** The reasons for which the election and the placement of the only partition are frozen. */
  readonly election?: string;
  readonly placement?: string;
  readonly schema?: object;
  readonly override?: Partial<RestateCluster>;
}

const LEADER = { id: 1, generation: 1 };
const SERVICES = { deployments_v2: [{ id: 'dp_1', ty: { Http: { address: 'http://app/' } }, services: [] }] };

async function assess(scene: Scene) {
  const { down = [], segments = [segment(0, 0, 1n)], replicaSet = [1, 2], election, placement } = scene;
  const version = 7;
  const nodes = [1, 2, 3].map((id) => ({ ...node(id), ...scene.nodes?.[id - 1] }));
  const epoch = { version, partitionId: 0, epoch: 1n, leader: LEADER, replicaSet, currentVersion: 1 };
  const policies = encodeValue(placement ? { placement_policy: { freeze: { reason: placement } } } : {});
  const partitions = [{ id: 0, logId: 0, from: 0n, to: 2n ** 64n - 1n }];
  const values = {
    [NODES]: encodeNodes({ version, clusterName: 'lab', fingerprint: FINGERPRINT, features: [], nodes }, 1n),
    [CHAINS]: encodeChains({ version, logs: new Map([[0, segments]]), defaultReplication: REPLICATION }),
    [PARTITIONS]: encodePartitionTable({ version, partitions, replication: REPLICATION }),
    [SCHEMA]: encodeValue({ ...emptySchema(version), ...(scene.schema ?? SERVICES) }),
    pp_epoch_0: encodeEpoch({ ...epoch, replication: REPLICATION, freeze: election }, 0n, policies),
  };
  const registers = new Map(Object.entries(values).map(([key, bytes]) => [key, { version, bytes }]));
  const running = [1, 2, 3].filter((id) => !down.includes(id));
  const held = Object.fromEntries(running.map((id) => [id, [exists(1n, 99n)]]));
  const assessment = await assessRestate({
    name: 'lab',
    fingerprint: FINGERPRINT,
    cluster: { ...standingCluster({ held, tail: 100n, state: scene.state, registers }), ...scene.override },
    processControl: { controlledBy: 'operator', locations: [] } as unknown as NodeControl,
    clock: new VirtualClock(),
  });
  const problems = assessment.findings.filter(
    ({ severity, code }) => severity !== 'info' && code !== 'BACKUP_MISSING',
  );
  const find = (code: string) => problems.find((one) => one.code === code);
  return { assessment, codes: problems.map(({ code }) => code), find, blocked: find('PLACEMENT_BLOCKED') };
}

function replica(id: number, changes: Partial<ReplicaStatus> = {}): ReplicaStatus {
  return {
    partitionId: 0,
    node: { id, generation: 1 },
    leads: false,
    replay: 'active',
    appliedLsn: 99n,
    ...changes,
  };
}

const without = (role: string) => ({ roles: ROLES.filter((one) => one !== role) });
const everywhere = (change: Partial<ClusterNode>) => [change, change, change];

describe('the role admin', () => {
  const NO_ADMIN = without('admin');
  const override = { partitions: async () => undefined, replicas: async () => undefined };

  test('is needed on one node only', async () => {
    expect((await assess({ nodes: [NO_ADMIN, NO_ADMIN] })).codes).toEqual([]);
  });

  test('is the only reported cause of a sealed log if no node has it', async () => {
    const { assessment, codes, blocked } = await assess({
      nodes: everywhere(NO_ADMIN),
      state: 'sealed',
      override,
    });
    expect(codes).toEqual(['PLACEMENT_BLOCKED']);
    expect(blocked.message).toMatch(/No node has the role admin.*Add `"admin"` to `roles`/);
    expect(nextAfterAssess(assessment)).toMatch(/^resolve PLACEMENT_BLOCKED/);
    expect(blocksPlaybooks(assessment)).toBe(true);
  });

  test.for([
    ['warning', 'still runs', 1],
    ['critical', 'has restarted', 2],
  ] as const)('is missed with severity %s if the leader %s', async ([severity, , generation]) => {
    const nodes = [{ ...NO_ADMIN, generation }, NO_ADMIN, NO_ADMIN];
    expect((await assess({ nodes, override })).blocked.severity).toBe(severity);
  });

  test('can be restored in two ways if its only node is down', async () => {
    const { blocked } = await assess({ nodes: [NO_ADMIN, NO_ADMIN], down: [3], override });
    expect(blocked.message).toContain(
      'Bring back n3, or add `"admin"` to `roles` in the configuration of n1 and n2',
    );
  });
});

describe('the role http-ingress', () => {
  const NO_INGRESS = without('http-ingress');
  const nodes = everywhere(NO_INGRESS);

  test('is named if no node has it', async () => {
    const { codes, blocked } = await assess({ nodes });
    expect(codes).toEqual(['PLACEMENT_BLOCKED']);
    expect(blocked.message).toContain('Add `"http-ingress"` to `roles`');
  });

  test.for<[string, Scene]>([
    ['its only node is down', { nodes: [NO_INGRESS, NO_INGRESS], down: [3] }],
    ['no service is registered', { nodes, schema: {} }],
    [
      'Kafka supplies the calls',
      { nodes, schema: { ...SERVICES, subscriptions: [['sub_1', { id: 'sub_1' }]] } },
    ],
  ])('is not blamed if %s', async ([, scene]) => expect((await assess(scene)).blocked).toBeUndefined());
});

describe('a freeze', () => {
  const leaderless = (...ids: number[]): Partial<RestateCluster> => ({
    partitions: async () => [{ partitionId: 0, leaderEpoch: 1n, currentVersion: 1, currentReplicaSet: ids }],
    replicas: async () => ids.map((id) => replica(id)),
  });

  test('is no problem while the partition works', async () => {
    expect((await assess({ election: 'upgrade', placement: 'upgrade' })).codes).toEqual([]);
  });

  test.for([undefined, 'sealed'] as const)(
    'of the election is the only reported cause of a missing leader (log: %s)',
    async (state) => {
      const { codes, blocked } = await assess({ election: 'upgrade', state, override: leaderless(1, 2) });
      expect(codes).toEqual(['PLACEMENT_BLOCKED']);
      expect(blocked).toMatchObject({
        severity: 'critical',
        message:
          'Partition 0 has no leader. The leader election of partition 0 is frozen ("upgrade"). ' +
          'Run `restatectl partitions leader unfreeze 0 -s http://n1/`.',
      });
    },
  );

  test.for([HOLD_REASON, FREEZE_REASON, REPLACED_REASON])(
    'with the reason "%s" is left alone',
    async (election) => {
      expect((await assess({ election, override: leaderless(1, 2) })).blocked).toBeUndefined();
    },
  );

  test.for<[string, Scene, string]>([
    ['without a replica', { replicaSet: [], override: leaderless() }, 'critical'],
    ['on a node that is down', { replicaSet: [3], down: [3], override: leaderless() }, 'critical'],
    ['on too few nodes', { replicaSet: [1] }, 'warning'],
  ])('of the placement %s is named', async ([, scene, severity]) => {
    const { codes, blocked } = await assess({ ...scene, placement: 'pinned' });
    expect(codes.filter((code) => code.startsWith('PARTITION_'))).toEqual([]);
    expect(blocked).toMatchObject({
      severity,
      message: expect.stringContaining('`restatectl partitions placement unfreeze 0 -s http://n1/`'),
    });
  });

  test('of the placement is not blamed while a replica can lead', async () => {
    const { blocked } = await assess({ placement: 'pinned', override: leaderless(1, 2) });
    expect(blocked).toBeUndefined();
  });
});

describe('a replica that waits for a segment of a lost node', () => {
  const segments = [{ ...segment(0, 0, 1n), nodeset: [3], replication: { node: 1 } }, segment(0, 1, 50n)];
  const stuckAt = (appliedLsn: bigint, repository: 'none' | 'configured'): Scene => ({
    segments,
    down: [3],
    override: {
      replicas: async () => [replica(1, { leads: true }), replica(2, { replay: 'catching_up', appliedLsn })],
      snapshotRepository: async () => repository,
    },
  });

  test.for(['none', 'configured'] as const)(
    'is explained by that node (repository: %s)',
    async (repository) => {
      const { find } = await assess(stuckAt(0n, repository));
      const { message, next } = find('PARTITION_UNDER_REPLICATED');
      expect(message).toMatch(/may exist only on n3.*`vlog-dr repair --replace n3`/);
      expect(next).toBeNull();
      for (const advice of [message, find('SERVER_UNREACHABLE').message])
        expect(advice.includes('first set `worker.snapshots.destination`')).toBe(repository === 'none');
    },
  );

  test('gets no reset as the next command while the repair would refuse it', async () => {
    expect((await assess(stuckAt(60n, 'none'))).find('PARTITION_UNDER_REPLICATED')).toMatchObject({
      message: expect.stringMatching(
        /snapshots\.destination.*Then run `vlog-dr repair --reset-partitions n2`/,
      ),
      next: null,
    });
    const { next } = (await assess(stuckAt(60n, 'configured'))).find('PARTITION_UNDER_REPLICATED');
    expect(`${next}`).toBe('vlog-dr repair --reset-partitions n2');
  });
});
