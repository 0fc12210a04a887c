import { writeFile } from 'node:fs/promises';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { newIdentity } from '../../../../src/repository/signed/age.ts';
import { PrivateKey } from '../../../../src/repository/signed/key.ts';
import { needs } from '../../../support/programs.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import type { RestateSandbox } from '../../../support/restate.ts';
import { keysWith } from '../../../support/restateRecords.ts';
import { newLockedBucket } from '../../../support/s3/lockedBucket.ts';
import { startS3 } from '../../../support/s3/s3.ts';

let sandbox: RestateSandbox;
shareSandbox(['builtin', '--repo', 'file:///REPO'], async (begun) => {
  sandbox = begun;
});
afterEach(() => {
  vi.unstubAllEnvs();
});

/** Follows the cluster under load into this repository, and returns the flags that select the repository. */
async function followInto(name: string, repository: object): Promise<string[]> {
  const { cli } = sandbox;
  const config = cli.file(`${name}.yaml`);
  await writeFile(config, stringify({ ...parse(await cli.text('vlog-dr.yaml')), repository }));
  const load = sandbox.startLoad();
  const follower = new DataFollowerProcess(config);
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await follower.until('base');
  await sandbox.until(load, 20);
  await sandbox.applied();
  await follower.stop();
  return ['--config', config];
}

test('the archive in a signed and encrypted repository restores the latest moment', async () => {
  const { cli } = sandbox;
  const [{ key, pem }, { identity, recipient }] = [PrivateKey.generate(), await newIdentity()];
  await writeFile(cli.file('key.pem'), pem, { mode: 0o600 });
  await writeFile(cli.file('identity'), identity, { mode: 0o600 });
  const keys = { trusted: [key.text], file: 'key.pem', recipients: [recipient], identity: 'identity' };
  const config = await followInto('encrypted', { url: `file://${cli.file('encrypted')}`, keys });
  expect(await cli.json(0, 'keys', 'list', ...config)).toMatchObject({ isSigned: true, unused: [] });
  await cli.json(0, 'backups', 'verify', '--data', ...config);
  expect(await cli.json(0, 'backups', 'test-restore', ...config)).toMatchObject({ ok: true, problems: [] });
});

test.runIf(needs('s3'))('a prune leaves locked objects alone instead of failing', async () => {
  const { cli } = sandbox;
  const s3 = await startS3();
  vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
  const config = await followInto('locked', {
    url: `s3://${await s3.newBucket({ objectLock: true })}/dr`,
    endpoint: s3.endpoint,
    region: s3.region,
    retention: { mode: 'compliance', days: 1 },
  });
  // The point's base and the new register set supersede those of the follower.
  await cli.must(0, 'restore-point', 'create', ...config);
  await cli.must(0, 'backup', '--data', ...config);
  const prune = ['backups', 'prune', '--keep', '1', '--older-than', '0', '--apply', '--yes', ...config];
  expect(await cli.json(0, ...prune)).toMatchObject({ restate: { deleted: [] } });
  await cli.json(0, 'backups', 'verify', '--data', ...config);
});

test.runIf(needs('s3'))(
  'a new backup can be restored after the first locks of its objects have ended',
  async () => {
    const { cli } = sandbox;
    const s3 = await startS3();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    const { address, copySurvivors } = await newLockedBucket(s3);
    const config = await followInto('extended', { ...address, retention: { mode: 'compliance', days: 1 } });
    const configure = async (repository: object) =>
      await writeFile(
        cli.file('extended.yaml'),
        stringify({ ...parse(await cli.text('vlog-dr.yaml')), repository }),
      );
    await configure({ ...address, retention: { mode: 'compliance', days: 30 } });
    await cli.must(0, 'backup', '--data', ...config);

    const url = `file://${cli.file('survivors')}`;
    const survivors = await copySurvivors(await openFileRepository(url, { create: true }));
    await configure({ url });
    expect(await keysWith(survivors, '/config/')).toHaveLength(1);
    await cli.json(0, 'backups', 'verify', '--data', ...config);
    expect(await cli.json(0, 'backups', 'test-restore', ...config)).toMatchObject({ ok: true, problems: [] });
  },
);
