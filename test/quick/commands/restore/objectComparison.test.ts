import { expect, test } from 'vitest';
import { compareObjects } from '../../../../src/commands/shared/objectComparison.ts';

test.each([
  [{}, []],
  [{ until: 1 }, [expect.stringContaining('objects may be missing')]],
])('an incomplete log is a problem only if criteria select the objects: %j', async (criteria, problems) => {
  const admin = { query: async (sql: string) => (sql.includes('sys_service') ? [{ name: 'cart' }] : []) };
  const comparison = await compareObjects({
    selected: { service: 'cart' },
    criteria: { handlers: [], deployments: [], ...criteria },
    earlier: admin,
    later: admin,
    findChanges: async () => ({ replayed: new Map(), incompleteLogs: [0], ends: [] }),
  });
  expect(comparison.problems).toEqual(problems);
});
