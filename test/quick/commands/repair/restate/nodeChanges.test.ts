import { describe, expect, test } from 'vitest';
import type { RepairRequest } from '../../../../../src/commands/repair/restate/draft.ts';
import { planCopies } from '../../../../../src/commands/repair/restate/plan.ts';
import type { OfflineMarker } from '../../../../../src/core/restate/evidence.ts';
import type { CopiesState } from '../../../../../src/core/restate/logs/copies.ts';
import { NODES, type StorageState } from '../../../../../src/core/restate/values.ts';
import { decodeNodes } from '../../../../../src/engines/restate/format/decode.ts';
import { removeNodes } from '../../../../../src/engines/restate/format/encode.ts';
import { decodeValue } from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { node, REPLICATION, segment } from '../../../../support/restate/evidence.ts';
import { registersOfThree } from '../../../../support/restate/standingCluster.ts';

/**
 * Plans a repair of a cluster with three nodes and two copies, in which the nodes in `running` are up. The
 * partition is on n1 and n2.
 */
function plan(
  running: readonly number[],
  request: Partial<RepairRequest>,
  changes: Partial<CopiesState> = {},
) {
  const state: CopiesState = {
    cluster: { id: '7', name: 'lab' },
    nodes: [1, 2, 3].map((id) => node(id)),
    answering: new Set(running),
    addresses: new Map(running.map((id) => [id, `http://n${id}`])),
    chains: { version: 9, logs: new Map([[0, [segment(0, 0, 1n)]]]), defaultReplication: REPLICATION },
    table: { version: 9, replication: REPLICATION, partitions: [{ id: 0, logId: 0, from: 0n, to: 9n }] },
    replicas: [1, 2].map((id) => ({
      partitionId: 0,
      node: { id, generation: 1 },
      leads: id === 1,
      replay: 'active',
      appliedLsn: 40n,
    })),
    snapshots: 'configured',
    store: 'builtin',
    controlledBy: 'operator',
    locations: [1, 2, 3].map((id) => ({ name: `n${id}`, address: `http://n${id}` })),
    ...changes,
  };
  const { decision, needs, problems, actions, replication, assumptions } = planCopies(state, {
    replace: [],
    ...request,
  });
  return {
    decision,
    needs,
    replication,
    assumptions,
    problems: problems.join(' '),
    steps: actions.map(({ step }) => step).join(', '),
  };
}

const ALL = [1, 2, 3];
const WITHOUT_N3 = { nodes: [node(1), node(2)], removedIds: [3] };

describe('the life cycle of a node', () => {
  test('a replaced node is removed once the copies are complete, and replacing it again does nothing', () => {
    expect(plan([1, 2], { replace: ['n3'] }).steps).toBe(
      'snapshot 0, take out, forget N3, replication, await the copies, remove N3, repair the records',
    );
    const chains = { version: 9, logs: new Map([[0, [{ ...segment(0, 1, 40n), nodeset: [1, 2] }]]]) };
    for (const name of ['n3', 'N3'])
      expect(plan([1, 2], { replace: [name] }, { ...WITHOUT_N3, chains }).decision).toBe('nothing to do');
  });

  test('a node is not given up while records that no replica has applied are missing on the others', () => {
    const short = (missingEnd: bigint) => ({
      shortLoglets: [{ logId: 0, name: '0_0', end: 60n, remedy: 'none', silent: ['n3'], missingEnd }],
    });
    expect(plan([1, 2], { replace: ['n3'] }, short(41n)).decision).toBe('apply');
    expect(plan([1, 2], { replace: ['n3'] }, short(42n)).problems).toContain('may exist only on unreachable');
    expect(plan([1, 2], { replace: ['n3'] }, { ...short(41n), snapshots: 'none' }).decision).toBe('refuse');
  });

  test('a node that only other nodes can reach is not replaced, removed or rejoined', () => {
    const hidden = { answering: new Set(ALL), signsOfLife: [{ nodeId: 3, sign: 'relayed' as const }] };
    for (const request of [{ replace: ['n3'] }, { remove: ['n3'] }, { rejoin: ['n3'] }])
      expect(plan([1, 2], request, hidden)).toMatchObject({
        decision: 'refuse',
        problems: expect.stringContaining('n3 cannot be given up'),
      });
  });

  test('a node that was removed earlier still counts as a holder of old records', () => {
    expect(plan([1], { remove: ['n2'] }, WITHOUT_N3).problems).toContain(
      'may exist only on unreachable nodes',
    );
  });

  test('a running node is drained before it is stopped', () => {
    expect(plan(ALL, { remove: ['n3'] }).steps).toBe(
      'snapshot 0, replication, drain, await the copies, forget N3, stop n3, remove N3, repair the records',
    );
    expect(plan(ALL, { remove: ['n2', 'n3'] }).problems).toContain('n1 cannot hold {node: 2}');
  });

  test('a node can rejoin under its name even if the replication requires all nodes', () => {
    const request = { replication: { node: 3 } };
    expect(plan([1, 2], { ...request, replace: ['n3'] }).decision).toBe('refuse');
    expect(plan([1, 2], { ...request, remove: ['n3'] }).steps).toBe(
      'snapshot 0, take out, forget N3, remove N3',
    );
    expect(plan([1, 2], { ...request, rejoin: ['n3'] }).steps).toBe(
      'snapshot 0, take out, forget N3, stop n3, remove N3, set aside the data of n3, start n3, ' +
        'await n3 in the store, replication, await the copies, repair the records',
    );
  });

  test('a removed node rejoins with its old data set aside', () => {
    expect(plan([1, 2], { rejoin: ['n3'] }, WITHOUT_N3).steps).toContain(
      'stop n3, set aside the data of n3, start n3',
    );
  });

  test('removing a node frees its name and keeps its id reserved', () => {
    const bytes = removeNodes(registersOfThree().get(NODES)?.bytes ?? new Uint8Array(), 8, [3]);
    expect(decodeNodes(bytes)).toMatchObject({
      value: { version: 8, nodes: [{ id: 1 }, { id: 2 }], removedIds: [3] },
    });
    expect(decodeValue(bytes)).toHaveProperty('value.name_lookup', { n1: 1n, n2: 2n });
  });
});

