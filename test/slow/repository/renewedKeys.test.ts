import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { useEnvironment } from '../../support/cloud/service.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';

afterEach(() => void vi.unstubAllEnvs());

/** Opens a bucket that accepts only the newest access key in the credentials file. */
async function openBucket() {
  const dir = await directoryForTest();
  const file = join(dir, 'credentials');
  useEnvironment({
    AWS_SHARED_CREDENTIALS_FILE: file,
    AWS_CONFIG_FILE: join(dir, 'config'),
    AWS_EC2_METADATA_DISABLED: 'true',
  });
  const store = { validKey: '', requests: 0 };
  const issue = (key: string) => {
    store.validKey = key;
    return writeFile(file, `[backup]\naws_access_key_id = ${key}\naws_secret_access_key = secret\n`);
  };
  const { port } = await listenForTest(
    createServer(({ headers }, response) => {
      store.requests += 1;
      if (headers.authorization?.includes(`Credential=${store.validKey}/`)) response.end();
      else response.writeHead(400).end('<Error><Code>ExpiredToken</Code></Error>');
    }),
  );
  await issue('FIRST');
  const endpoint = `http://127.0.0.1:${port}`;
  const repository = await openBackend({ url: 's3://bucket', endpoint, credentials: { profile: 'backup' } });
  onTestFinished(() => repository.close());
  await repository.put('k', Buffer.from('x'));
  return { repository, store, issue };
}

test('no request to S3 fails when the keys are renewed in their file', async () => {
  const { repository, issue } = await openBucket();
  await issue('SECOND');
  const writes = ['a', 'b', 'c'].map((key) => repository.putIfAbsent(key, Buffer.from('x')));
  expect(await Promise.all(writes)).toEqual(['created', 'created', 'created']);
});

test('a denied request is not repeated with the same keys', async () => {
  const { repository, store } = await openBucket();
  Object.assign(store, { validKey: 'OTHER', requests: 0 });
  await expect(repository.get('k')).rejects.toMatchObject({ failure: 'denied' });
  expect(store.requests).toBe(1);
});
