import { readFile, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { Config } from '../../../src/config/config.ts';
import { RunsDirectory } from '../../../src/runs/directory.ts';
import { systemClock, systemRandom } from '../../../src/system/machine.ts';
import { CliSandbox } from '../../support/cli.ts';
import { runMain, validated } from '../../support/inProcess.ts';

let sandbox: CliSandbox;
beforeAll(async () => {
  sandbox = await CliSandbox.up('--servers', '5', '--durability', 'majority');
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '30', '--reconfigure-every', '10');
}, 120_000);
afterAll(() => sandbox.down());

function run(...args: string[]) {
  return runMain(['--config', sandbox.file('vlog-dr.yaml'), ...args]);
}

/** Runs a command, checks its exit code, and validates its JSON output against the published schema. */
async function json<T = Record<string, unknown>>(code: number, ...args: string[]): Promise<T> {
  const result = await run(...args, '--json');
  expect([result.code, result.stderr], result.stdout).toEqual([code, expect.anything()]);
  return validated<T>(code === 0 || code === 3 ? (args[0] ?? '') : 'error', result.stdout);
}

async function refused(code: number, ...args: string[]): Promise<string> {
  const { error } = await json<{ error: { code: string } }>(code, ...args);
  return error.code;
}

async function lastNodeset(): Promise<string[]> {
  const plan = await json<{ last: { nodeset: { serverId: string }[] } }>(0, 'reconfigure', '1');
  return plan.last.nodeset.map((member) => member.serverId);
}

