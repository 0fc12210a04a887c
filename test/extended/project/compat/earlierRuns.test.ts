import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { serverProgram } from '../../../../src/engines/restate/nodes/local.ts';
import type { CliSandbox } from '../../../support/cli.ts';
import { Build, CHECKOUT, Operator } from '../../../support/compat/build.ts';
import { temporaryDir } from '../../../support/compat/fixtures.ts';
import { startRestate } from '../../../support/compat/history.ts';
import { LAST_RELEASE } from '../../../support/compat/upgrade.ts';
import { describeWith } from '../../../support/programs.ts';
import { replaceAllNodes, upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { AFTER_ONE_STEP, Shop } from '../../../support/restate/shop.ts';
import { upTwoSites } from '../../../support/restate/twoSites.ts';

const APPLY = ['--apply', '--yes'];

describeWith('s3', 'a run that was killed under the last release', () => {
  let bin: string;
  beforeAll(async () => {
    bin = join((await Build.ofCommit(LAST_RELEASE)).root, 'bin/vlog-dr.js');
  });

  /** Runs a command of the last release until it has completed a step, and lets this build resume it. */
  async function killAndResume(cli: CliSandbox, command: string[], step: string) {
    const env = {
      TEST_AT_RECORD_LIKE: `"done","step":"${step}"`,
      // That release would otherwise start the older Restate that it has installed.
      VLOG_DR_RESTATE_SERVER: await serverProgram(),
    };
    const killed = await cli.run([...command, ...APPLY], { bin, killAtRecord: 1, env });
    expect(killed.signal, killed.stderr).toBe('SIGKILL');
    const { runs } = await cli.json(0, 'runs', 'list');
    return await cli.json(0, 'runs', 'resume', runs.find(({ state }) => state !== 'done').runId);
  }

  test.each(['copy snapshots', 'provision', 'store records', 'write partitions'])(
    'restores a cluster, after the step "%s"',
    async (step) => {
      onTestFinished(() => void vi.unstubAllEnvs());
      const sandbox = await upWithSnapshots({ inBucket: false });
      onTestFinished(() => sandbox.down());
      await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
      const point = await sandbox.cli.json(0, 'restore-point', 'create', '--name', 'p');
      await sandbox.stopLoad();
      await replaceAllNodes(sandbox, ['x1']);
      const until = Date.now();
      const restored = await killAndResume(sandbox.cli, ['restore', '--to', 'p'], step);
      expect(restored).toMatchObject({ verdict: 'proven', configUpdated: true });
      await sandbox.check({ restorePoint: { at: point.at, until } });
    },
  );

  test('promotes a standby', async () => {
    const { sandbox, east, west, gate } = await upTwoSites();
    const archiver = east.archive();
    await west.follow().until('following');
    await sandbox.until(sandbox.startLoad(), 30);
    await sandbox.stopLoad();
    await west.caughtUp();
    await Promise.all([archiver.stop('SIGKILL'), east.nodes('kill')]);
    const until = Date.now();
    gate.isReadOnly = false;
    const { loss } = await killAndResume(west.cli, ['standby', 'promote'], 'seal');
    sandbox.state = west.state;
    await sandbox.check({ restorePoint: { ...loss, until } });
  });

  test('repairs an object', async () => {
    const shop = await Shop.create();
    onTestFinished(() => shop.stop());
    await shop.start();
    await shop.follow();
    await shop.call('add', 'alice', 'a book');
    const past = await shop.read();
    const moment = await shop.markMoment();
    await shop.deploy('bad');
    await shop.call('tidy', 'alice');
    await shop.awaitArchived();
    expect(await shop.read()).not.toEqual(past);
    const repair = ['restore', '--to', moment, '--service', 'cart', '--key', 'alice', ...APPLY];
    const killed = await shop.spawn(repair, { ...AFTER_ONE_STEP, bin }).ended;
    expect(killed.signal, killed.stderr).toBe('SIGKILL');
    const [{ runId }] = JSON.parse((await shop.must(0, 'runs', 'list', '--json')).stdout).runs;
    await shop.must(0, 'runs', 'resume', runId);
    expect(await shop.read()).toEqual(past);
  });
});

describeWith('etcd', 'a Restate rebuild that was killed under the last release', () => {
  test.each([
    ['rebuild-metastore', 'sandbox lose-metastore'],
    ['force-new-cluster --old-metastore-destroyed', 'sandbox lose-metastore --keep 1'],
  ])('resumes `%s` from the registers that the last release had saved', async (command, accident) => {
    const dir = await temporaryDir();
    const old = new Operator(await Build.ofCommit(LAST_RELEASE), dir);
    const current = new Operator(new Build(CHECKOUT), dir);
    await startRestate(old);
    await old.run(accident);
    const line = `${command} --accept-unproven cluster --apply --yes`;
    expect(await old.killAtRecord(line, 1, '"result"')).toBe(true);
    const { runId } = (await current.json('runs list')).runs.at(-1);
    const { results } = await current.json(`runs resume ${runId}`, 0, 3);
    expect(results).toMatchObject([{ writable: true }, { writable: true }]);
    await current.run('sandbox load --entries 5');
    await current.run('sandbox load --check');
  });
});
