import { describe, expect, test } from 'vitest';
import { planRegisters, registersKind } from '../../../../../src/commands/rebuild-metastore/restate/plan.ts';
import { withEarlierDoubts } from '../../../../../src/commands/rebuild-metastore/restate/replan.ts';
import { registersText } from '../../../../../src/commands/rebuild-metastore/restate/text.ts';
import { CHAINS, PARTITIONS } from '../../../../../src/core/restate/values.ts';
import { decodeSet } from '../../../../../src/engines/restate/format/decode.ts';
import {
  HANDOVER,
  readHandover,
  withPlaceholders,
} from '../../../../../src/engines/restate/format/placeholders.ts';
import { everywhere, evidence, live, waiting } from '../../../../support/restate/evidence.ts';
import { registersOfThree } from '../../../../support/restate/standingCluster.ts';

const STATED = { nodes: [], plannedAt: 1_800_000_000 };
const BACKUP = registersOfThree();

/** By default, it plans a rebuild from a backup that lacks the end of the first segment. */
function plan({
  observed = [1, 2, 3].map((id) => waiting(id)),
  kind = 'etcd',
  accepted = [],
  stored = everywhere(
    { 0: ['sealed 11/11', 'open 5/5'] },
    observed.map((_, index) => index + 1),
  ),
  source = 'backup',
}) {
  const observation = {
    evidence: evidence({ observed, sets: [decodeSet(source, 'copy B', BACKUP).set], stored, stated: STATED }),
    nodes: observed.map(({ address, ident }) => ({
      address,
      answer: { kind: 'answered', ident, caches: new Map() },
    })),
    locations: [],
    controlledBy: 'operator',
    store:
      source === 'store'
        ? { kind, state: 'serves', registers: BACKUP }
        : { kind, state: kind === 'etcd' ? 'empty' : 'lost', registers: new Map() },
    damaged: [],
  };
  const consent = { acceptLoss: new Set(), acceptUnproven: new Set(['cluster', ...accepted]) };
  const made = planRegisters({ command: 'rebuild-metastore', observation, stated: STATED, consent });
  return { ...made.plan, values: made.values, text: registersText(made.plan, false) };
}

const ONE_RUNNING = [{ ...waiting(1), ...live(1, {}) }, waiting(2), waiting(3)];

describe('a plan with an end that no register states', () => {
  test('is not proven while the nodes wait, but needs no consent, because the run checks the end', () => {
    const { verdict, decision, needs, actions, text } = plan({});
    expect([verdict, decision, needs]).toEqual(['unproven', 'apply', ['--accept-unproven cluster']]);
    expect(actions.map(({ step }) => step)).toContain('check the ends');
    expect(text).toContain('stops before any partition starts');
    expect(text).not.toMatch(/\bPROVEN/);
  });

  test('names the risk if the operator accepts it in advance, and still checks the end', () => {
    const { given, calculatedEnds, text } = plan({ accepted: ['0'] });
    expect(given).toContain('--accept-unproven 0');
    expect(calculatedEnds).toEqual(['0_0', '0_1']);
    expect(text).toContain('nodes may crash');
    expect(text).not.toContain('stops before any partition starts');
  });

  test('needs the consent at once if a node keeps running, because that node would start the partitions', () => {
    const { decision, needs, calculatedEnds, text } = plan({ observed: ONE_RUNNING });
    expect([decision, calculatedEnds]).toEqual(['refuse', undefined]);
    expect(needs).toContain('--accept-unproven 0');
    expect(text).toContain('nodes may crash');
  });

  test('checks the end if the run restarts that node anyway', () => {
    expect(plan({ observed: ONE_RUNNING, kind: 'builtin' }).decision).toBe('apply');
  });
});

describe('a plan with a node that is unreachable, while the others wait', () => {
  const observed = [waiting(1), waiting(2)];

  test('needs a consent for that node, and says so once', () => {
    const { decision, needs, text } = plan({ observed });
    expect([decision, needs]).toEqual(['refuse', ['--accept-unproven N3', '--accept-unproven cluster']]);
    expect(text).not.toMatch(/\bPROVEN|SO FAR/);
    expect(text.match(/put back from a snapshot/g)).toHaveLength(1);
  });

  test('still stops at an undecided end after that consent', () => {
    const { decision, text } = plan({ observed, accepted: ['N3'] });
    expect(decision).toBe('apply');
    expect(text).toContain('stops before any partition starts');
  });

  test('stays unproven if the run plans again, and finds its own chains in the store', () => {
    const earlier = plan({ observed, accepted: ['N3', '0'] });
    const logs = earlier.logs.map(({ undecided: _, ...log }) => ({
      ...log,
      verdict: 'proven',
      problems: [],
    }));
    const again = withEarlierDoubts({ ...earlier, verdict: 'proven', logs, problems: [] }, earlier);
    expect(again).toMatchObject({ verdict: 'unproven', logs: earlier.logs });
  });
});

test('a plan that writes no chain exits with 3 while a node is unreachable, but needs no consent for it', () => {
  const stored = everywhere({ 0: ['open 5/5'] }, [1, 2]);
  const made = plan({ observed: [live(1, {}), live(2, {})], stored, source: 'store' });
  expect([made.verdict, made.decision, registersKind.exitCode(made)]).toEqual(['unproven', 'apply', 3]);
  expect(made.text).toContain('further records on');
});

describe('the last records, which only one node has,', () => {
  const stored = new Map([...everywhere({ 0: ['open 5/5'] }), ...everywhere({ 0: ['open 9/5'] }, [3])]);
  const listSteps = ({ actions }) =>
    actions
      .map(({ step }) => step)
      .filter((step) => /^(fill|copy the last records|start the partitions)$/.test(step));

  test('are copied without a consent, before the partitions start', () => {
    const made = plan({ stored });
    expect([made.decision, made.logs[0].toCopy]).toEqual(['apply', { logletId: '0_0', from: 5n, to: 9n }]);
    expect(readHandover(withPlaceholders(made.values)).seenTails).toEqual([{ logletId: '0_0', tail: 9n }]);
    expect(listSteps(made)).toEqual(['fill', 'copy the last records', 'start the partitions']);
  });

  test('are copied first if the nodes have joined a rebuild that has stopped', () => {
    const made = plan({ stored, observed: [1, 2, 3].map((id) => ({ ...waiting(id), ...live(id, {}) })) });
    expect(listSteps(made)).toEqual(['copy the last records', 'fill']);
  });

  test('need a consent if a running node would start the partitions', () => {
    const made = plan({ stored, observed: ONE_RUNNING });
    expect([made.needs.includes('--accept-unproven 0'), made.logs[0].toCopy]).toEqual([true, undefined]);
  });
});

test('the placeholders have no log and no partition, and hand over only the chains that a register states', () => {
  const { values, unknowns } = plan({});
  const store = withPlaceholders(values);
  const { chains, table } = decodeSet('store', 'the store', store).set;
  expect([chains.logs.size, table.partitions, store.has(HANDOVER)]).toEqual([0, [], false]);
  const handover = readHandover(store);
  expect(handover.unknowns).toEqual(unknowns);
  expect([...handover.registers.get(CHAINS).bytes]).toEqual([...BACKUP.get(CHAINS).bytes]);
  expect([...handover.registers.get(PARTITIONS).bytes]).toEqual([...values.get(PARTITIONS).bytes]);
  expect(readHandover(values)).toBeUndefined();
});
