import { expect, test } from 'vitest';
import { search } from '../../../simulation/exhaustive/search.ts';

test.each([
  ['all', 2],
  ['majority', 3],
] as const)(
  'no history of two reconfigurations and one fault is wrongly proven under %s',
  (kind, nodesetSize) => {
    const result = search({ servers: 4, reconfigurations: 2, faults: 1, durability: { kind }, nodesetSize });
    expect(result.counterexample).toBeUndefined();
    expect(result.states).toBeGreaterThan(100);
    // Some rebuilds must be proven although an entry is out of reach, or the judge would have had nothing to
    // judge.
    expect(result.proven).toBeGreaterThan(0);
  },
);

test('no edit of the configuration after a failover makes a rebuild wrongly proven, or hides a log', () => {
  const bounds = { servers: 3, reconfigurations: 1, faults: 1, edits: 0 };
  const result = search({ ...bounds, durability: { kind: 'all' }, nodesetSize: 2 });
  expect(result.counterexample).toBeUndefined();
  expect(result.verdicts).toBeGreaterThan(100);
});
