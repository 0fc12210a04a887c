import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { stringify } from 'yaml';
import { runCli } from '../../support/cli.ts';

const ENV = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_ACCESS_KEY_ID: 'default-key',
  AWS_SECRET_ACCESS_KEY: 'default-secret',
  SNAPSHOTS_AWS_ACCESS_KEY_ID: 'prefixed-key',
  SNAPSHOTS_AWS_SECRET_ACCESS_KEY: 'prefixed-secret',
};

/** Runs `backups list` against an empty mock bucket, and returns the access keys that signed its requests. */
async function listWith(credentials: object, url = 's3://backups') {
  const keys = new Set<string | undefined>();
  const server = createServer(({ headers, url = '' }, response) => {
    keys.add(/Credential=([^/]+)/.exec(headers.authorization ?? '')?.[1]);
    if (url.includes('list-type')) response.end('<ListBucketResult></ListBucketResult>');
    else response.writeHead(404).end('<Error><Code>NoSuchKey</Code></Error>');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-credentials-'));
  onTestFinished(async () => {
    server.close();
    await rm(dir, { recursive: true });
  });
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const config = {
    driver: 'restate',
    cluster: { name: 'lab', fingerprint: '7' },
    addresses: [`unix:${dir}/node.sock`],
    stateDir: 'state',
    repository: { url, ...(url.startsWith('s3:') && { endpoint }), credentials },
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
  await writeFile(join(dir, 'aws'), '[other]\naws_access_key_id=profile-key\naws_secret_access_key=secret\n');
  const env = { ...ENV, AWS_SHARED_CREDENTIALS_FILE: join(dir, 'aws') };
  const { code, stderr } = await runCli(['backups', 'list'], { env, cwd: dir });
  return { code, stderr, keys: [...keys] };
}

test.each([
  [{}, 'default-key'],
  [{ envPrefix: 'SNAPSHOTS_' }, 'prefixed-key'],
  [{ profile: 'other' }, 'profile-key'],
])('the credentials %j sign with %s', async (credentials, key) => {
  expect(await listWith(credentials)).toMatchObject({ code: 0, keys: [key] });
});

test.each([
  [{ envPrefix: 'UNSET_' }, 'UNSET_AWS_ACCESS_KEY_ID'],
  [{ profile: 'unknown' }, 'redential'],
  [{ envPrefix: 'SNAPSHOTS_', profile: 'other' }, 'repository.credentials'],
])('the credentials %j fail instead of using the default keys', async (credentials, message) => {
  const { code, ...result } = await listWith(credentials);
  expect(code).not.toBe(0);
  expect(result).toEqual({ stderr: expect.stringContaining(message), keys: [] });
});

test('rejects a profile for a store other than S3', async () => {
  expect(await listWith({ profile: 'other' }, 'file:///backups')).toMatchObject({ code: 2 });
});
