import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { completeRecord } from '../../../src/compat/drills/records.ts';
import { renderPage } from '../../../src/compat/html.ts';
import { report, table } from '../../../src/guide/report.ts';
import { CliSandbox } from '../../support/cli.ts';
import { until } from '../../support/compat/build.ts';
import { CurrentOperator, openFixture, RELEASES } from '../../support/compat/fixtures.ts';
import { runMain, validated } from '../../support/inProcess.ts';

/**
 * The commands and flags of release dda11f9d that are now hidden still work. Each prints one line about its
 * replacement.
 */

const warnings = (stderr: string) =>
  stderr.split('\n').filter((line) => /^! .*(deprecated|Ignoring)/.test(line));

describe('on a native cluster', () => {
  let sandbox: CliSandbox;
  let operator: CurrentOperator;
  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
    operator = new CurrentOperator(sandbox.dir);
    await operator.run('sandbox load --entries 10');
  });
  afterAll(() => sandbox.down());

  test('a run with --two-person applies nothing without the code, even when it is resumed without the flag', async () => {
    await operator.run('sandbox lose-metastore');
    const started = await operator.run('playbook run metastore-lost-backup --two-person --yes', 2);
    expect(warnings(started.stderr)).toHaveLength(1);
    const file = /playbook approve (\S+\.json)/.exec(started.stderr)?.[1];
    const runId = /playbook resume (\w+)/.exec(started.stderr)?.[1];
    const { code } = validated(
      'playbook-approve',
      (await operator.run(`playbook approve ${file} --yes --json`)).stdout,
    );
    expect(started.stderr).not.toContain(code);

    const resume = async (approval: unknown, ...exits: number[]) => {
      const answers = {
        schemaVersion: 1,
        playbook: 'metastore-lost-backup',
        answers: { 'rebuild.approval': approval },
      };
      await writeFile(sandbox.file('answers.yaml'), JSON.stringify(answers));
      return await operator.run(`playbook resume ${runId} --answers DIR/answers.yaml --yes`, ...exits);
    };
    await operator.run(`playbook resume ${runId} --yes`, 2);
    expect((await resume('2222-2222', 4)).stderr).not.toContain(code);
    expect((await operator.json('runs list')).runs).toEqual([]);
    await resume(code, 0, 3);
    expect((await operator.json('runs list')).runs[0]).toMatchObject({
      command: 'rebuild-metastore',
      state: 'done',
    });

    for (const [format, start] of [
      ['md', '# '],
      ['html', '<!doctype html>'],
    ] as const) {
      const { stdout, stderr } = await operator.start(`playbook report ${runId} --format ${format}`).ended;
      expect(stdout.startsWith(start) && stdout.includes('Questions and answers'), stdout).toBe(true);
      expect(warnings(stderr)).toHaveLength(1);
    }
  });

  test('runs show --format prints the steps and the plan in each format', async () => {
    const { runId } = await operator.json('reconfigure 1 --apply --yes');
    const show = async (format: string) =>
      (await operator.run(`runs show ${runId} --format ${format}`)).stdout;
    expect(await show('text')).toBe((await operator.run(`runs show ${runId}`)).stdout);
    expect(await show('md')).toMatch(
      /^# reconfigure of sandbox[\s\S]*\| check the plan \| done[\s\S]*What will be done/,
    );
    expect(await show('html')).toMatch(/^<!doctype html>[\s\S]*<td>check the plan<\/td>/);
    expect((await operator.run(`runs show ${runId} --format pdf`, 2)).stderr).toContain(
      'takes text, md, html',
    );
  });

  test('--lost is ignored, and reconfigure does not treat --accept-loss as consent', async () => {
    for (const line of ['seal 1 --lost s1', 'reconfigure 1 --lost s1 --accept-loss 1']) {
      const { stdout, stderr } = await operator.run(`${line} --json`);
      expect(JSON.parse(stdout)).toMatchObject({ decision: 'apply', given: [] });
      expect(warnings(stderr)).toHaveLength(1);
    }
  });

  test('backup --follow --data backs up the chains without a warning', async () => {
    const follower = operator.start('backup --follow --data');
    await until(
      'the follower',
      async () => follower.output().includes('log 1:') || follower.child.exitCode !== null,
    );
    const { code, stderr } = await follower.stop();
    expect(code).toBe(0);
    expect(warnings(stderr)).toEqual([]);
  });

  test('serve logserver --ca starts the server', async () => {
    const { id } = (await operator.json('assess', 0, 3)).cluster;
    const server = operator.start(
      `serve logserver --data-dir DIR/s9 --server-id s9 --cluster-id ${id} --format --ca ca.pem`,
    );
    await until(
      'the server',
      async () => server.output().includes('listens on') || server.child.exitCode !== null,
    );
    const { code, stderr } = await server.stop();
    expect(code).toBe(0);
    expect(warnings(stderr)).toEqual([expect.stringContaining('--ca')]);
  });

  test('the watch route streams each new version of a register', async () => {
    const { metaStore } = await operator.json('sandbox status');
    // Keep a reference to the response: Node cancels the unread body of a response that is garbage-collected.
    const response = await fetch(`${metaStore.endpoints[0]}/v1/logs/1/watch`);
    await operator.run('reconfigure 1 --apply --yes');
    const { version } = (await operator.json('assess', 0, 3)).logs[0];
    let text = '';
    for await (const bytes of response.body ?? []) {
      text += Buffer.from(bytes).toString();
      if (text.includes(`"version":${version},`) && text.endsWith('\n')) break;
    }
    const versions = text
      .trim()
      .split('\n')
      .flatMap((line) => JSON.parse(line).chain?.version ?? []);
    expect(versions.slice(-2)).toEqual([version - 1, version]);
    expect(new Set(versions).size).toBe(versions.length);
  });

  test('a rebuild plan prints otherSides and does not save it', async () => {
    const { stdout } = await operator.run('rebuild-metastore --from-loglets --plan-out DIR/plan.json --json');
    expect(validated('rebuild-metastore', stdout)).toMatchObject({ logs: [{ otherSides: [] }] });
    expect(await sandbox.text('plan.json')).not.toContain('otherSides');
  });
});

