import { expect, test } from 'vitest';
import { typedIn } from '../../../src/cli/typed.ts';
import { registersKind } from '../../../src/commands/rebuild-metastore/restate/plan.ts';
import { restoreClusterKind } from '../../../src/commands/restore/restate/repository/plan.ts';
import { promoteKind } from '../../../src/commands/standby/plan.ts';

const START = 'start n2 with its data, and assess again.';

test.for([
  { needs: ['--accept-unproven 0'], wouldSettle: [['N2']], advice: START },
  { needs: ['--old-metastore-destroyed'], advice: START },
  { needs: ['--accept-loss 0', '--lost n2'], advice: START },
  { needs: ['--accept-loss 0', '--lost n2'], given: ['--lost n2'], wouldSettle: [['N2']] },
  { needs: ['--accept-unproven cluster'] },
])(
  'a rebuild that needs $needs and has $given first advises $advice',
  ({ needs, given = [], wouldSettle = [], advice }) => {
    const nodes = [{ id: 'N2', name: 'n2', state: 'silent' }];
    const plan = {
      decision: 'refuse',
      store: { kind: 'builtin' },
      logs: [{ wouldSettle }],
      nodes,
      needs,
      given,
    };
    expect(registersKind.wayWithoutLoss(plan, typedIn(['rebuild-metastore']))).toBe(advice);
  },
);

test.for([
  ['restore', '--accept-running 8', restoreClusterKind],
  ['standby promote', '--accept-loss cluster', promoteKind],
])('%s advises removing the cause before it proposes %s', ([command, flag, kind]) => {
  const advise = (given: string[]) =>
    kind.wayWithoutLoss({ needs: [flag], given }, typedIn(command.split(' ')));
  expect(advise([])).toContain(`and plan again: \`vlog-dr ${command}\``);
  expect(advise([flag])).toBeUndefined();
});
