import { writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';
import { expectShort, runGuide } from '../../support/guidedRecovery.ts';
import { describeWith } from '../../support/programs.ts';
import { takeTurns } from '../../support/rotation.ts';

async function start(...flags: string[]): Promise<CliSandbox> {
  const sandbox = await CliSandbox.up('--repo', 'file:///REPO', ...flags);
  onTestFinished(() => sandbox.down());
  await sandbox.must(0, 'sandbox', 'load', '--entries', '20');
  await sandbox.must(0, 'backup');
  return sandbox;
}

async function listLastNodeset(sandbox: CliSandbox): Promise<string[]> {
  return (await sandbox.json(0, 'assess')).logs[0].segments.at(-1).nodeset;
}

const hasTurn = takeTurns('screens of native recoveries', 9);

describeWith(['tmux', 'etcd', 'etcdctl'], 'the screens of a guided recovery', () => {
  test.each(hasTurn() ? [3, 100] : [3])('of a lost MetaStore with %i logs', async (logs) => {
    const sandbox = await start('--logs', String(logs));
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const guided = await runGuide(sandbox);
    expectShort(guided);
    expect(guided.deciding.at(-1)).toMatch(/Plan: rebuild .* Your logs Nothing is lost\. This is proven\./);
    expect([guided.exit, guided.last]).toEqual([0, expect.stringContaining('sandbox is back since')]);
    const { recoveryMs, effects, runs } = await sandbox.json(0, 'runs', 'report');
    expect([recoveryMs > 0, effects.logs]).toEqual([true, ['Nothing is lost. This is proven.']]);
    expect(runs).toMatchObject([{ state: 'done' }, { command: 'rebuild-metastore', confirmation: 'typed' }]);
  });

  test.runIf(hasTurn())('of a lost majority', async () => {
    const sandbox = await start('--metastore', 'etcd', '--logs', '3');
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    const guided = await runGuide(sandbox);
    expectShort(guided);
    expect(guided.deciding.at(-1)).toMatch(/Plan: build a new etcd .* Your logs Nothing is lost/);
    expect(guided.exit).toBe(0);
  });

  test.runIf(hasTurn())('of a lost majority on hosts without access show one short plan', async () => {
    const sandbox = await start('--metastore', 'etcd', '--logs', '3');
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1', '--stay-down');
    await sandbox.must(0, 'sandbox', 'kill', 'm1');
    const config = await sandbox.text('vlog-dr.yaml');
    await writeFile(
      sandbox.file('vlog-dr.yaml'),
      config.replace(/^ +(localRunDir|dataDir: metastore).*\n/gm, ''),
    );
    const copy = [...sandbox.file('metastore', 'm1')];
    const guided = await runGuide(sandbox, [[/copy of a surviving/, ...copy]], /sh replace-m1-\w+\.sh/);
    expectShort({ ...guided, transcript: guided.transcript.replace(/^ {4}(#|sh ).*\n?/gm, '') });
    expect(guided.transcript.match(/^Plan/gm)).toHaveLength(1);
    expect(guided.deciding[0]).toMatch(/Plan: build a new etcd .* Your logs Nothing is lost/);
  });

  test.runIf(hasTurn()).each([3, 100])('of a lost LogServer with %i logs', async (logs) => {
    const sandbox = await start('--logs', String(logs));
    await sandbox.must(0, 'sandbox', 'kill', (await listLastNodeset(sandbox))[0]);
    const guided = await runGuide(sandbox);
    expectShort(guided);
    expect(guided.deciding[0]).toContain('Plan: reconfigure');
  });

  test.runIf(hasTurn())(
    'of many sealed logs name the loss that stays after the backed-up entries are restored',
    async () => {
      const sandbox = await start('--logs', '100', '--servers', '3', '--durability', 'majority');
      await sandbox.must(0, 'sandbox', 'kill', 's3');
      await sandbox.must(0, 'sandbox', 'load', '--log', '57', '--entries', '10');
      await sandbox.run(['backup']);
      await sandbox.must(0, 'sandbox', 'load', '--log', '57', '--entries', '5');
      await sandbox.must(0, 'sandbox', 'wipe', 's1', 's2');
      await sandbox.must(0, 'sandbox', 'start', 's1', 's2', 's3');
      const sealed = await runGuide(sandbox, [[/return with its old disks/, 'Down']]);
      expect(sealed.questions, sealed.transcript).toBeLessThan(10);
      expect(sealed.last).toMatch(/Your logs Logs 2–100 may lose positions from 0 on.* of log 57/);
      const restored = await runGuide(sandbox);
      expect(restored.last).toMatch(/Your logs .* log 57 .* stay lost\./);
      const { recoveryMs, effects } = await sandbox.json(0, 'runs', 'report');
      expect([recoveryMs > 0, effects.logs.at(-1)]).toEqual([true, expect.stringContaining('stay lost')]);
    },
  );

  test.runIf(hasTurn())(
    'of a playbook that fails after a loss do not say that nothing was changed',
    async () => {
      const sandbox = await start('--logs', '12', '--servers', '5', '--durability', 'count:2');
      await sandbox.must(0, 'sandbox', 'kill', 's1', 's2', 's3');
      const { last, exit } = await runGuide(sandbox, [[/return with its old disks/, 'Down']]);
      expect([exit, last]).toEqual([
        5,
        expect.stringMatching(/Your logs Logs? \d.* may lose .* remain in effect.*admit/),
      ]);
      expect(last).not.toContain('Nothing was changed');
    },
  );

  test.runIf(hasTurn())('of a forced seal that needs new disks', async () => {
    const sandbox = await start('--logs', '2', '--servers', '3', '--durability', 'majority');
    await sandbox.must(0, 'sandbox', 'wipe', 's1', 's2');
    await sandbox.must(0, 'sandbox', 'start', 's1', 's2');
    const guided = await runGuide(sandbox, [[/return with its old disks/, 'Down']]);
    expectShort(guided);
    expect(guided.deciding.at(-1)).toMatch(
      /Plan: seal .* may lose .* also confirms "Continue in a new loglet"/,
    );
    await sandbox.must(0, 'sandbox', 'load', '--entries', '1');
  });

  test.runIf(hasTurn())('of a forced seal with 100 logs', async () => {
    const sandbox = await start('--logs', '100', '--durability', 'count:2');
    await sandbox.must(0, 'sandbox', 'kill', ...(await listLastNodeset(sandbox)).slice(0, 2));
    const guided = await runGuide(sandbox, [[/return with its old disks/, 'Down']]);
    expectShort(guided);
    expect(guided.deciding[0]).toContain('Plan: seal');
    for (const screen of [...guided.deciding.slice(0, 2), guided.last])
      expect(screen).toMatch(/Your logs Log 1 may lose positions from 20 on; \d+ logs .* from 0 on\./);
  });

  test.runIf(hasTurn())(
    'of a forced seal name the positions that may be lost, and so does the report',
    async () => {
      const sandbox = await start('--durability', 'count:2');
      await sandbox.must(0, 'sandbox', 'kill', ...(await listLastNodeset(sandbox)).slice(0, 2));
      const guided = await runGuide(sandbox, [[/return with its old disks/, 'Down']]);
      expectShort(guided);
      const loss = /Your logs:? Log 1 may lose positions from 20 on/;
      for (const screen of [...guided.deciding.slice(0, 2), guided.last]) expect(screen).toMatch(loss);
      const { stdout } = await sandbox.must(0, 'runs', 'report');
      if (process.env.SHOW_SCREENS) console.log(stdout);
      expect(stdout).toMatch(loss);
      expect(stdout).toContain('`--accept-loss 1`');
    },
  );
});
