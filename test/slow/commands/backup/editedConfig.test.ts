import { writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CliSandbox } from '../../../support/cli.ts';
import { FollowerProcess } from '../../../support/follower.ts';

const NOWHERE = 'http://127.0.0.1:1';

test('a follower uses and saves each working edit of its configuration, and survives the others', async () => {
  const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'file', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const config = parse(await sandbox.text('vlog-dr.yaml'));
  const file = sandbox.file('follower.yaml');
  const edit = (changed: object) => writeFile(file, stringify({ ...config, ...changed }));
  const mistyped = { metaStore: { kind: 'file', endpoints: [NOWHERE] } };

  await edit(mistyped);
  const follower = new FollowerProcess(file, ['--assess-every', '1']);
  onTestFinished(() => follower.kill());
  await expect.poll(() => follower.stderr, { timeout: 60_000 }).toContain('has not started yet');
  await edit({
    logServers: config.logServers.map((one, at) => ({ ...one, url: `http://127.0.0.${at + 2}:1` })),
  });
  const { finding } = await follower.until('alarm', ({ kind }) => kind === 'criticalFinding');

  await edit({});
  await follower.until('cleared', (alarm) => alarm.finding === finding);

  await edit(mistyped);
  await follower.until('alarm', ({ kind }) => kind === 'configNotLoaded');
  await sandbox.must(0, 'log', 'create', 'later');
  await follower.until('following', ({ logId }) => logId === 'later');
  await follower.stop();
  expect((await follower.until('ended')).alarms).toMatchObject([{ kind: 'configNotLoaded' }]);

  await sandbox.must(
    0,
    'init',
    '--from-repository',
    config.repository.url,
    '--out',
    sandbox.file('saved.yaml'),
    '--yes',
  );
  expect(parse(await sandbox.text('saved.yaml'))).toEqual(config);
});
