import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { decodePlanFile } from '../../../../src/commands/shared/savedPlans.ts';
import { expectAllEntries } from '../../../support/compat/expectations.ts';
import { openFixture, readRecord, startFixture } from '../../../support/compat/fixtures.ts';
import { LAST_RELEASE } from '../../../support/compat/upgrade.ts';
import { runMain } from '../../../support/inProcess.ts';

/** The work that an operator has begun with the last release must continue with the current code. */

describe('the plans and runs of the last release', () => {
  test.each(['damaged', 'restate'])('every saved plan of the fixture %s keeps its id', async (fixture) => {
    const { dir } = await openFixture(LAST_RELEASE, fixture);
    const names = await readdir(join(dir, 'plans'));
    expect(names.length).toBeGreaterThan(2);
    for (const name of names) {
      const text = await readFile(join(dir, 'plans', name), 'utf8');
      expect(decodePlanFile(name, text).plan.planId).toBe(JSON.parse(text).planId);
    }
  });

  test('a saved rebuild plan is applied', async () => {
    const operator = await startFixture(LAST_RELEASE, 'metastore-lost');
    const { runId, results } = await operator.json('apply DIR/plans/rebuild-metastore.json --yes');
    expect(results).toMatchObject([{ verdict: 'proven', writable: true }]);
    expect((await operator.run(`runs show ${runId}`)).stdout).toContain('What will be done');
    await expectAllEntries(operator);
  });

  test('a saved plan that was edited is refused', async () => {
    const operator = await openFixture(LAST_RELEASE, 'metastore-lost');
    const file = join(operator.dir, 'plans/rebuild-metastore.json');
    await writeFile(file, (await readFile(file, 'utf8')).replace('"trimPoint": "20"', '"trimPoint": "21"'));
    const { error } = await operator.json(`apply ${file} --yes`, 2);
    expect(error).toMatchObject({ code: 'E_BAD_PLAN', message: expect.stringContaining('digest') });
  });

  test('a rebuild that was killed after the fence can be resumed', async () => {
    const operator = await startFixture(LAST_RELEASE, 'rebuild-killed');
    const [run] = (await operator.json('runs list')).runs;
    const { steps, results } = await operator.json(`runs resume ${run.runId}`);
    expect(steps).toContainEqual(
      expect.objectContaining({ step: 'observe behind the fence', skipped: true }),
    );
    expect(results).toMatchObject([{ verdict: 'proven', writable: true }]);
    await expectAllEntries(operator);
  });

  test('a playbook run that was killed during a repair can be resumed', async () => {
    const operator = await startFixture(LAST_RELEASE, 'damaged');
    const [{ runId }] = (await operator.json('guide', 3)).open;
    const resumed = await operator.json(`playbook resume ${runId} --answers DIR/answers.yaml --yes`, 0, 3);
    expect(resumed.outcome).toBe('done');
    expect((await operator.json('verify', 0, 3)).problems).not.toContainEqual(
      expect.objectContaining({ kind: 'damaged' }),
    );
    await expectAllEntries(operator);
  });

  test('the playbooks pass lint as user-supplied playbooks', async () => {
    const { dir } = await openFixture(LAST_RELEASE, 'playbooks');
    const { files } = JSON.parse((await runMain(['playbook', 'lint', dir, '--json'])).stdout);
    expect(files).toHaveLength(readRecord(LAST_RELEASE).surface.playbooks.length);
    expect(files.flatMap(({ problems }: { problems: unknown[] }) => problems)).toEqual([]);
  });
});
