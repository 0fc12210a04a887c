import {
  DeleteObjectCommand,
  HeadObjectCommand,
  ListObjectVersionsCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { S3Options } from '../../../src/repository/backends/s3/bucket.ts';
import { encryptionProblems } from '../../../src/repository/backends/s3/protection.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { describeWith } from '../../support/programs.ts';
import { FaultProxy } from '../../support/s3/faultProxy.ts';
import { type S3, startS3 } from '../../support/s3/s3.ts';
import { collect } from '../../support/snapshots.ts';

const bytes = (text: string) => new TextEncoder().encode(text);

describeWith('s3', 'object protection in a real S3 server', () => {
  let s3: S3;
  let options: S3Options;
  beforeAll(async () => {
    s3 = await startS3();
    options = { endpoint: s3.endpoint, region: s3.region, pathStyle: true };
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
  }, 120_000);
  afterAll(async () => {
    vi.unstubAllEnvs();
    await s3?.stop();
  });

  test('objects are encrypted with the configured key, and the probe finds no problem', async () => {
    const bucket = await s3.newBucket();
    const encryption = { algorithm: 'aws:kms', kmsKeyId: 'testkey-1' } as const;
    const repository = await openS3Repository(`s3://${bucket}`, { ...options, encryption });
    expect((await repository.probe()).problems).toEqual([]);
    await repository.putIfAbsent('k', bytes('secret'));
    const client = s3.newClient();
    const head = await client.send(new HeadObjectCommand({ Bucket: bucket, Key: 'k' }));
    expect(head).toMatchObject({ ServerSideEncryption: 'aws:kms', SSEKMSKeyId: 'testkey-1' });
    expect(new TextDecoder().decode(await repository.get('k'))).toBe('secret');
    client.destroy();
    await repository.close();
  });

  test('a write-once object cannot be deleted during its retention period, but a hint can be replaced', async () => {
    const bucket = await s3.newBucket({ objectLock: true });
    const repository = await openS3Repository(`s3://${bucket}`, { ...options, retention });
    await repository.putIfAbsent('k', bytes('x'));
    await repository.put('hint', bytes('1'));
    await repository.put('hint', bytes('2'));
    const client = s3.newClient();
    const { Versions = [] } = await client.send(new ListObjectVersionsCommand({ Bucket: bucket }));
    const remove = (key: string) => {
      const VersionId = Versions.find(({ Key }) => Key === key)?.VersionId;
      return client.send(new DeleteObjectCommand({ Bucket: bucket, Key: key, VersionId }));
    };
    await expect(remove('k')).rejects.toMatchObject({ $metadata: { httpStatusCode: 403 } });
    await expect(remove('hint')).resolves.toBeDefined();
    client.destroy();
    await repository.close();
  });

  const retention = { mode: 'compliance', days: 1 } as const;

  test('the probe and a write both name the cause when retention is set but the bucket has no Object Lock', async () => {
    const repository = await openS3Repository(`s3://${await s3.newBucket()}`, { ...options, retention });
    expect((await repository.probe()).problems).toEqual([expect.stringContaining('Object Lock')]);
    await expect(repository.putIfAbsent('k', bytes('x'))).rejects.toThrow('Object Lock');
    await repository.close();
  });

  /**
   * A locked repository with the objects `a`, `b` and `c`, of which another client deleted `a` and overwrote
   * `b`.
   */
  async function damagedRepository() {
    const Bucket = await s3.newBucket({ objectLock: true });
    const repository = await openS3Repository(`s3://${Bucket}/p`, { ...options, retention });
    onTestFinished(() => repository.close());
    for (const key of ['a', 'b', 'c']) expect(await repository.putIfAbsent(key, bytes(key))).toBe('created');
    const client = s3.newClient();
    await client.send(new DeleteObjectCommand({ Bucket, Key: 'p/a' }));
    await client.send(new PutObjectCommand({ Bucket, Key: 'p/b', Body: 'other' }));
    client.destroy();
    return repository;
  }

  test('a delete marker or a later version does not hide a locked object', async () => {
    const repository = await damagedRepository();
    expect(await collect(repository.list(''))).toEqual(['a', 'b', 'c']);
    expect(await repository.storedAt('a')).toBeDefined();
    expect(await repository.putIfAbsent('a', bytes('a second writer'))).toBe('exists');
    for (const key of ['a', 'b', 'c']) expect(await repository.get(key)).toEqual(bytes(key));
    expect(await repository.get('d')).toBeUndefined();
  });

  test('a locked object can be deleted only after its retention period', async () => {
    const repository = await damagedRepository();
    await expect(repository.delete('c')).rejects.toMatchObject({ failure: 'denied' });
    // An object without a lock, read with a retention of zero days, stands for one whose retention period has
    // ended.
    const plain = await openS3Repository(repository.url, options);
    await plain.putIfAbsent('old', bytes('old'));
    await plain.close();
    const later = await openS3Repository(repository.url, {
      ...options,
      retention: { ...retention, days: 0 },
    });
    await later.delete('old');
    expect(await collect(later.list(''))).toEqual(['a', 'b', 'c']);
    await later.close();
  });

  test('hints and probe objects can be replaced and deleted in a locked repository', async () => {
    const repository = await damagedRepository();
    for (const text of ['1', '2']) await repository.put('hint', bytes(text));
    expect(await repository.get('hint')).toEqual(bytes('2'));
    await repository.delete('hint');
    expect((await repository.probe()).problems.join()).not.toMatch(/retention|versions/);
    expect(await collect(repository.list(''))).toEqual(['a', 'b', 'c']);
  });

  test('the probe still reports a working create-if-absent when the network loses responses', async () => {
    const proxy = await FaultProxy.start(s3.endpoint, 3);
    // Drop the responses to the first write and to the winner of a race. The SDK retries both, and each retry
    // conflicts with its own first attempt.
    proxy.lostWrites = [1, 4];
    const bucket = await s3.newBucket();
    const repository = await openS3Repository(`s3://${bucket}`, { ...options, endpoint: proxy.endpoint });
    expect(await repository.probe()).toMatchObject({ createIfAbsent: true, problems: [] });
    await repository.close();
    await proxy.stop();
  });

  test('timesWritten counts the writes of a key in a versioned bucket, and is undefined otherwise', async () => {
    for (const [objectLock, expected] of [
      [true, 2],
      [false, undefined],
    ] as const) {
      const repository = await openS3Repository(`s3://${await s3.newBucket({ objectLock })}`, options);
      await repository.put('k', bytes('one'));
      await repository.put('k', bytes('two'));
      await repository.put('k2', bytes('another key that begins with it'));
      expect(await repository.timesWritten('k')).toBe(expected);
      await repository.close();
    }
  });
});

test.each([
  ['reports no encryption', {}, 1],
  ['used another algorithm', { ServerSideEncryption: 'AES256' }, 1],
  ['used another key', { ServerSideEncryption: 'aws:kms', SSEKMSKeyId: 'arn:x/other' }, 1],
  ['used the requested key', { ServerSideEncryption: 'aws:kms', SSEKMSKeyId: 'arn:x/mine' }, 0],
] as const)('checks the encryption of an object when the server %s', (_, head, problems) => {
  expect(encryptionProblems({ algorithm: 'aws:kms', kmsKeyId: 'mine' }, head)).toHaveLength(problems);
});

test.each(['alias/backups', 'arn:aws:kms:eu-central-1:111122223333:alias/backups'])(
  'accepts the key ARN that S3 reports for the alias %s',
  (kmsKeyId) => {
    const head = {
      ServerSideEncryption: 'aws:kms',
      SSEKMSKeyId: 'arn:aws:kms:eu-central-1:111122223333:key/1234abcd',
    } as const;
    expect(encryptionProblems({ algorithm: 'aws:kms', kmsKeyId }, head)).toEqual([]);
  },
);
