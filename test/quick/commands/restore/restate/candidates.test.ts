import { expect, test } from 'vitest';
import type { Typed } from '../../../../../src/cli/app.ts';
import {
  planRestoreCluster,
  restoreClusterKind,
} from '../../../../../src/commands/restore/restate/repository/plan.ts';
import type { Selection } from '../../../../../src/core/restate/objects/selection.ts';

const selection: Selection = {
  at: 100,
  proof: 'barrier',
  source: { repository: 'memory', fingerprint: '7', base: { id: '0'.repeat(26), at: 100 } },
  logs: [],
  replication: { node: 1 },
  warnings: [],
};

function plan(acceptRunning: readonly string[], sourceName = 'lab') {
  return planRestoreCluster(
    selection,
    { nodes: [{ address: 'http://n1/', state: 'empty' }], problems: [] },
    {
      cluster: { name: 'lab', id: '7' },
      sourceName,
      plannedAt: 1,
      isSigned: true,
      acceptUnproven: false,
      acceptRunning,
      requirements: { versions: [], features: [] },
      otherCandidates: [{ fingerprint: '8', problem: 'Two histories compete.' }],
    },
  );
}

test('a restore leaves out a competing history only with a consent, which it does not propose', () => {
  const refused = plan([]);
  expect(refused).toMatchObject({
    decision: 'refuse',
    competitors: ['8'],
    problems: ['Two histories compete.'],
  });
  expect(restoreClusterKind.next?.(refused, {} as Typed)).toContain('decide which cluster is production');
  expect(plan(['8']).decision).toBe('apply');
});

test('a plan says that a cluster with another name does not replace its source', () => {
  expect(plan(['8'], 'orders').problems).toContainEqual(expect.stringContaining('not named orders'));
});
