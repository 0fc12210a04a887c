import { describe, expect, test } from 'vitest';
import { findObstacles } from '../../../../src/core/restate/placement.ts';
import type { ClusterNode, Replication } from '../../../../src/core/restate/values.ts';
import { node, segment } from '../../../support/restate/evidence.ts';

interface Scene {
  /** The changes to n1, n2 and so on. There are at least three nodes, and the last loglet is on the first three. */
  readonly nodes?: readonly Partial<ClusterNode>[];
  readonly down?: readonly number[];
  readonly logs?: Replication;
  readonly partitions?: Replication;
}

function find({ nodes: changes = [], down = [], logs = { node: 2 }, partitions = { node: 2 } }: Scene) {
  const length = Math.max(3, changes.length);
  const nodes = Array.from({ length }, (_, index) => ({ ...node(index + 1), ...changes[index] }));
  return findObstacles({
    nodes,
    running: new Set(nodes.map(({ id }) => id).filter((id) => !down.includes(id))),
    chains: { logs: new Map([[0, [segment(0, 0, 1n)]]]), defaultReplication: logs },
    table: { replication: partitions },
  });
}

const READ_ONLY = { storageState: 'read-only' } as const;
const GONE = { storageState: 'gone' } as const;
const NO_LOG_SERVER = { roles: ['worker'] };
const METADATA_ONLY = { roles: ['metadata-server'], storageState: 'provisioning' } as const;
const inZones = (...zones: string[]) => zones.map((location) => ({ location }));

describe('finds no obstacle', () => {
  test.for<[string, Scene]>([
    ['in a healthy cluster', {}],
    ['if a drain leaves enough nodes', { nodes: [{}, {}, { ...READ_ONLY, workerState: 'draining' }] }],
    ['if the drained node is stopped', { nodes: [{}, {}, READ_ONLY], down: [3] }],
    ['if the drained node has given up its role', { nodes: [{}, {}, { ...READ_ONLY, ...NO_LOG_SERVER }] }],
    ['if nodes are only down', { down: [2, 3] }],
    [
      'if nodes are down beside dedicated metadata nodes',
      { nodes: [{}, {}, {}, METADATA_ONLY], down: [2, 3] },
    ],
    ['if gone nodes are really gone', { nodes: [{}, GONE, GONE], down: [2, 3] }],
    ['if there are enough zones', { nodes: inZones('r.a', 'r.a', 'r.b'), logs: { zone: 2, node: 3 } }],
    [
      'if only a drained node has no location',
      { nodes: [...inZones('r.a', 'r.b'), READ_ONLY], logs: { zone: 2 }, partitions: { zone: 2 } },
    ],
  ])('%s', ([, scene]) => expect(find(scene)).toEqual([]));

  test.for(['data-loss', 'disabled', 'provisioning'] as const)(
    'if the missing log-servers are %s, which no setting may undo',
    (storageState) => expect(find({ nodes: [{}, { storageState }, { storageState }] })).toEqual([]),
  );
});

test.for<[string, Scene, string, string]>([
  [
    'too many log-servers are read-only',
    { nodes: [{}, READ_ONLY, READ_ONLY] },
    'logs: storage state of n2,n3',
    '`restatectl nodes set-storage-state --nodes N2,N3 --storage-state read-write -s http://n1/`',
  ],
  [
    'a node fails during a drain',
    { nodes: [{}, {}, READ_ONLY], down: [1] },
    'logs: storage state of n3',
    '--nodes N3 --storage-state read-write -s http://n2/`',
  ],
  [
    'the read-only nodes are stopped',
    { nodes: [{}, READ_ONLY, READ_ONLY], down: [2, 3] },
    'logs: storage state of n2,n3',
    '--nodes N2,N3',
  ],
  [
    'the only node of a zone is read-only',
    { nodes: [...inZones('r.a', 'r.a'), { location: 'r.b', ...READ_ONLY }], logs: { zone: 2 } },
    'logs: storage state of n3',
    '--nodes N3',
  ],
  [
    'running nodes are marked as gone',
    { nodes: [{}, GONE, GONE] },
    'logs: storage state of n2,n3',
    '--storage-state read-write --force',
  ],
  [
    'a read-only node suffices, so that nothing must be forced',
    { nodes: [{}, READ_ONLY, GONE] },
    'logs: storage state of n2',
    '--nodes N2 --storage-state read-write -s',
  ],
  [
    'log-servers were restarted without their role',
    { nodes: [{}, NO_LOG_SERVER, NO_LOG_SERVER] },
    'logs: roles of n2,n3',
    'Add `"log-server"` to `roles`',
  ],
  [
    'a seal needs nodes that have lost their role, although others could take the segment',
    { nodes: [{}, { ...READ_ONLY, ...NO_LOG_SERVER }, { ...READ_ONLY, ...NO_LOG_SERVER }, {}, {}] },
    'logs: roles of n2,n3',
    'Add `"log-server"` to `roles`',
  ],
  [
    'one log-server has no location, although the others span enough zones',
    { nodes: inZones('r.a', 'r.b', ''), logs: { zone: 2 } },
    'logs: location of n3',
    '`location = "REGION.ZONE"`',
  ],
  [
    'a location names only the region',
    { nodes: inZones('r.a', 'r.b', 'r'), logs: { zone: 2 } },
    'logs: location of n3',
    "--log-replication '{node: 2}'",
  ],
  [
    'the replication asks for more nodes than exist',
    { logs: { node: 4 } },
    'logs: replication of n1,n2,n3',
    "`restatectl config set --log-replication '{node: 3}' -s http://n1/`",
  ],
  [
    'the replication asks for more zones than exist',
    { nodes: inZones('r.a', 'r.a', 'r.b'), logs: { zone: 3 } },
    'logs: replication of n1,n2,n3',
    "--log-replication '{node: 3, zone: 2}'",
  ],
  [
    'too few nodes have ever been log-servers',
    { nodes: [{}, {}, {}, METADATA_ONLY], logs: { node: 4 } },
    'logs: replication of n1,n2,n3',
    'add `"log-server"` to `roles`',
  ],
  [
    'too many workers are drained',
    { nodes: [{}, { workerState: 'draining' }, { workerState: 'disabled' }] },
    'partitions: worker state of n2,n3',
    '`restatectl nodes set-worker-state --nodes N2,N3 --worker-state active -s http://n1/`',
  ],
  [
    'too few workers have a location',
    { nodes: inZones('r.a', '', ''), partitions: { zone: 2 } },
    'partitions: location of n2,n3',
    '`location = "REGION.ZONE"`',
  ],
  [
    'too few nodes are workers',
    { nodes: [{}, {}, { roles: ['log-server'] }], partitions: { node: 3 } },
    'partitions: replication of n1,n2',
    "--partition-replication '{node: 2}'",
  ],
])('names the setting if %s', ([, scene, expected, remedy]) => {
  const found = find(scene);
  expect(found.map(({ subject, setting, names }) => `${subject}: ${setting} of ${names}`)).toEqual([
    expected,
  ]);
  expect(found[0].remedy).toContain(remedy);
});

test('names both settings if a node needs two changes', () => {
  const both = { ...READ_ONLY, ...NO_LOG_SERVER };
  expect(find({ nodes: [{}, both, both] }).map(({ setting }) => setting)).toEqual(['storage state', 'roles']);
});
