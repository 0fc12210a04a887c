import { expect, test } from 'vitest';
import { adviseResuming, withUnfinishedRun } from '../../../src/commands/assess/unfinishedRun.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import type { Assessment } from '../../../src/core/findings/assessment.ts';
import { DAY_MS } from '../../../src/core/quantities.ts';
import type { RunSummary } from '../../../src/runs/journal.ts';
import type { RunStore } from '../../../src/runs/store.ts';

const OWN = 'the advice for the cluster';
const RESUME = /^finish the \w+ run of seal .* `vlog-dr runs resume R`\. .*: the advice for the cluster$/;
const KILLED = { runId: 'R', command: 'seal', state: 'killed', startedAt: DAY_MS };

async function advise(run: Partial<RunSummary> | Error, verb?: string): Promise<string> {
  const list = async () => (run instanceof Error ? Promise.reject(run) : [{ ...KILLED, ...run }]);
  const next = verb === undefined ? null : { command: nextCommand(verb) };
  const assessment = {
    takenAt: DAY_MS + 1,
    verdict: next ? 'attention' : 'ok',
    next,
    cluster: { engine: 'native' },
    findings: [],
  } as Assessment;
  return adviseResuming(await withUnfinishedRun(assessment, { list } as unknown as RunStore), OWN);
}

test.each(['killed', 'interrupted'] as const)('proposes a %s run before any other command', async (state) => {
  expect(await advise({ state })).toMatch(RESUME);
  expect(await advise({ state }, 'reconfigure')).toMatch(RESUME);
});

test('proposes a failed run only after the commands that may remove the cause of its failure', async () => {
  expect(await advise({ state: 'failed' }, 'reconfigure')).toBe(OWN);
  expect(await advise({ state: 'failed' }, 'doctor')).toMatch(RESUME);
  expect(await advise({ state: 'failed' })).toMatch(RESUME);
});

test.each([
  ['METASTORE_LOST', false],
  ['METASTORE_UNREACHABLE', false],
  ['RESTORE_UNFINISHED', true],
])('resumes a restore only if the MetaStore still has its state: %s', (because, isResumed) => {
  const assessment = {
    verdict: 'critical',
    cluster: { engine: 'native' },
    findings: [{ code: because }],
    next: { command: nextCommand('restore'), because },
    unfinishedRun: { ...KILLED, command: 'restore' },
  };
  expect(adviseResuming(assessment, OWN)).toEqual(isResumed ? expect.stringContaining('runs resume R') : OWN);
});

test.each([
  ['repair', 'METASTORE_LOST', false],
  ['reconfigure', 'METASTORE_STALE', false],
  ['rebuild-metastore', 'METASTORE_STALE', false],
  ['rebuild-metastore', 'LOG_STUCK_SEALED', true],
  ['empty-nodes', 'METASTORE_STALE', true],
  ['force-new-cluster', 'METASTORE_UNREACHABLE', true],
])(
  'advises a rebuild like the guide, unless the run must be finished: %s with %s',
  (command, because, isResumed) => {
    const assessment = {
      verdict: 'attention',
      cluster: { engine: 'restate' },
      findings: [{ code: because }],
      next: { command: nextCommand('rebuild-metastore'), because },
      unfinishedRun: { ...KILLED, command },
    };
    expect(adviseResuming(assessment, OWN)).toEqual(
      isResumed ? expect.stringContaining('runs resume R') : OWN,
    );
  },
);

test.each([
  ['is still running', { state: 'running' }],
  ['is done', { state: 'done' }],
  ['is out of date', { state: 'failed', outOfDate: true }],
  ['is more than a day old', { startedAt: 0 }],
  ['cannot be read', new Error('EACCES')],
] as const)('does not propose a run that %s', async (_, run) => {
  expect(await advise(run)).toBe(OWN);
});

test.each([
  ['its own total loss', { cluster: { id: 'lost' }, newClusterId: 'this' }, true],
  ['one of its logs', { cluster: { id: 'this' } }, true],
  ['a rehearsal', { cluster: { id: 'this' }, newClusterId: 'copy' }, false],
  ['an unknown cluster', {}, false],
])(
  'a healthy cluster decides by the plan whether to report the killed restore of %s',
  async (_, plan, isReported) => {
    const runs = {
      list: async () => [{ runId: 'R', command: 'restore', state: 'killed', startedAt: 0 }],
      show: async () => ({ planJson: JSON.stringify(plan) }),
    };
    const { unfinishedRun } = await withUnfinishedRun(
      { takenAt: 0, verdict: 'ok', cluster: { id: 'this' } },
      runs,
    );
    expect(unfinishedRun !== undefined).toBe(isReported);
  },
);
