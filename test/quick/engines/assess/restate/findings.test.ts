import { describe, expect, test } from 'vitest';
import { assessmentPage } from '../../../../../src/commands/assess/page/page.ts';
import { assessText, nextAfterAssess } from '../../../../../src/commands/assess/text.ts';
import { toJson } from '../../../../../src/core/codec/common.ts';
import { assessmentSchema } from '../../../../../src/core/findings/assessment.ts';
import type { RegisterSet } from '../../../../../src/core/registerSet.ts';
import type { NodeEvidence, ReplicaStatus } from '../../../../../src/core/restate/evidence.ts';
import { CHAINS, NODES, PARTITIONS } from '../../../../../src/core/restate/values.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import { examineRestate } from '../../../../../src/engines/doctor/restate.ts';
import type {
  NodeControl,
  NodeLocation,
  RestateCluster,
} from '../../../../../src/engines/restate/cluster.ts';
import {
  encodeChains,
  encodeNodes,
  encodePartitionTable,
  patchNodes,
} from '../../../../../src/engines/restate/format/encode.ts';
import { encodeValue } from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { assertOneRestateCluster } from '../../../../../src/engines/restate/observe/identity.ts';
import { blocksPlaybooks } from '../../../../../src/guide/advice.ts';
import type { Repository } from '../../../../../src/repository/repository.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { realClock } from '../../../../support/realClock.ts';
import { FINGERPRINT, node, REPLICATION, segment } from '../../../../support/restate/evidence.ts';
import {
  exists,
  registersOfThree,
  type Standing,
  standingCluster,
} from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';
import { listWithoutRemedy } from '../../../../support/withoutRemedy.ts';

const RECORDS = [exists(1n, 99n)];
const HELD = { 1: RECORDS, 2: RECORDS, 3: RECORDS };

interface Scene extends Partial<Standing> {
  readonly override?: (cluster: RestateCluster, clock: VirtualClock) => Partial<RestateCluster>;
  readonly locations?: readonly NodeLocation[];
  readonly partitionSnapshots?: Repository;
}

async function assess({ override, locations = [], partitionSnapshots, ...standing }: Scene) {
  const clock = new VirtualClock();
  const plain = standingCluster({ held: HELD, tail: 100n, ...standing });
  const cluster = { ...plain, ...override?.(plain, clock) };
  const processControl = { controlledBy: 'operator', locations } as unknown as NodeControl;
  const parts = {
    name: 'lab',
    fingerprint: FINGERPRINT,
    cluster,
    processControl,
    ...(partitionSnapshots && { partitionSnapshots }),
  };
  const assessment = await assessRestate({ ...parts, clock });
  const { findings } = assessmentSchema.parse(JSON.parse(toJson(assessment)));
  expect(listWithoutRemedy(assessment.findings)).toEqual([]);
  const warnings = findings.filter(({ severity, code }) => severity !== 'info' && code !== 'BACKUP_MISSING');
  return {
    assessment,
    warnings: [...new Set(warnings.map(({ code }) => code))],
    finding: (code: string) => findings.find((one) => one.code === code),
    doctor: () => examineRestate({ cluster, processControl, name: 'lab', clock: realClock }),
  };
}

/** Changes the answers of some nodes. */
function answering(
  ids: readonly number[],
  change: (answer: NodeEvidence['answer']) => NodeEvidence['answer'],
) {
  return (cluster: RestateCluster): Partial<RestateCluster> => ({
    observe: async () =>
      (await cluster.observe()).map((look, index) =>
        ids.includes(index + 1) ? { ...look, answer: change(look.answer) } : look,
      ),
  });
}

function withChains(bytes: Uint8Array): RegisterSet {
  return new Map([...registersOfThree(), [CHAINS, { version: 7, bytes }]]);
}

const TRIMMED_TO_50 = withChains(
  encodeChains({ version: 7, logs: new Map([[0, [segment(0, 0, 51n)]]]), defaultReplication: REPLICATION }),
);

