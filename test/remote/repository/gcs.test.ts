import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { startGcs } from '../../support/cloud/gcs.ts';
import type { CloudService } from '../../support/cloud/service.ts';
import { bucketContract } from '../../support/contract/bucket.ts';
import { directoryForTest } from '../../support/loopback.ts';

let gcs: CloudService;
beforeAll(async () => {
  gcs = await startGcs();
});
afterAll(() => gcs.stop());

bucketContract('a stand-in for Google Cloud Storage', () => gcs);

test('reports an unreadable credentials file as denied', async () => {
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', '/no/such/credentials.json');
  const repository = await openBackend({ url: `gs://${await gcs.newBucket()}`, endpoint: gcs.endpoint });
  await expect(repository.get('k')).rejects.toMatchObject({
    failure: 'denied',
    message: expect.stringContaining('/no/such/credentials.json'),
  });
});

test('uses the credentials that are now in their file', async () => {
  const file = join(await directoryForTest(), 'credentials.json');
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', file);
  await copyFile(gcs.wrongEnv.GOOGLE_APPLICATION_CREDENTIALS ?? '', file);
  const repository = await openBackend({ url: `gs://${await gcs.newBucket()}`, endpoint: gcs.endpoint });
  await expect(repository.get('k')).rejects.toMatchObject({ failure: 'denied' });
  await copyFile(gcs.env.GOOGLE_APPLICATION_CREDENTIALS ?? '', file);
  expect(await repository.putIfAbsent('k', Buffer.from('x'))).toBe('created');
});

test('uploads without a token to an emulator, and reports its refusal', async () => {
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', '');
  const repository = await openBackend({ url: `gs://${await gcs.newBucket()}`, endpoint: gcs.endpoint });
  await expect(repository.put('k', Buffer.from('x'))).rejects.toMatchObject({
    failure: 'denied',
    message: expect.stringContaining('authError (401): Invalid Credentials'),
  });
});