describe('rebuild-metastore and apply', () => {
  it('report that no action is needed when every register is correct', async () => {
    const { code, stdout } = await run('rebuild-metastore', '--from-loglets');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^Log 1: PROVEN, its register is correct$/m);
    expect(stdout).toMatch(/^Every register is correct: no action is needed\.$/m);
    expect(await json(0, 'rebuild-metastore', '--apply', '--yes')).toMatchObject({ applied: false });
    // A refusal that concerns many logs suggests `all` in place of the log names, so the flags must accept
    // that value.
    const forced = await json(0, 'force-new-cluster', '--accept-loss', 'all', '--accept-unproven', 'all');
    expect(forced).toMatchObject({ given: ['--accept-loss 1', '--accept-unproven 1'] });
  });

  it('show the plan before confirmation, and require --yes without a terminal', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const file = sandbox.file('plan.json');
    const { code, stdout } = await run('rebuild-metastore', '--from-loglets', '--plan-out', file);
    expect(code).toBe(0);
    expect(stdout).toMatch(
      /^Log 1: PROVEN, 3 segments become version 1003 \(raised above all cached chains\)$/m,
    );
    expect(stdout).toMatch(/^ {2}Entries that are kept: from 0 on$/m);
    expect(stdout).toMatch(/^ {2}\d\. Write the chain of 3 segments as version 1003\.$/m);
    expect(stdout).toMatch(/^This plan assumes:$/m);
    const asked = await run('apply', file);
    expect(asked.code).toBe(2);
    expect(asked.stderr).toMatch(/Write the chain of 3 segments[\s\S]*E_NO_INPUT[\s\S]*Pass --yes\./);
    expect(await refused(4, 'rebuild-metastore', '--plan-out', file)).toBe('E_EXISTS');
  });

  it('refuse a plan that was modified, truncated or made for another cluster', async () => {
    const text = await readFile(sandbox.file('plan.json'), 'utf8');
    const changed = [
      text.slice(0, 500),
      text.replace(/"version": 1003/, '"version": 1004'),
      text.replace(/"useRepository": true/, '"useRepository": false'),
      text.replace('"kind": "rebuild-metastore"', '"kind": "seal"'),
      '[]',
    ];
    for (const [index, one] of changed.entries()) {
      await writeFile(sandbox.file(`changed-${index}.json`), one);
      expect(await refused(2, 'apply', sandbox.file(`changed-${index}.json`), '--yes')).toBe('E_BAD_PLAN');
    }
    const config = (await sandbox.text('vlog-dr.yaml')).replace(
      /id: [0-9a-f-]{36}/,
      'id: 0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d',
    );
    await writeFile(sandbox.file('other.yaml'), config);
    const other = await runMain([
      '--config',
      sandbox.file('other.yaml'),
      'apply',
      sandbox.file('plan.json'),
      '--yes',
      '--json',
    ]);
    expect(other.code).toBe(4);
    expect(other.stdout).toContain('E_WRONG_CLUSTER');
  });

  it('complete a saved plan after a kill, and refuse to apply it a second time', async () => {
    const kept = ['apply', sandbox.file('plan.json'), '--yes'];
    expect(await sandbox.run(kept, { killAtRecord: 6 })).toMatchObject({ signal: 'SIGKILL' });
    expect((await run('doctor')).stdout).toMatch(/1\s+run\s+was\s+not\s+finished.*`vlog-dr runs resume/s);
    const first = await run(...kept, '--json');
    expect(first.code, first.stderr).toBe(0);
    const done = validated<{ runId: string; steps: { step: string }[] }>('rebuild-metastore', first.stdout);
    expect(done).toMatchObject({ applied: true, results: [{ logId: '1', version: 1004, writable: true }] });
    const shown = await run('runs', 'show', done.runId, '--json');
    expect(
      validated<{ steps: { step: string }[] }>('runs-show', shown.stdout).steps.map((one) => one.step),
    ).toEqual(done.steps.map((one) => one.step));
    const afterwards = await run(...kept);
    expect(afterwards.code).toBe(4);
    // The output must not suggest resuming a run that would always be refused.
    expect(afterwards.stderr).not.toContain('runs resume');
    expect((await run('doctor')).stdout).not.toContain('runs resume');
    expect((await run('runs', 'list')).stdout).toMatch(/ done .*\n.* refused /);
    expect((await run('verify', '--acked', sandbox.file('acked.jsonl'))).code).toBe(0);
    // Resuming a finished run succeeds and repeats no step.
    const again = await run('runs', 'resume', done.runId, '--json');
    expect(again.code).toBe(0);
    expect(validated<{ steps: { skipped?: boolean }[] }>('rebuild-metastore', again.stdout).steps).toSatisfy(
      (steps: { skipped?: boolean }[]) => steps.every((one) => one.skipped === true),
    );
  });

  it('fence --watch waits while another command is applying changes, then fences', async () => {
    await sandbox.must(0, 'sandbox', 'kill', 's1');
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    await json(0, 'rebuild-metastore', '--apply', '--yes');
    const other = await new RunsDirectory({
      stateDir: sandbox.file('state'),
      of: 'commands',
      clock: systemClock,
      random: systemRandom(),
      config: { driver: 'native', cluster: { name: 'sandbox', id: 'any' } } as Config,
    }).open({ command: 'repair', cluster: { id: 'any', name: 'sandbox' } }, '{}');
    await sandbox.must(0, 'sandbox', 'start', 's1');
    const stop = new AbortController();
    const args = [
      '--config',
      sandbox.file('vlog-dr.yaml'),
      'fence',
      '--watch',
      '--every',
      '1',
      '--apply',
      '--yes',
    ];
    const watch = runMain(args, { signal: stop.signal });
    await Promise.race([watch, sleep(1_500)]);
    await other.finish('done');
    await Promise.race([
      watch,
      vi.waitFor(async () => expect((await run('fence')).stdout).toMatch(/s1 +CURRENT/), 20_000),
    ]);
    stop.abort();
    const { stderr } = await watch;
    expect(stderr).toMatch(/Not fenced yet: Run \S+ .* is applying changes to this cluster/);
    expect((await run('fence')).stdout).toMatch(/s1 +CURRENT/);
  });

  it('exit with 5 when every server is unreachable, but can plan from the data directories', async () => {
    const all = ['s1', 's2', 's3', 's4', 's5'];
    await sandbox.must(0, 'sandbox', 'kill', ...all);
    expect(await refused(5, 'rebuild-metastore', '--from-loglets')).toBe('E_UNREACHABLE');
    // A data directory is evidence, but it cannot be fenced or sealed, so the end of the chain stays
    // unproven.
    const dirs = all.map((id) => sandbox.file('data', id));
    const plan = await json<{ servers: { state: string }[] }>(
      3,
      'rebuild-metastore',
      '--from-data-dir',
      ...dirs,
    );
    expect(plan.servers.map((server) => server.state)).toEqual(all.map(() => 'offline copy'));
    await sandbox.must(0, 'sandbox', 'start', ...all);
  });
});

describe('seal and reconfigure', () => {
  it('refuse a log without a seal quorum until the loss is accepted for that log', async () => {
    const victims = (await lastNodeset()).slice(0, 2);
    await sandbox.must(0, 'sandbox', 'kill', ...victims);
    expect(await json(3, 'seal', '1')).toMatchObject({ sealable: false, needs: ['--accept-loss 1'] });
    expect(await refused(4, 'seal', '1', '--apply', '--yes')).toBe('E_UNSEALABLE');
    expect(await refused(4, 'reconfigure', '1', '--apply', '--yes')).toBe('E_UNSEALABLE');
    expect(await refused(4, 'seal', '1', '--apply', '--yes', '--accept-loss', '2')).toBe('E_UNSEALABLE');
    const sealed = await json(3, 'seal', '1', '--apply', '--yes', '--accept-loss', '1');
    expect(sealed).toMatchObject({ applied: true, result: { lossFrom: '30', tail: '30' } });
    const { code, stdout } = await run('reconfigure', '1', '--apply', '--yes');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^Log 1: version \d+, 4 segments\. Appends continue from 30 in loglet /);
    await sandbox.must(0, 'sandbox', 'start', ...victims);
  });

  it('report distinct errors for an unknown log, an unknown server and an invalid policy', async () => {
    expect(await refused(2, 'seal', 'nope')).toBe('E_UNKNOWN_LOG');
    expect(await refused(2, 'reconfigure', '1', '--servers', 's1,s9')).toBe('E_UNKNOWN_SERVER');
    expect(await refused(2, 'reconfigure', '1', '--durability', 'some')).toBe('E_USAGE');
    expect(await refused(2, 'admit', 's9')).toBe('E_UNKNOWN_SERVER');
  });
});

describe('fence, admit and retire', () => {
  it('retire a server and refuse to admit it again under the same name', async () => {
    expect(await json(0, 'reconfigure', '1', '--exclude', 's5', '--apply', '--yes')).toMatchObject({
      result: { asWished: true },
    });
    expect(await json(0, 'retire', 's5', '--apply', '--yes')).toMatchObject({
      result: { recordedIn: ['1'] },
    });
    await sandbox.must(0, 'sandbox', 'wipe', 's5');
    await sandbox.must(0, 'sandbox', 'start', 's5');
    expect(await refused(4, 'admit', 's5', '--apply', '--yes')).toBe('E_NOT_ADMISSIBLE');
  });

  it('report a new store as not admitted until it is admitted', async () => {
    await sandbox.must(0, 'sandbox', 'wipe', 's4');
    expect(await json(3, 'fence')).toMatchObject({ decision: 'nothing to do' });
    await sandbox.must(0, 'sandbox', 'start', 's4');
    const { code, stdout } = await run('fence');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^ {2}s4 {2}NOT ADMITTED$/m);
    expect(stdout).toMatch(/^s4 has a new store\. Admit it with `vlog-dr admit s4 --apply --config \S+`\.$/m);
    expect(await json(0, 'admit', 's4', '--apply', '--yes')).toMatchObject({ result: { server: 's4' } });
    expect((await run('fence')).stdout).toMatch(/^ {2}s4 {2}CURRENT/m);
  });
});