describe('nodes that this machine cannot use', () => {
  test('are not reported as down if the reachable node sees them', async () => {
    const signsOfLife = [2, 3].map((nodeId) => ({ nodeId, sign: 'relayed' as const }));
    const { assessment, warnings, doctor } = await assess({ held: { 1: RECORDS }, signsOfLife });
    expect(warnings).toEqual(['SERVER_UNREACHABLE_FROM_HERE']);
    expect(assessment.logs).toMatchObject([{ writable: true }]);
    expect(`${assessment.next?.command}`).toBe('vlog-dr doctor');
    expect((await doctor())[1]?.detail).toContain('it is running');
  });

  test.each([
    ['credentials', 'CREDENTIALS_REFUSED'],
    ['tls', 'TLS_FAILED'],
  ] as const)('reports a %s failure as its own finding, not as a loss', async (accessFailure, code) => {
    const refuse = () => ({ kind: 'silent' as const, reason: 'refused', accessFailure });
    const signsOfLife = [2, 3].map((nodeId) => ({ nodeId, sign: accessFailure }));
    const some = await assess({ held: { 1: RECORDS }, signsOfLife, override: answering([2, 3], refuse) });
    expect(some.warnings).toEqual([code]);
    const all = await assess({ held: {}, store: 'lost', override: answering([1, 2, 3], refuse) });
    expect(all.warnings).toEqual([code]);
  });
});

describe('a log-server that has stopped storing', () => {
  const override = answering([3], (answer) =>
    answer.kind === 'answered' ? { ...answer, ident: { ...answer.ident, isStorageFailed: true } } : answer,
  );

  test('is reported while the log still accepts records', async () => {
    const { warnings, finding, doctor } = await assess({ override });
    expect(warnings).toEqual(['STORAGE_FAILED']);
    expect(finding('STORAGE_FAILED')?.next).toBe('vlog-dr repair --restart n3');
    expect((await doctor())[2]).toMatchObject({ state: 'failed' });
  });

  test('is named as the cause when a second node fails', async () => {
    const { assessment, warnings } = await assess({ held: { 1: RECORDS, 3: RECORDS }, override });
    expect(warnings[0]).toBe('LOG_NOT_WRITABLE');
    expect(warnings).not.toContain('PARTITION_UNUSABLE');
    expect(`${assessment.next?.command}`).toBe('vlog-dr repair --restart n3');
  });
});

describe('the replicas of a partition', () => {
  const follower =
    (state: (elapsedMs: number) => Partial<ReplicaStatus>) =>
    (cluster: RestateCluster, clock: VirtualClock) => {
      const start = clock.now();
      const replicas = async () =>
        (await cluster.replicas())?.map((one) =>
          one.leads ? one : { ...one, ...state(clock.now() - start) },
        );
      return { replicas };
    };
  const neverStarts = follower(() => ({ replay: 'starting', appliedLsn: 0n }));

  test.each<[string, (elapsedMs: number) => Partial<ReplicaStatus>]>([
    ['lags but advances', (ms) => ({ appliedLsn: 10n + BigInt(ms) / 1_000n })],
    ['catches up slowly', (ms) => ({ replay: 'catching_up', appliedLsn: BigInt(ms) / 1_000n })],
    ['starts within seconds', (ms) => (ms < 4_000 ? { replay: 'starting', appliedLsn: 0n } : {})],
  ])('a follower that %s raises no warning', async (_, state) => {
    expect((await assess({ override: follower(state) })).warnings).toEqual([]);
  });

  test('a follower that is listed as active but does not advance is reported, without a guessed cause', async () => {
    const { finding } = await assess({ override: follower(() => ({ appliedLsn: 10n })) });
    expect(finding('PARTITION_UNDER_REPLICATED')).toMatchObject({
      message: expect.stringMatching(/1 of 2 working replicas.*n2 stays at LSN 10\. The cause is unknown/),
      next: 'vlog-dr repair --reset-partitions n2',
    });
  });

  test('no command is proposed for a replica that has applied more than its log holds', async () => {
    const override = follower(() => ({ broken: 'ahead_of_log', appliedLsn: 150n }));
    const { assessment, warnings, finding } = await assess({ override });
    expect(warnings).toEqual(['PARTITION_BROKEN']);
    expect(finding('PARTITION_BROKEN')?.message).toContain('may be the only copy of acknowledged work');
    expect(assessment.next).toBeNull();
  });

  test('a trimmed log without a snapshot repository is named as the cause', async () => {
    const { finding } = await assess({ registers: TRIMMED_TO_50, override: neverStarts });
    expect(finding('PARTITION_UNDER_REPLICATED')?.message).toMatch(
      /trimmed up to LSN 50.*worker\.snapshots\.destination/,
    );
  });

  test('reports the cause as unknown when a partition answers no call and nothing points to its epoch', async () => {
    const answers = async () => ({ state: 'no' as const, wasCalled: true as const, detail: 'timeout' });
    const { finding } = await assess({ override: () => ({ answers }) });
    expect(finding('PARTITION_UNUSABLE')?.message).toContain(
      'The cause is unknown: read the log of restate-server on n1',
    );
  });
});

