import { describe, expect, test } from 'vitest';
import { endOfLog } from '../../../../src/core/restate/endLog.ts';
import { toServerId } from '../../../../src/core/restate/values.ts';
import { planEndLog } from '../../../../src/verbs/seal/restate/apply.ts';
import type { EndLogRequest, EndLogState } from '../../../../src/verbs/seal/restate/plan.ts';
import { FINGERPRINT, node, REPLICATION, segment } from '../../../support/restate/evidence.ts';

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

describe('the store must take writes before anything is sealed', () => {
  test.each(['lost', 'empty'] as const)('a store that is %s: refused, with what would happen', (state) => {
    for (const command of ['seal', 'reconfigure'] as const) {
      const refused = plan(clusterState([1, 2, 3], { store: { state } }), {}, command);
      expect(refused.decision).toBe('refuse');
      expect(refused.problems.join()).toContain('seals on the log-servers first and writes the chain second');
    }
  });

  test('it is proven again as the first step', () => {
    expect(stepsOf(plan(clusterState([1, 2, 3])))).toEqual(['prove the store', 'extend', 'verify']);
    expect(stepsOf(plan(clusterState([1, 2, 3]), {}, 'seal'))).toEqual(['prove the store', 'seal']);
  });
});

describe('without an f-majority', () => {
  test('nothing is sealed, and the one plan for all logs is named', () => {
    const refused = plan(clusterState([1]));
    expect([refused.decision, refused.actions]).toEqual(['refuse', []]);
    expect(refused.problems.join()).toContain('vlog-dr rebuild-metastore --without-silent');
  });

  test('more copies than nodes that are left: refused, and told what to lower', () => {
    const left = nodes.map((one) => (one.id === 1 ? one : { ...one, storageState: 'disabled' as const }));
    const refused = plan(clusterState([1], { nodes: left, end: clusterState([1, 2, 3]).end }));
    expect(refused.decision).toBe('refuse');
    expect(refused.problems.join()).toContain('N1 cannot hold {node: 2}');
  });

  test('no log-server for a new segment: refused, and told why', () => {
    const refused = plan(clusterState([1, 2, 3]), { servers: ['n9'] });
    expect(refused).toMatchObject({ decision: 'refuse', actions: [] });
    expect(refused.problems).toEqual([expect.stringContaining('No log-server')]);
  });

  test('one of the servers that were named cannot have it: none of the others has it alone', () => {
    const refused = plan(clusterState([1, 2, 3]), { servers: ['n1', 'N2', 'n9'] });
    expect(refused.problems).toEqual([expect.stringContaining('n9 cannot have the new segment')]);
    expect(plan(clusterState([1, 2, 3]), { servers: ['n1', 'N2'] }).extension?.nodeset).toEqual(['N1', 'N2']);
  });
});
