import { describe, expect, test } from 'vitest';
import { typedIn } from '../../../../../src/cli/typed.ts';
import type { EndLogRequest } from '../../../../../src/commands/seal/restate/draft.ts';
import { endLogKind, planEndLog } from '../../../../../src/commands/seal/restate/plan.ts';
import { endOfLog } from '../../../../../src/core/restate/logs/endLog.ts';
import { toServerId } from '../../../../../src/core/restate/values.ts';
import type { EndLogState } from '../../../../../src/engines/restate/observe/logEnd.ts';
import { FINGERPRINT, node, REPLICATION, segment } from '../../../../support/restate/evidence.ts';

const nodes = [node(1), node(2), node(3)];

function clusterState(answering: readonly number[], more: Partial<EndLogState> = {}): EndLogState {
  const last = segment(0, 0, 1n);
  if (last.kind !== 'replicated') throw new Error('a loglet');
  return {
    logId: 0,
    last,
    nodes,
    segments: [last],
    fingerprint: FINGERPRINT,
    store: { state: 'serves' },
    end: endOfLog(last, { nodes, answering: new Set(answering.map((id) => toServerId(id))) }),
    answering: new Set(answering),
    chains: { version: 3, logs: new Map([[0, [last]]]), defaultReplication: REPLICATION },
    ...more,
  };
}

function plan(
  given: EndLogState,
  request: Partial<EndLogRequest> = {},
  command: 'seal' | 'reconfigure' = 'reconfigure',
) {
  return planEndLog({
    command,
    cluster: { name: 'lab' },
    state: given,
    request,
  });
}

const stepsOf = (of: ReturnType<typeof plan>) => of.actions.map(({ step }) => step);

describe('the metadata store must accept writes before a log is sealed', () => {
  test.each(['lost', 'empty'] as const)('refuses and explains the risk when the store is %s', (state) => {
    for (const command of ['seal', 'reconfigure'] as const) {
      const refused = plan(clusterState([1, 2, 3], { store: { state } }), {}, command);
      expect(refused.decision).toBe('refuse');
      expect(refused.problems.join()).toContain('seals the log-servers first and writes the chain second');
    }
  });

  test('proves the store writable again as the first step', () => {
    expect(stepsOf(plan(clusterState([1, 2, 3])))).toEqual(['prove the store', 'extend', 'verify']);
    expect(stepsOf(plan(clusterState([1, 2, 3]), {}, 'seal'))).toEqual(['prove the store', 'seal']);
  });
});

describe('when too few log-servers are available', () => {
  test('seals nothing without an f-majority, and recommends one rebuild for all logs', () => {
    const refused = plan(clusterState([1]));
    expect([refused.decision, refused.actions]).toEqual(['refuse', []]);
    expect(refused.problems.join()).toContain('vlog-dr rebuild-metastore --without-silent');
  });

  test('refuses when the replication needs more nodes than remain', () => {
    const left = nodes.map((one) => (one.id === 1 ? one : { ...one, storageState: 'disabled' as const }));
    const refused = plan(clusterState([1], { nodes: left, end: clusterState([1, 2, 3]).end }));
    expect(refused.decision).toBe('refuse');
    expect(refused.problems.join()).toContain('N1 cannot hold {node: 2}');
  });

  test('refuses when no log-server can hold the new segment', () => {
    const refused = plan(clusterState([1, 2, 3]), { servers: ['n9'] });
    expect(refused).toMatchObject({ decision: 'refuse', actions: [] });
    expect(refused.problems).toEqual([expect.stringContaining('No log-server')]);
  });

  test('refuses when one of the named servers cannot hold the segment, instead of using only the others', () => {
    const refused = plan(clusterState([1, 2, 3]), { servers: ['n1', 'N2', 'n9'] });
    expect(refused.problems).toEqual([expect.stringContaining('n9 cannot store the new segment')]);
    expect(plan(clusterState([1, 2, 3]), { servers: ['n1', 'N2'] }).extension?.nodeset).toEqual(['N1', 'N2']);
  });
});

test.for([
  ['the store is lost', clusterState([1, 2, 3], { store: { state: 'lost' } }), [], /^vlog-dr assess$/],
  ['most nodes are gone', clusterState([1]), [], /^start N2 and N3 .*rebuild-metastore --without-silent`$/],
  ['a node is gone', clusterState([1, 2]), [], /reconfigure 0 --replication '{node: 2}'`$/],
  [
    'too many copies were typed',
    clusterState([1, 2]),
    ['--replication', '3'],
    /0 --replication '{node: 2}'`$/,
  ],
  ['too few servers were typed', clusterState([1, 2]), ['--servers=n1,n2'], /^correct `--servers`/],
])('a refused plan names the next step if %s', ([, state, flags, advice]) => {
  const refused = plan(state, { replication: { node: 3 } });
  expect(`${endLogKind.next(refused, typedIn(['reconfigure', '0', ...flags]))}`).toMatch(advice);
});

describe('when a setting of Restate prevents a new segment', () => {
  const drained = nodes.map((one) => (one.id === 1 ? one : { ...one, storageState: 'read-only' as const }));

  test.for(['seal', 'reconfigure'] as const)(
    '%s refuses, and names the command that changes it',
    (command) => {
      const refused = plan(clusterState([1, 2, 3], { nodes: drained }), {}, command);
      const remedy = 'set-storage-state --nodes N2,N3 --storage-state read-write';
      expect(`${endLogKind.next(refused, typedIn([command, '0']))}`).toContain(remedy);
      expect(() => endLogKind.refuseUnlessApplicable(refused)).toThrow('because of a setting of Restate');
    },
  );

  test('a lower replication replaces a setting that the locations cannot satisfy', () => {
    const { chains } = clusterState([]);
    const state = clusterState([1, 2, 3], { chains: { ...chains, defaultReplication: { zone: 2 } } });
    expect(plan(state).remedy).toContain('location');
    expect(stepsOf(plan(state, { replication: { node: 2 } }))).toContain('change the settings');
  });
});