describe('partition snapshots', () => {
  async function repositoryWith(lsn: number, ...deleted: string[]): Promise<Repository> {
    const repository = new MemoryRepository();
    const objects = {
      '0/latest.json': { snapshot_id: 'snap_1', min_applied_lsn: lsn, path: 'snap' },
      '0/snap/metadata.json': { files: [{ name: '/1.sst' }] },
      '0/snap/1.sst': {},
    };
    for (const [key, value] of Object.entries(objects))
      if (!deleted.includes(key)) await repository.put(key, new TextEncoder().encode(JSON.stringify(value)));
    return repository;
  }

  test.each([
    ['is complete and reaches the trim point', 50, [], undefined],
    ['ends before the trim point', 49, [], 'ends at LSN 49'],
    ['has lost a data file', 50, ['0/snap/1.sst'], 'files of its newest snapshot are missing'],
    ['has lost its metadata', 50, ['0/snap/metadata.json'], 'files of its newest snapshot are missing'],
    ['does not exist', 50, ['0/latest.json'], 'it has no snapshot'],
  ])('are checked: the newest one %s', async (_, lsn, deleted, reason) => {
    const partitionSnapshots = await repositoryWith(lsn, ...deleted);
    const { finding } = await assess({ registers: TRIMMED_TO_50, partitionSnapshots });
    expect(finding('PARTITION_SNAPSHOT_MISSING')?.message).toEqual(reason && expect.stringContaining(reason));
  });

  test.each([
    [FINGERPRINT, undefined],
    [42n, { severity: 'critical', message: expect.stringContaining('another cluster (fingerprint 42)') }],
  ])('are reported only if they belong to another cluster: fingerprint %s', async (owner, expected) => {
    const partitionSnapshots = await repositoryWith(50);
    const latest = `{"snapshot_id":"snap_1","min_applied_lsn":50,"path":"snap","cluster_fingerprint":${owner}}`;
    await partitionSnapshots.put('0/latest.json', Buffer.from(latest));
    const { finding } = await assess({ registers: TRIMMED_TO_50, partitionSnapshots });
    expect(finding('PARTITION_SNAPSHOT_MISSING')).toEqual(expected && expect.objectContaining(expected));
  });

  test('are reported as not examined if the configuration does not name them', async () => {
    const override = () => ({ snapshotRepository: async () => 'configured' as const });
    const { finding } = await assess({ registers: TRIMMED_TO_50, override });
    expect(finding('PARTITION_SNAPSHOTS_UNCHECKED')?.severity).toBe('info');
  });
});

test.each([
  [2, 'warning'],
  [1, 'info'],
])(
  'a single copy on three nodes that are configured for replication %i is reported with severity %s',
  async (copies, severity) => {
    const settings = async () =>
      [1, 2, 3].map((nodeId) => ({ nodeId, etcd: [], defaultReplication: { node: copies } }));
    const { finding } = await assess({ replication: { node: 1 }, override: () => ({ settings }) });
    expect(finding('REPLICATION_TOO_LOW')).toMatchObject({
      severity,
      next: "vlog-dr repair --replication '{node: 2}'",
    });
  },
);

test('a log on the local loglet is healthy if its partition responds, and is reported as not examined', async () => {
  const chain = [[1n, { index: 0n, kind: 'local', params: '7' }]];
  const registers = withChains(encodeValue({ version: 7n, logs: [[0n, { chain }]] }));
  const { assessment, warnings, finding } = await assess({ registers, held: { 1: [], 2: [], 3: [] } });
  expect(warnings).toEqual([]);
  expect(assessText(assessment)).toContain('Log 0 takes appends');
  expect(finding('LOG_NOT_EXAMINED')?.message).toContain('local loglet');
});

