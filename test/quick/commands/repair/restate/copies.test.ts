import { describe, expect, it } from 'vitest';
import { planCopies } from '../../../../../src/commands/repair/restate/plan.ts';
import type { CopiesState } from '../../../../../src/core/restate/logs/copies.ts';
import { copiesOf, newSegments, thinLogs, withoutThin } from '../../../../../src/core/restate/logs/copies.ts';
import type { Segment } from '../../../../../src/core/restate/values.ts';
import { node, segment } from '../../../../support/restate/evidence.ts';

const ONE = { node: 1 };
const TWO = { node: 2 };

/**
 * Two of three nodes were declared lost. The log was sealed, and continues with one copy on the remaining
 * node.
 */
function afterLostMajority(joined: readonly number[], last: Partial<Segment> = {}): CopiesState {
  const lost = [2, 3].map((id) => ({ ...node(id), storageState: 'disabled' as const }));
  const chain = [segment(0, 0, 1n), { ...segment(0, 1, 40n), replication: ONE, nodeset: [1], ...last }];
  return {
    cluster: { id: '7', name: 'lab' },
    nodes: [node(1), ...lost, ...joined.map((id) => node(id))],
    answering: new Set([1, ...joined]),
    chains: { version: 9, logs: new Map([[0, chain as Segment[]]]), defaultReplication: ONE },
    table: { version: 9, replication: ONE, partitions: [{ id: 0, logId: 0, from: 0n, to: 9n }] },
    replicas: [replica(1)],
    snapshots: 'configured',
    store: 'builtin',
  };
}

function replica(id: number) {
  const at = { id, generation: 1 };
  return { partitionId: 0, node: at, leads: id === 1, replay: 'active', appliedLsn: 40n };
}

