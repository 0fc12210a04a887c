import { ContainerSASPermissions } from '@azure/storage-blob';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { ACCOUNT, type Azurite, startAzurite } from '../../support/cloud/azurite.ts';
import { bucketContract } from '../../support/contract/bucket.ts';
import { describeWith } from '../../support/programs.ts';
import { collect } from '../../support/snapshots.ts';

describeWith('azurite', 'Azure Blob Storage', () => {
  let azurite: Azurite;
  beforeAll(async () => {
    azurite = await startAzurite();
  });
  afterAll(() => azurite.stop());

  bucketContract('Azurite', () => azurite);

  test('takes the account and its key from a connection string', async () => {
    const { endpoint, key } = azurite;
    vi.stubEnv(
      'AZURE_STORAGE_CONNECTION_STRING',
      `DefaultEndpointsProtocol=http;AccountName=${ACCOUNT};AccountKey=${key};BlobEndpoint=${endpoint};`,
    );
    const repository = await openBackend({ url: `az://${await azurite.newBucket()}` });
    expect(await repository.putIfAbsent('k', Buffer.from('x'))).toBe('created');
  });

  test('works with a SAS token, and keeps the token out of errors', async () => {
    const container = await azurite.newBucket();
    const { search, searchParams } = new URL(
      await azurite.client.getContainerClient(container).generateSasUrl({
        permissions: ContainerSASPermissions.parse('rwl'),
        expiresOn: new Date(Date.now() + 3_600_000),
      }),
    );
    vi.stubEnv('AZURE_STORAGE_ACCOUNT_KEY', '');
    vi.stubEnv('AZURE_STORAGE_SAS_TOKEN', search);
    const repository = await openBackend({ url: `az://${container}`, endpoint: azurite.endpoint });
    expect((await repository.probe()).problems).toEqual([]);
    await expect(repository.delete('k')).rejects.toMatchObject({
      failure: 'denied',
      message: expect.not.stringContaining(searchParams.get('sig')?.slice(0, 4) ?? ''),
    });
  });

  test('lists more blobs than one page holds', async () => {
    const url = `az://${await azurite.newBucket()}`;
    const repository = await openBackend({ url, endpoint: azurite.endpoint });
    const keys = Array.from({ length: 5_003 }, (_, index) => `k/${String(index).padStart(5, '0')}`);
    for (let from = 0; from < keys.length; from += 20)
      await Promise.all(keys.slice(from, from + 20).map((key) => repository.put(key, new Uint8Array())));
    expect(await collect(repository.list('k/'))).toEqual(keys);
  });
});