describe('copies that exist but do not work', () => {
  test('a failed log-server is restarted only on request', () => {
    const failed = { storageFailed: new Set([3]) };
    expect(plan(ALL, {}, failed).problems).toContain('--restart n3');
    expect(plan(ALL, { restart: ['n3'] }, failed).steps).toBe('stop n3, start n3, await n3 in the store');
  });

  test('a stalled replica or a missing snapshot makes the repair take snapshots', () => {
    expect(plan(ALL, {}).decision).toBe('nothing to do');
    expect(plan(ALL, {}, { stalled: [{ partitionId: 0, nodeId: 2 }] }).steps).toContain('snapshot 0');
    expect(plan(ALL, {}, { snapshotDefects: [{ partitionId: 0, reason: 'gone' }] }).steps).toContain(
      'snapshot 0',
    );
  });

  test('a partition store is set aside only if it can be rebuilt', () => {
    const request = { resetPartitions: ['n2'] };
    const trimmed = new Map([[0, 20n]]);
    expect(plan(ALL, request, { trimmed }).steps).toContain(
      'snapshot 0, stop n2, set aside the partitions of n2, start n2',
    );
    expect(plan(ALL, request, { snapshots: 'none' }).decision).toBe('apply');
    expect(plan(ALL, request, { trimmed, snapshots: 'none' }).problems).toContain(
      'worker.snapshots.destination',
    );
    expect(plan(ALL, request, { trimmed, replicas: [] }).problems).toContain('may hold its only state');
  });

  test('the replication is raised to the configured value if enough nodes are running', () => {
    const settings = ALL.map((nodeId) => ({ nodeId, etcd: [], defaultReplication: { node: 3 } }));
    expect(plan(ALL, {}, { settings }).replication).toEqual({ node: 3 });
    expect(plan([1, 2], {}, { settings }).replication).toEqual(REPLICATION);
  });
});

describe('readmitting a node that is marked as having lost its data', () => {
  const marked = (
    directory: OfflineMarker | string,
    storageState: StorageState = 'data-loss',
    acceptUnproven = ['n3'],
  ) =>
    plan(
      [1, 2],
      { readmit: ['n3'], acceptUnproven },
      { nodes: [node(1), node(2), { ...node(3), storageState }], directories: new Map([['n3', directory]]) },
    );

  test('is not covered by the consent for another node that is named `all`', () => {
    const nodes = [node(1), { ...node(2), name: 'all' }, { ...node(3), storageState: 'data-loss' }];
    const directories = new Map([['n3', { nodeId: 3, fingerprint: 7n }]]);
    expect(plan([1, 2], { readmit: ['n3'], acceptUnproven: ['all'] }, { nodes, directories })).toMatchObject({
      decision: 'refuse',
    });
  });

  test('keeps its id if its directory holds its log-store', () => {
    expect(marked({ nodeId: 3, fingerprint: 7n })).toMatchObject({
      decision: 'apply',
      steps: 'stop n3, readmit N3, start n3, await n3 in the store',
    });
  });

  test.each([
    [[], 'refuse'],
    [['n2'], 'refuse'],
    [['N3'], 'apply'],
    [['all'], 'apply'],
  ])('needs a consent, because the directory may be an older copy: %j', (accepted, decision) => {
    expect(marked({ nodeId: 3, fingerprint: 7n }, 'data-loss', accepted)).toMatchObject({
      decision,
      needs: ['--accept-unproven n3'],
    });
  });

  test.each([
    ['an empty directory', { fingerprint: 7n }, 'does not hold the log-store'],
    ['the log-store of another node', { nodeId: 2, fingerprint: 7n }, 'does not hold the log-store'],
    ['the log-store of another cluster', { nodeId: 3, fingerprint: 8n }, 'does not hold the log-store'],
    ['a directory that cannot be read', 'it is on another host.', '--nodes N3 --storage-state read-write'],
  ])('is refused with %s', (_, directory, reason) => {
    expect(marked(directory)).toMatchObject({
      decision: 'refuse',
      problems: expect.stringContaining(reason),
    });
  });

  test('is refused if the node was given up, or is not marked', () => {
    expect(marked({ nodeId: 3 }, 'disabled').problems).toContain('--rejoin n3');
    expect(marked({ nodeId: 3 }, 'read-write').problems).toContain('--restart n3');
  });
});

test('the reset of a replica that is ahead of its log says that acknowledged work is given up', () => {
  const replicas = [{ partitionId: 0, node: { id: 1 }, appliedLsn: 40n, broken: 'ahead_of_log' }];
  const reset = (name: string) => plan(ALL, { resetPartitions: [name] }, { replicas }).assumptions;
  expect(reset('n1')).toEqual([expect.stringContaining('You give up the work that partition 0 on n1')]);
  expect(reset('n2')).toEqual([]);
});