test('a node that is down and has never stored a record gets the advice for an old directory', async () => {
  const nodes = [node(1), node(2), { ...node(3), storageState: 'provisioning' }];
  const bytes = encodeNodes(
    { version: 7, clusterName: 'lab', fingerprint: FINGERPRINT, features: [], nodes },
    1n,
  );
  const registers = new Map([...registersOfThree(), [NODES, { version: 7, bytes }]]);
  const held = { 1: RECORDS, 2: RECORDS };
  expect(nextAfterAssess((await assess({ registers, held })).assessment)).toContain('repair --rejoin n3');
  expect(nextAfterAssess((await assess({ held })).assessment)).not.toContain('--rejoin');
});

test('a node that stays outside the metadata store is reported, with the restart that lets it join', async () => {
  const nodes = [node(1), node(2), { ...node(3), metadataState: 'provisioning' }];
  const bytes = encodeNodes(
    { version: 7, clusterName: 'lab', fingerprint: FINGERPRINT, features: [], nodes },
    1n,
  );
  const registers = new Map([...registersOfThree(), [NODES, { version: 7, bytes }]]);
  const override = answering([3], (answer) =>
    answer.kind === 'answered'
      ? { ...answer, ident: { ...answer.ident, metadataServer: 'STANDBY' } }
      : answer,
  );
  expect((await assess({ registers, override })).finding('METASTORE_DEGRADED')?.next).toBe(
    'vlog-dr repair --restart n3',
  );
  expect((await assess({ registers })).warnings).toEqual([]);
});

describe('the identity behind an address', () => {
  const nodes = {
    version: 1,
    clusterName: 'lab',
    fingerprint: 5n,
    features: [],
    nodes: [{ ...node(1), name: 'f00d' }],
  };
  const caches = new Map([[NODES, { version: 1, bytes: encodeNodes(nodes, 1n) }]]);
  const foreign = answering([1], (answer) => (answer.kind === 'answered' ? { ...answer, caches } : answer));

  test('the finding for a renamed node names its old directory', async () => {
    const locations = [{ name: 'n1', address: 'http://n1', dataDir: '/data/n1' }];
    const { finding } = await assess({ locations, override: foreign });
    expect(finding('WRONG_CLUSTER')?.message).toMatch(/`node-name` f00d.*\/data\/n1/);
  });

  test("reports a critical finding when an address in the nodes' own settings belongs to another cluster", async () => {
    const override = (cluster: RestateCluster): Partial<RestateCluster> => ({
      settings: async () => [
        { nodeId: 1, etcd: [], metadataAddresses: ['http://n1', 'http://n9', 'http://localhost:5122'] },
      ],
      observeNode: async (address) => ({
        ...((await foreign(cluster).observe?.())?.[0] as NodeEvidence),
        address,
      }),
    });
    const { assessment } = await assess({ override });
    const split = assessment.findings.filter(({ code }) => code === 'WRONG_CLUSTER');
    expect(split).toMatchObject([{ severity: 'critical', servers: ['http://n9'] }]);
  });

  test('commands that write refuse addresses that belong to two different clusters', async () => {
    const looks = (await foreign(standingCluster({ held: HELD, tail: 100n })).observe?.()) ?? [];
    expect(() => assertOneRestateCluster(looks)).toThrow('2 different clusters');
    expect(() => assertOneRestateCluster(looks.slice(1))).not.toThrow();
  });

  test.each([
    ['was removed', 'n4', 'is not the address of any node'],
    ['has moved', 'n3', 'n3 has moved from http://old to http://n3/'],
  ])('the configured address of a node that %s raises no warning', async (_, name, says) => {
    const old: NodeEvidence = { address: 'http://old', answer: { kind: 'silent', reason: 'refused' } };
    const override = (cluster: RestateCluster) => ({
      observe: async () => [...(await cluster.observe()), old],
    });
    const { warnings, finding } = await assess({ locations: [{ name, address: old.address }], override });
    expect(warnings).toEqual([]);
    expect(finding('ADDRESS_OUTDATED')?.message).toContain(says);
  });
});

