import { expect, onTestFinished, test } from 'vitest';
import { RestateSandbox } from '../../../support/restate.ts';

test('with an outdated backup and no running node, a rebuild asks whether it knows every node', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  await cli.must(0, 'backup', '--no-data');
  await sandbox.reconfigureAll();
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.stopLoad();
  await cli.must(0, 'sandbox', 'lose-metastore');

  const { logs } = JSON.parse((await cli.run(['assess', '--json'])).stdout);
  for (const { ifMetaStoreLost } of logs)
    expect(ifMetaStoreLost.problems.join()).toContain('log-server besides');
  const rebuild = ['rebuild-metastore', '--apply', '--yes', '--accept-unproven', 'all'];
  expect((await cli.json(4, ...rebuild)).error.message).toContain('log-server besides n1, n2 and n3');
  const { effects, tasks } = await cli.json(3, ...rebuild, 'cluster');
  expect(effects.logs.join(' ')).toContain('Any work on another one is LOST.');
  expect((await cli.json(0, 'runs', 'report')).open).toEqual(tasks);
  expect(tasks.join(' ')).toContain('keep its directory');
  await sandbox.check();
});