describe('the records of drills', () => {
  const verify = async (dir: string) => {
    const { code, stdout } = await runMain(['drill', 'verify-records', dir, '--json']);
    return { code, ...validated<{ records: { problems: string[] }[] }>('drill-verify-records', stdout) };
  };

  test.each(RELEASES)('that %s wrote are verified and appear in the trend', async (release) => {
    const { dir } = await openFixture(release, 'drills');
    expect(await verify(dir)).toMatchObject({ code: 0, records: [{ ok: true }, { ok: true }] });
    const { code, stdout, stderr } = await runMain([
      'drill',
      'trend',
      dir,
      '--html',
      join(dir, 'trend.html'),
      '--json',
    ]);
    expect(code).toBe(0);
    expect(validated('drill-trend', stdout)).toMatchObject({ scenarios: [{ runs: 2, held: 2 }] });
    expect(warnings(stderr)).toHaveLength(1);
    expect(await readFile(join(dir, 'trend.html'), 'utf8')).toContain('<td>lost-metastore</td>');
  });

  test('stay linked when one has no manifest, and fail verification when one is changed or removed', async () => {
    const { dir } = await openFixture('dda11f9d', 'drills');
    const plain = await openFixture('3c403f12', 'drills');
    await cp(plain.dir, dir, { recursive: true });
    const [first = '', second = '', , last = ''] = (await readdir(dir)).sort();
    await completeRecord(join(dir, last));
    expect((await verify(dir)).code).toBe(0);

    await writeFile(join(dir, first, 'report.md'), 'All was well.');
    await rm(join(dir, second), { recursive: true });
    const { code, records } = await verify(dir);
    expect(code).toBe(4);
    expect(records.map(({ problems }) => problems)).toEqual([
      ['report.md was changed.'],
      [],
      [expect.stringContaining(`It does not follow ${first}`)],
    ]);
    expect((await runMain(['drill', 'trend', dir])).code).toBe(3);
  });
});

test('the help, the manual and the completions leave out hidden commands and flags', async () => {
  for (const line of [
    'drill --help',
    'drill run --help',
    'guide --help',
    'completion man',
    'completion bash',
  ])
    expect((await runMain(line.split(' '))).stdout, line).not.toMatch(/trend|\\?-\\?-repeat|two\\?-person/);
});

test('text in an HTML report cannot become markup', async () => {
  const hostile = '<script>a</script> [b](javascript:c) ![d](http://e) `<img src=f>` http://g';
  const page = await renderPage(`${report(hostile, table(['cell'], [[hostile]]))}\n${hostile}`);
  expect(page).not.toMatch(/<(script|a|img)\b/);
  expect(page).toContain('&lt;script&gt;');
});
