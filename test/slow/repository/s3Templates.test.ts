import { randomBytes } from 'node:crypto';
import { DeleteBucketCommand, HeadObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { describeWith } from '../../support/programs.ts';
import { FaultProxy } from '../../support/s3/faultProxy.ts';
import { type S3, startS3 } from '../../support/s3/s3.ts';

describeWith('s3', 'requests that are copied from an earlier one', () => {
  let s3: S3;
  let client: S3Client;
  beforeAll(async () => {
    s3 = await startS3();
    client = s3.newClient();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
  }, 120_000);
  afterEach(() => void vi.restoreAllMocks());
  afterAll(async () => {
    vi.unstubAllEnvs();
    client?.destroy();
    await s3?.stop();
  });

  /** Opens a repository that has sent one request of each kind. Their templates last until `clock` moves. */
  async function open(prefix = 'dr', options = {}) {
    const Bucket = await s3.newBucket();
    const proxy = await FaultProxy.start(s3.endpoint, 1);
    onTestFinished(() => proxy.stop());
    const address = { endpoint: proxy.endpoint, region: s3.region };
    const repository = await openS3Repository(`s3://${Bucket}/${prefix}`, { ...address, ...options });
    onTestFinished(() => repository.close());
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    await repository.putIfAbsent('first', Buffer.from('first'));
    await repository.get('first');
    await repository.storedDigest('first');
    return { Bucket, proxy, repository, clock, commands: vi.spyOn(repository.client.sdk, 'send') };
  }

  test('store and return the same as the SDK, with the checksum and the encryption', async () => {
    const encryption = { algorithm: 'aws:kms', kmsKeyId: 'testkey-1' };
    const { Bucket, repository, commands, clock } = await open('dr', { encryption });
    for (const size of [0, 1, 100_000]) {
      const bytes = randomBytes(size);
      expect(await repository.putIfAbsent(`a/${size}`, bytes)).toBe('created');
      expect(Buffer.from(await repository.get(`a/${size}`))).toEqual(bytes);
      expect(await repository.storedDigest(`a/${size}`)).toBe(sha256(bytes));
      const head = await client.send(
        new HeadObjectCommand({ Bucket, Key: `dr/a/${size}`, ChecksumMode: 'ENABLED' }),
      );
      expect(Buffer.from(head.ChecksumSHA256, 'base64').toString('hex')).toBe(sha256(bytes));
      expect(head.ServerSideEncryption).toBe('aws:kms');
    }
    expect(commands).not.toHaveBeenCalled();
    clock.mockReturnValue(performance.now() + 5_000);
    await repository.get('first');
    expect(commands).toHaveBeenCalledOnce();
  });

  test('report refusals like the SDK, without sending a request twice', async () => {
    const { Bucket, proxy, repository } = await open();
    const before = proxy.requests;
    expect(await repository.putIfAbsent('first', Buffer.from('second'))).toBe('exists');
    expect(await repository.get('absent')).toBeUndefined();
    expect(await repository.storedDigest('absent')).toBeUndefined();
    expect(proxy.requests - before).toBe(3);
    expect(Buffer.from(await repository.get('first')).toString()).toBe('first');

    proxy.isReadOnly = true;
    await expect(repository.putIfAbsent('k', Buffer.of(1))).rejects.toMatchObject({ failure: 'denied' });
    proxy.isReadOnly = false;
    await repository.delete('first');
    await client.send(new DeleteBucketCommand({ Bucket }));
    await expect(repository.get('first')).rejects.toThrow(/bucket/i);
  });
});
