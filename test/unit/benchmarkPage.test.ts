import { expect, test } from 'vitest';
import type { Machine } from '../../bench/harness/machine.ts';
import { replaceGoals, replaceResults } from '../../bench/harness/resultsPage.ts';

const PAGE = `# Results

The runs used Node 20.0.0, 2 × Xeon.

## seal

Sealing many logs.

Commit \`old\`, load 1, fdatasync 0.10 ms.

old table

## read

unchanged
`;

function rewriteSeal(cpu: string): string {
  const ms = (median: number) => ({ median, min: median, max: median, unit: 'ms' });
  const lines = [
    { what: '10 logs', ours: ms(40), peer: { name: 'ping', measured: ms(20) }, ratio: 2 },
    { what: '10 logs', ours: ms(40), peer: { name: 'etcd', measured: ms(80) }, ratio: 0.5 },
  ];
  const versions = { 'vlog-dr': 'new', node: '20.0.0' };
  const machine = { cores: 2, cpu, loadAverage: [3], fdatasyncMs: ms(0.2), versions };
  return replaceResults(PAGE, new Map([['seal', { lines }]]), machine as Machine, ['seal', 'read']);
}

test('new results keep the description, show each figure once, and have no empty column', () => {
  const results = `Commit \`new\`, load 3, fdatasync 0.20 ms.

| Case | vlog-dr | Peer |
|---|---|---|
| 10 logs | 40.0 ms | ping: 20.0 ms, ×2.00<br>etcd: 80.0 ms, ×0.50 |`;
  expect(rewriteSeal('Xeon')).toBe(PAGE.replace(/Commit[\s\S]*old table/, results));
});

test('results from another machine name their hardware', () => {
  expect(rewriteSeal('Graviton')).toContain('Commit `new`, Node 20.0.0, 2 × Graviton, load 3,');
});

test('a missed goal stays on the page until all goals are measured again', () => {
  const ms = (median: number) => ({ median, min: median, max: median, unit: 'ms' });
  const versions = { 'vlog-dr': 'new', node: '20.0.0' };
  const machine = { cores: 2, cpu: 'Xeon', loadAverage: [3], fdatasyncMs: ms(0.2), versions } as Machine;
  const timed = (median: number) => ({
    what: 'all',
    ours: ms(median),
    goal: { says: '≤ 50 ms', met: median <= 50 },
  });
  const missed = replaceGoals(PAGE, new Map([['seal', { lines: [timed(60)], missing: ['etcd'] }]]), machine);
  expect(missed).toContain('old table');

  const lines = [timed(40), { what: 'one', ours: ms(10) }];
  const page = replaceResults(missed, new Map([['seal', { lines }]]), machine, ['seal', 'read']);
  expect(page).toContain('| [seal](#seal): all | 60.0 ms | ≤ 50 ms: NOT MET |\n\n- NOT COMPARED: etcd');
  expect(page).toContain('| one | 10.0 ms |');
  expect(page).not.toContain('40.0 ms');
});
