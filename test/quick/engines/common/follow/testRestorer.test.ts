import { expect, test } from 'vitest';
import { findUnrestorable } from '../../../../../src/core/findings/backups.ts';
import type { TestRestore } from '../../../../../src/core/testRestore.ts';
import { lastTestRestore } from '../../../../../src/engines/assess/backups.ts';
import { Alarms } from '../../../../../src/engines/common/follow/alarms.ts';
import { TestRestorer } from '../../../../../src/engines/common/follow/checks/testRestorer.ts';
import { openTestRestores } from '../../../../../src/repository/checks/documents.ts';
import { silentReporter } from '../../../../../src/system/ports.ts';
import { runSubprocess } from '../../../../../src/system/subprocess.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { keysWith } from '../../../../support/restateRecords.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const HOUR_MS = 3_600_000;
const EVERY_MS = 2 * HOUR_MS;
const PASSED = { ok: true, durationMs: 1, hasCheck: false, everyMs: EVERY_MS, problems: [] };

class Setup {
  readonly clock = new VirtualClock();
  readonly repository = new MemoryRepository();
  readonly results = openTestRestores(this.repository, 7n);
  readonly alarms: string[] = [];

  store(difference: Partial<TestRestore> = {}): Promise<void> {
    const result = { ...PASSED, startedAt: this.clock.now(), ...difference };
    return this.results.add(result, result.startedAt);
  }

  /**
   * Runs a follower through these tests, and returns the hours at which they began. It is stopped in the next
   * one.
   */
  async run(...tests: readonly ('passes' | 'crashes' | 'hangs')[]): Promise<number[]> {
    const { clock } = this;
    const [stop, began] = [new AbortController(), clock.now()];
    const hours: number[] = [];
    const runTest = async (signal: AbortSignal) => {
      const behaviour = tests[hours.length];
      hours.push((clock.now() - began) / HOUR_MS);
      if (behaviour === undefined) stop.abort();
      if (behaviour === 'passes') await this.store();
      if (behaviour === 'hangs') await new Promise((resolve) => signal.addEventListener('abort', resolve));
      return { ok: false, status: 'SIGKILL', lastLine: '' };
    };
    const alarms = new Alarms((event) =>
      this.alarms.push('message' in event ? `${event.event}: ${event.message}` : ''),
    );
    const deps = { results: () => this.results, isReady: async () => true, test: runTest, emit: () => {} };
    const schedule = { everyMs: EVERY_MS, hasCheck: false };
    await new TestRestorer({ ...deps, clock, reporter: silentReporter, alarms }, schedule).run(stop.signal);
    return hours;
  }

  async findings(later = 0): Promise<string[]> {
    const tested = await lastTestRestore(this.repository, 7n, this.clock.now() + later);
    return findUnrestorable(tested).map(({ code }) => code);
  }
}

test('a restarted follower continues the schedule, and an interrupted test is not recorded as failed', async () => {
  const setup = new Setup();
  await setup.store({ startedAt: setup.clock.now() - HOUR_MS });
  expect(await setup.run('passes')).toEqual([1, 3]);
  expect(setup.alarms).toEqual([]);
  expect(await setup.findings()).toEqual([]);
  expect(await setup.findings(4 * HOUR_MS)).toEqual(['TEST_RESTORE_OVERDUE']);
});

test('a result from a clock that was ahead neither delays the next test nor hides its failure', async () => {
  const setup = new Setup();
  await setup.store({ startedAt: setup.clock.now() + 1_000 * HOUR_MS });
  expect(await setup.run('crashes')).toEqual([0, 1]);
  expect(await setup.findings()).toEqual(['TEST_RESTORE_FAILED']);
});

test.each([
  ['crashes', 'ended with SIGKILL', [0, 1, 3]],
  ['hangs', 'did not finish', [0, 2, 4]],
] as const)('a test that %s raises an alarm until a later one passes', async (behaviour, reason, hours) => {
  const setup = new Setup();
  expect(await setup.run(behaviour, 'passes')).toEqual(hours);
  expect(setup.alarms).toEqual([
    expect.stringMatching(`^alarm.*${reason}`),
    expect.stringMatching('^cleared'),
  ]);
});

test('only the newest twenty results are kept', async () => {
  const setup = new Setup();
  for (let count = 0; count < 25; count += 1) await setup.store({ durationMs: count });
  expect(await keysWith(setup.repository, '')).toHaveLength(20);
  expect(await setup.results.newest()).toMatchObject({ durationMs: 24 });
});

test('a subprocess that is killed leaves no temporary file behind', async () => {
  const run = (command: string) =>
    runSubprocess({
      program: '/bin/sh',
      args: ['-c', command],
      cwd: '/',
      env: process.env,
      signal: new AbortController().signal,
    });
  const killed = await run('touch "$TMPDIR/data"; echo "$TMPDIR"; kill -9 $$');
  expect(killed).toMatchObject({
    ok: false,
    status: 'SIGKILL',
    lastLine: expect.stringContaining('vlog-dr-'),
  });
  expect(await run(`test ! -e '${killed.lastLine}'`)).toMatchObject({ ok: true });
  expect(await run('echo the cause; echo next: a hint; exit 5')).toMatchObject({ lastLine: 'the cause' });
});
