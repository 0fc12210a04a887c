import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../../src/connect.ts';
import { BIN } from '../../../../src/system/machine.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { KeyRing } from '../../../support/keyRing.ts';
import { Watched } from '../../../support/soak/watched.ts';

test('a running follower and a running application keep writing trusted backups while the keys are rotated', async () => {
  const sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO', '--repo-mode', 'required');
  onTestFinished(() => sandbox.down());
  const keys = new KeyRing(sandbox);
  await keys.create();
  const config = sandbox.file('vlog-dr.yaml');
  const follow = [BIN, 'backup', '--follow', '--json', '--config', config];
  const follower = new Watched('follower', follow, process.env, () => {});
  await follower.start();
  const cluster = await connect({ config });
  onTestFinished(() => cluster.close());
  const log = cluster.log('1');
  const failOver = async () => {
    await sandbox.must(0, 'seal', '1', '--apply', '--yes');
    await log.append('entry');
  };

  await keys.rotate(failOver);
  await cluster.createLog('later');

  // After a reload, the follower announces all logs again, in any order.
  await expect.poll(() => follower.latest('following', 'later')).toBeDefined();
  await follower.kill(10_000);
  expect(follower.raised).toEqual([]);
  expect(await sandbox.json(0, 'keys', 'list')).toMatchObject({ unused: [] });
  expect(await sandbox.json(0, 'backups', 'verify')).toMatchObject({ ok: true });
});