test('an etcd learner is reported with the command that promotes it', async () => {
  const members = ['e1', 'e2', 'e3'].map((id) => ({
    id,
    endpoint: `http://${id}:2379`,
    state: 'ok' as const,
    ...(id === 'e1' && { isVoter: false as const, learnerId: '8e9e' }),
  }));
  const { warnings, finding, doctor } = await assess({
    override: ({ registers }) => ({
      registers: {
        ...registers,
        description: { kind: 'etcd', endpoints: members.map(({ endpoint }) => endpoint) },
        health: async () => ({ health: 'degraded', members }),
      },
    }),
  });
  const promote = '`etcdctl --endpoints http://e2:2379 member promote 8e9e`';
  expect(warnings).toEqual(['METASTORE_DEGRADED']);
  expect(finding('METASTORE_DEGRADED')?.message).toContain(promote);
  expect((await doctor()).map(({ detail }) => detail).join(' ')).toContain(promote);
});

test('an unfinished rebuild is reported without a claim about the backups, which were not examined', async () => {
  const bytes = encodePartitionTable({ version: 1, partitions: [], replication: REPLICATION });
  const registers = new Map([...registersOfThree(), [PARTITIONS, { version: 1, bytes }]]);
  const { assessment, finding } = await assess({ registers });
  expect(finding('METASTORE_STALE')?.message).toContain('A rebuild has not yet written the chains');
  expect(assessText(assessment)).not.toMatch(/^Backup/m);
  expect(assessmentPage(assessment)).toContain('Backup: not examined');
  expect(assessmentPage(assessment)).not.toMatch(/none found|No snapshot of a chain/);
});

test.for<[string, Scene]>([
  ['waits to join', { waiting: [3] }],
  [
    'is marked as having lost its data',
    {
      registers: new Map(
        [...registersOfThree()].map(([key, { version, bytes }]) => [
          key,
          {
            version,
            bytes:
              key === NODES ? patchNodes(bytes, 7, new Map([[3, { storageState: 'data-loss' }]])) : bytes,
          },
        ]),
      ),
    },
  ],
])('the chart shows no copy on a wiped node that %s', async ([, scene]) => {
  const { assessment } = await assess({ ...scene, held: { ...HELD, 3: [] } });
  expect(assessment.logs[0].segments[0]).toMatchObject({ shortCopies: ['n3'], underReplicated: true });
  expect(assessText(assessment)).toMatch(/^ +n2 +#/m);
  expect(assessText(assessment)).not.toMatch(/^ +n3 +#/m);
});

describe('log-servers that were left read-only', () => {
  function drain(...ids: number[]): RegisterSet {
    const registers = registersOfThree();
    const changes = new Map(ids.map((id) => [id, { storageState: 'read-only' as const }]));
    const bytes = patchNodes(registers.get(NODES).bytes, 7, changes);
    return new Map([...registers, [NODES, { version: 7, bytes }]]);
  }

  test('are no problem if enough others are writable', async () => {
    expect((await assess({ registers: drain(3) })).warnings).toEqual([]);
  });

  test('cause a warning while the log still takes appends', async () => {
    const { assessment, warnings, finding } = await assess({ registers: drain(2, 3) });
    expect(warnings).toEqual(['PLACEMENT_BLOCKED']);
    expect(finding('PLACEMENT_BLOCKED')).toMatchObject({ severity: 'warning', servers: ['n2', 'n3'] });
    expect(assessment.logs[0].writable).toBe(true);
  });

  test('are the only reported cause of a sealed log', async () => {
    const { assessment, warnings, finding } = await assess({ registers: drain(2, 3), state: 'sealed' });
    expect(warnings).toEqual(['PLACEMENT_BLOCKED']);
    expect(finding('PLACEMENT_BLOCKED').severity).toBe('critical');
    expect(nextAfterAssess(assessment)).toMatch(/^resolve PLACEMENT_BLOCKED/);
  });

  test('come before the recovery of a node that is down', async () => {
    const { assessment } = await assess({
      registers: drain(2),
      state: 'sealed',
      held: { 1: RECORDS, 2: RECORDS },
    });
    expect(nextAfterAssess(assessment)).toMatch(/^resolve PLACEMENT_BLOCKED/);
    expect(blocksPlaybooks(assessment)).toBe(true);
  });
});
