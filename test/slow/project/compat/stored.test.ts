import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { drillResultSchema } from '../../../../src/lab/drill/result.ts';
import { expectAllEntries, expectRuns } from '../../../support/compat/expectations.ts';
import { listWriters, openFixture, RELEASES, startFixture } from '../../../support/compat/fixtures.ts';
import { TRIMMED } from '../../../support/compat/history.ts';

/** Everything that a release stored must open in the current code. Each release wrote its own fixtures. */

const REBUILD = 'rebuild-metastore --from-loglets --apply --yes';

describe.each(RELEASES)('data stored by %s', (release) => {
  test('a store with a damaged entry keeps its other entries, and a repair heals it', async () => {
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

    await expectRuns(operator, release);
    const [playbookRun] = await readdir(join(operator.dir, 'state/playbooks/runs'));
    expect((await operator.run(`playbook report ${playbookRun}`)).stdout).toContain('KILLED');
    await operator.run('repair --apply --yes');
    expect((await operator.json('verify', 0, 3)).problems).not.toContainEqual(
      expect.objectContaining({ kind: 'damaged' }),
    );
    await expectAllEntries(operator);
  });

  test('a lost MetaStore is rebuilt from the stores, and the repository verifies', async () => {
    const operator = await startFixture(release, 'metastore-lost');
    expect((await operator.json(REBUILD)).results).toMatchObject([{ verdict: 'proven', writable: true }]);
    await expectAllEntries(operator);
    // The first release had neither restore points nor moments, so it needs the changelog's step.
    const isWithoutMoment = release === 'dda11f9d';
    const { logs, problems } = await operator.json('backups verify', isWithoutMoment ? 3 : 0);
    expect(problems).toEqual(isWithoutMoment ? [expect.stringContaining('no usable moment')] : undefined);
    expect(logs[0].problems).toEqual([]);
    expect(logs[0].data.objects).toBeGreaterThan(0);
    if (isWithoutMoment) await operator.run('backup');
    await operator.run(isWithoutMoment ? 'backups test-restore' : 'backups test-restore --point saved');
  });

  test('a new rebuild recovers the stores that a killed rebuild has fenced', async () => {
    const operator = await startFixture(release, 'rebuild-killed');
    expect((await operator.json(REBUILD)).results).toMatchObject([{ verdict: 'proven', writable: true }]);
    await expectAllEntries(operator);
  });

  test('the runs and backups of a Restate cluster can be read', async () => {
    const operator = await openFixture(release, 'restate');
    await expectRuns(operator, release);
    const { snapshots } = await operator.json('backups list');
    expect(snapshots.length).toBeGreaterThan(0);
    for (const snapshot of snapshots)
      expect(snapshot).toMatchObject({ state: 'sound', registers: { nodes_config: expect.any(Number) } });
  });

  test('the results of drills match the current schema', async () => {
    const { dir } = await openFixture(release, 'drills');
    const records = (await readdir(dir)).sort();
    const texts = await Promise.all(records.map((name) => readFile(join(dir, name, 'result.json'), 'utf8')));
    expect(texts.map((text) => drillResultSchema.parse(JSON.parse(text)))).toMatchObject([
      { seed: 1, ok: true },
      { seed: 2, ok: true },
    ]);
  });
});

test('a run of an old release is not resumed, and changes nothing', async () => {
  const operator = await startFixture('dda11f9d', 'rebuild-killed');
  const { runs } = await operator.json('runs list');
  const { runId } = runs.findLast(({ state }) => state === 'killed');
  expect((await operator.run(`runs resume ${runId}`, 4)).stderr).toMatch(/E_UNKNOWN_VERSION.*Plan again/s);
  expect((await operator.json('runs list')).runs).toEqual(runs);
});

test.each([
  ['--two-person', (saved) => ({ ...saved, options: { twoPerson: true } })],
  [
    'a finding code of 0.1.0',
    (saved) => ({ ...saved, playbook: { ...saved.playbook, appliesWhen: { finding: ['BACKUP_NONE'] } } }),
  ],
])('a playbook run with %s is reported, but not resumed', async (_, change) => {
  const operator = await openFixture('bf3ed296', 'damaged');
  const runs = join(operator.dir, 'state/playbooks/runs');
  const [runId] = await readdir(runs);
  const file = join(runs, runId, 'plan.json');
  await writeFile(file, JSON.stringify(change(JSON.parse(await readFile(file, 'utf8')))));
  expect((await operator.run(`playbook report ${runId}`)).stdout).toContain('KILLED');
  expect((await operator.run(`playbook resume ${runId}`, 4)).stderr).toContain(
    'was begun by another version',
  );
});

test.each(listWriters('crashed'))(
  'servers of %s that crashed with entries in their append journals lose none of them',
  async (release) => {
    const operator = await startFixture(release, 'crashed');
    const checked = (await readFile(join(operator.dir, 'acked.jsonl'), 'utf8')).split('\n').length - 1;
    const { findings } = await operator.json('assess', 0, 3);
    expect(findings.map(({ code }) => code)).not.toContainEqual(expect.stringMatching(/DAMAGED|CORRUPT/));
    await operator.run('reconfigure 1 --apply --yes');
    expect(await operator.json('verify --acked DIR/acked.jsonl')).toMatchObject({
      ok: true,
      checked,
      trimmed: 0,
    });
  },
);
