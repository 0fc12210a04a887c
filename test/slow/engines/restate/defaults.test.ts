import { writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { RestateSandbox } from '../../../support/restate.ts';

test('without any option, a backup brings back every payment after the loss of every disk', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--servers', '1');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const { localRunDir, nodes } = parse(await cli.text('vlog-dr.yaml'));
  await cli.must(
    0,
    ...['init', '--driver', 'restate', '--address', sandbox.address('n1'), '--out', cli.file('made.yaml')],
    ...['--repository', `file://${cli.dir}.repo`],
  );
  // This lets the restore start the sandbox's node, which an operator would do by hand.
  const made = parse(await cli.text('made.yaml'));
  await writeFile(cli.file('vlog-dr.yaml'), stringify({ ...made, localRunDir, nodes }));
  await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
  await sandbox.stopLoad();

  await cli.must(0, 'backup', '--no-data');
  expect((await cli.run(['assess'])).stdout).toMatch(/Total loss +WARN +would cost all work/);
  await cli.must(3, 'backups', 'verify');
  await cli.must(0, 'backup');
  expect((await cli.must(0, 'backups', 'verify')).stderr).toContain('reading the data');

  await cli.must(0, 'sandbox', 'wipe', 'n1');
  const { stdout, stderr } = await cli.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
  expect(stdout + stderr).toMatch(/REPLACES: cluster \d+\./);
  await sandbox.check();
});
