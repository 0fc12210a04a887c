import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { decodePlanFile } from '../../../src/verbs/savedPlans.ts';
import type { Operator } from '../../support/compat/build.ts';
import { openFixture, RELEASES, readRecord, startFixture } from '../../support/compat/fixtures.ts';
import { ENTRIES, TRIMMED } from '../../support/compat/history.ts';
import { runMain } from '../../support/inProcess.ts';

/** Everything that a release stored must open in the current code. Each release wrote its own fixtures. */

async function expectAllEntries(operator: Operator) {
  const verdict = await operator.json('verify --acked DIR/acked.jsonl');
  expect(verdict).toMatchObject({ ok: true, checked: ENTRIES, trimmed: TRIMMED });
}

/** Every saved plan decodes with its original id, and every run is listed and shown with its plan. */
async function expectPlansAndRuns(operator: Operator) {
  const names = await readdir(join(operator.dir, 'plans'));
  expect(names.length).toBeGreaterThan(2);
  for (const name of names) {
    const text = await readFile(join(operator.dir, 'plans', name), 'utf8');
    expect(decodePlanFile(name, text).plan.planId).toBe(JSON.parse(text).planId);
  }
  const { runs } = await operator.json('runs list');
  expect(runs.map(({ state }: { state: string }) => state)).toEqual(
    expect.arrayContaining(['done', 'killed']),
  );
  for (const { runId } of runs)
    expect((await operator.run(`runs show ${runId}`)).stdout).toContain('What will be done');
}

describe.each(RELEASES)('data stored by %s', (release) => {
  test('a store with a damaged entry keeps its other entries, and the open playbook run heals it', async () => {
    const operator = await startFixture(release, 'damaged');
    const { findings, logs } = await operator.json('assess', 3);
    const codes = findings.map(({ code }: { code: string }) => code);
    expect(codes).toContain('ENTRIES_CORRUPT');
    expect(codes).not.toContain('RECORDS_DAMAGED');
    const [damaged, ...others] = logs[0].segments[0].nodeset;
    expect(logs[0].segments[0].responders).toContain(damaged);

    // With the other replicas down, only the damaged store can supply these entries.
    await operator.run(`sandbox kill ${others.join(' ')}`);
    const { entries } = await operator.json(`log read 1 --from ${TRIMMED + 1} --to 50`);
    expect(entries).toHaveLength(50 - TRIMMED - 1);
    await operator.run(`sandbox start ${others.join(' ')}`);

    await expectPlansAndRuns(operator);
    const [{ runId }] = (await operator.json('guide', 3)).open;
    expect((await operator.run(`playbook report ${runId}`)).stdout).toContain('KILLED');
    const resumed = await operator.json(`playbook resume ${runId} --answers DIR/answers.yaml --yes`, 0, 3);
    expect(resumed.outcome).toBe('done');
    expect((await operator.json('verify', 0, 3)).problems).not.toContainEqual(
      expect.objectContaining({ kind: 'damaged' }),
    );
    await expectAllEntries(operator);
  });

  test('a saved rebuild plan is applied, and the repository verifies', async () => {
    const operator = await startFixture(release, 'metastore-lost');
    const { runId, results } = await operator.json('apply DIR/plans/rebuild-metastore.json --yes');
    expect(results).toMatchObject([{ verdict: 'proven', writable: true }]);
    expect((await operator.run(`runs show ${runId}`)).stdout).toContain('What will be done');
    await expectAllEntries(operator);
    const { logs } = await operator.json('backups verify --data');
    expect(logs[0].problems).toEqual([]);
    expect(logs[0].data.objects).toBeGreaterThan(0);
    if (Object.keys(readRecord(release).surface.commands).includes('restore-point create'))
      await operator.run('backups test-restore --point saved');
  });

  test('a rebuild that was killed after the fence can be resumed', async () => {
    const operator = await startFixture(release, 'rebuild-killed');
    const [run] = (await operator.json('runs list')).runs;
    const { steps, results } = await operator.json(`runs resume ${run.runId}`);
    expect(steps).toContainEqual(
      expect.objectContaining({ step: 'observe behind the fence', skipped: true }),
    );
    expect(results).toMatchObject([{ verdict: 'proven', writable: true }]);
    await expectAllEntries(operator);
  });

  test('the plans, runs and backups of a Restate cluster can be read', async () => {
    const operator = await openFixture(release, 'restate');
    await expectPlansAndRuns(operator);
    const { snapshots } = await operator.json('backups list');
    expect(snapshots.length).toBeGreaterThan(0);
    for (const snapshot of snapshots)
      expect(snapshot).toMatchObject({ state: 'sound', registers: { nodes_config: expect.any(Number) } });
  });

  test('the playbooks of that release pass lint as user-supplied playbooks', async () => {
    const { dir } = await openFixture(release, 'playbooks');
    const { files } = JSON.parse((await runMain(['playbook', 'lint', dir, '--json'])).stdout);
    expect(files).toHaveLength(readRecord(release).surface.playbooks.length);
    expect(files.flatMap(({ problems }: { problems: unknown[] }) => problems)).toEqual([]);
  });

  test('a saved plan that was edited is refused', async () => {
    const operator = await openFixture(release, 'metastore-lost');
    const file = join(operator.dir, 'plans/rebuild-metastore.json');
    await writeFile(file, (await readFile(file, 'utf8')).replace('"trimPoint": "20"', '"trimPoint": "21"'));
    const { error } = await operator.json(`apply ${file} --yes`, 2);
    expect(error).toMatchObject({ code: 'E_BAD_PLAN', message: expect.stringContaining('digest') });
  });
});

test('refuses a saved plan that is no longer safe, shows it, and prints the command that makes a new plan', async () => {
  const operator = await openFixture('dda11f9d', 'restate');
  const { stderr } = await operator.run('apply DIR/plans/forced.json --yes', 4);
  expect(stderr).toMatch(/gives up n\d, n\d and ends log 0 at \d+/);
  expect(stderr).toMatch(/E_PLAN_OUT_OF_DATE[\s\S]*`vlog-dr rebuild-metastore --without-silent/);
});
