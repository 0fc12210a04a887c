import { expect, test } from 'vitest';
import { asDetail, atMost, compare } from '../../../bench/harness/lines.ts';
import type { Machine } from '../../../bench/harness/machine.ts';
import { single, statisticsOf } from '../../../bench/harness/measure.ts';
import { replaceResults } from '../../../bench/harness/resultsPage.ts';

const PAGE = `# Results

## rebuild

Planning a rebuild.

Commit \`old\`: vlog-dr 0.5.0.

old table

## data

A backup.

No results are published for this benchmark.
`;

const MACHINE: Machine = {
  commit: 'new',
  versions: { Node: '20.0.0', restic: '0.18.0' },
  cores: 2,
  cpu: 'Xeon',
  memoryGb: 8,
  fdatasyncMs: 0.2,
  system: 'Linux',
  fileSystem: 'ext4',
  loadAverage: [0],
};
const CONDITIONS = 'Commit `new`: Node 20.0.0, restic 0.18.0.\nMachine: 2 × Xeon, 8 GB, fdatasync 0.20 ms.';

test('a detail is published only if it misses its goal', () => {
  const lines = [
    atMost('main', single(1), 5),
    ...[1, 9].map((ms) => asDetail(atMost(`detail ${ms}`, single(ms), 5))),
  ];
  expect(replaceResults(PAGE, 'data', { lines }, MACHINE).match(/(?<=^\| )(main|detail \d)/gm)).toEqual([
    'main',
    'detail 9',
  ]);
});

test('a run replaces the results of its own section, and leaves out empty columns', async () => {
  const lines = [atMost('plan', await statisticsOf([70, 40, 60]), 50)];
  const results = `${CONDITIONS}

| Case | vlog-dr | Goal |
|---|---|---|
| plan | 60 ms (40–70) | ≤ 50 ms: **missed** |

- A note.`;
  expect(replaceResults(PAGE, 'rebuild', { lines, notes: ['A note.'] }, MACHINE)).toBe(
    PAGE.replace(/Commit[\s\S]*old table/, results),
  );
});

test('the first results of a benchmark say which goals were met and which were missed', () => {
  const lines = [
    compare('size', single(12, 'MiB'), ['restic', single(10, 'MiB')], { most: 1.2 }),
    compare('rate', single(12, 'MiB/s'), ['restic', single(10, 'MiB/s')], { least: 1.5 }),
  ];
  const results = `${CONDITIONS}

| Case | vlog-dr | Compared with | Goal |
|---|---|---|---|
| size | 12 MiB | restic: 10 MiB, ×1.20 | ≤ 1.2 ×: met |
| rate | 12 MiB/s | restic: 10 MiB/s, ×1.20 | ≥ 1.5 ×: **missed** |`;
  expect(replaceResults(PAGE, 'data', { lines }, MACHINE)).toBe(PAGE.replace(/No results.*/, results));
});

test('a missing measurement is an error instead of a good result', async () => {
  for (const samples of [[], [1, Number.NaN]]) await expect(statisticsOf(samples)).rejects.toThrow('missing');
});