describe('repair of a Restate cluster that lost copies', () => {
  it('takes snapshots and then restores the original replication once there are enough nodes', () => {
    const plan = planCopies(afterLostMajority([4]), { replace: [] });
    expect(plan).toMatchObject({ decision: 'apply', replication: TWO, changesSettings: true });
    expect(plan.actions.map(({ step }) => step)).toEqual([
      ...['snapshot 0', 'forget N2', 'forget N3', 'replication', 'await the copies'],
    ]);
  });

  it('tells the operator to start more nodes when there are too few', () => {
    const plan = planCopies(afterLostMajority([]), { replace: [] });
    expect(plan.decision).toBe('refuse');
    expect(plan.problems.join()).toContain('Start more nodes');
  });

  it('requires snapshots when a new node cannot read the whole log', () => {
    const without = { ...afterLostMajority([4]), snapshots: 'none' as const };
    expect(planCopies(without, { replace: [] }).problems.join()).toContain('worker.snapshots.destination');
    const [first, ...rest] = without.chains.logs.get(0) ?? [];
    const whole = new Map([[0, [{ ...first, nodeset: [1], replication: ONE } as Segment, ...rest]]]);
    const read = { ...without, chains: { ...without.chains, logs: whole } };
    expect(planCopies(read, { replace: [], replication: TWO }).decision).toBe('apply');
  });

  it('refuses to replace a node that is reachable, is unknown, or may hold the only copy of records', () => {
    const nodes = [1, 2, 3].map((id) => node(id));
    const sound = { ...afterLostMajority([]), nodes, answering: new Set([1, 2]) };
    const planned = (replace: string[], state: CopiesState = sound) => planCopies(state, { replace });
    expect(planned(['n3'])).toMatchObject({ decision: 'apply', replace: [{ id: 'N3', name: 'n3' }] });
    expect(planned(['n2']).problems.join()).toContain('n2 is running');
    expect(planned(['n4']).problems.join()).toContain('There is no node n4');
    expect(
      planned(['n3'], {
        ...sound,
        answering: new Set([1]),
        replicas: [{ ...replica(1), appliedLsn: 30n }],
      }).problems.join(),
    ).toContain('may exist only on unreachable nodes');
  });

  it('replaces a second node only if a snapshot can cover the records that no reachable log-server has', () => {
    const chain = [segment(0, 0, 1n), { ...segment(0, 1, 40n), nodeset: [2, 3, 4] }];
    const lost = { ...node(1), storageState: 'disabled' as const };
    const next: CopiesState = {
      ...afterLostMajority([], {}),
      nodes: [lost, ...[2, 3, 4, 5].map((id) => node(id))],
      answering: new Set([3, 4, 5]),
      chains: { version: 9, logs: new Map([[0, chain as Segment[]]]), defaultReplication: TWO },
      replicas: [{ ...replica(3), appliedLsn: 41n }],
    };
    expect(planCopies(next, { replace: ['n2'] }).problems).toEqual([]);
    const behind = { ...next, replicas: [{ ...replica(3), appliedLsn: 30n }] };
    expect(planCopies(behind, { replace: ['n2'] }).problems.join()).toContain('only on unreachable nodes');
    const unkept = { ...next, snapshots: 'none' as const };
    expect(planCopies(unkept, { replace: ['n2'] }).problems.join()).toContain('only on unreachable nodes');
  });

  it('moves a log off lost nodes to a nodeset of at most the same size, if enough nodes are available', () => {
    const moved = (...joined: number[]) =>
      newSegments(afterLostMajority(joined, { nodeset: [1, 2, 3] }), TWO).map(({ nodeset }) => nodeset);
    expect([moved(), moved(4), moved(4, 5, 6)]).toEqual([[], [[1, 4]], [[1, 4, 5]]]);
  });

  it('moves an under-replicated log, but not one that is fully replicated or permanently sealed', () => {
    const short = afterLostMajority([4]);
    expect(newSegments(short, TWO)).toMatchObject([{ replication: TWO, nodeset: [1, 4] }]);
    expect(newSegments(short, ONE)).toEqual([]);
    const sealed = (permanent: boolean) => afterLostMajority([4], { kind: 'sealed', permanent });
    expect(newSegments(sealed(false), TWO)).toHaveLength(1);
    expect(newSegments(sealed(true), TWO)).toEqual([]);
  });

  it('reports why a partition is under-replicated', () => {
    expect(copiesOf(afterLostMajority([4], { nodeset: [1, 2, 4] }), 0, TWO).problems).toEqual([
      'Its log still depends on N2.',
      'Too few working nodes have its state: N1.',
    ]);
    expect(copiesOf(afterLostMajority([4]), 0, TWO).problems).toContain(
      'Its log still has the replication {node: 1}.',
    );
  });

  it('trims a log up to the end of the last segment that had a copy on a lost node', () => {
    const replicas = [{ ...replica(1), archivedLsn: 41n }];
    expect(thinLogs({ ...afterLostMajority([4]), replicas })).toEqual([
      { logId: 0, end: 40n, archived: 41n },
    ]);
    expect(thinLogs({ ...afterLostMajority([4]), nodes: [1, 2, 3, 4].map((id) => node(id)) })).toEqual([]);
  });

  it('trims up to the snapshot that this run took, even if the replicas report an older retained snapshot', () => {
    const state = { ...afterLostMajority([4]), replicas: [{ ...replica(1), archivedLsn: 30n }] };
    expect(thinLogs(state, new Map([[0, 39n]]))).toEqual([{ logId: 0, end: 40n, archived: 39n }]);
  });

  it('drops segments from a chain only if the snapshot has all their records and a loglet remains', () => {
    const left = (archived: bigint, last?: Partial<Segment>) =>
      withoutThin(afterLostMajority([4], last).chains, [{ logId: 0, end: 40n, archived }]).get(0);
    expect(left(39n)).toMatchObject([{ base: 40n }]);
    expect(left(38n)).toBeUndefined();
    expect(left(39n, { kind: 'sealed' })).toBeUndefined();
  });

  it('has nothing to do once all copies exist', () => {
    const now = afterLostMajority([4], { replication: TWO, nodeset: [1, 4] } as Partial<Segment>);
    const done = {
      ...now,
      chains: { ...now.chains, defaultReplication: TWO },
      table: { ...now.table, replication: TWO },
      replicas: [replica(1), replica(4)],
    };
    expect(planCopies(done, { replace: [] }).decision).toBe('nothing to do');
    const chains = { ...done.chains, logs: new Map([[0, (done.chains.logs.get(0) ?? []).slice(1)]]) };
    const trimmed = { ...done, chains, snapshots: 'none' as const };
    expect(planCopies(trimmed, { replace: [] })).toMatchObject({ decision: 'nothing to do', problems: [] });
  });
});
