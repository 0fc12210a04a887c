import {
  type LifecycleRule,
  PutBucketLifecycleConfigurationCommand,
  PutBucketVersioningCommand,
} from '@aws-sdk/client-s3';
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkDeletedVersions, checkLifecycle } from '../../../src/engines/doctor/backups.ts';
import { describeWith } from '../../support/programs.ts';
import { startS3 } from '../../support/s3/s3.ts';

describeWith('s3', 'the lifecycle rules of a real S3 server', () => {
  test('doctor names exactly the rules that would expire objects of the repository', async () => {
    const s3 = await startS3();
    const [client, bucket] = [s3.newClient(), await s3.newBucket()];
    onTestFinished(() => {
      client.destroy();
      vi.unstubAllEnvs();
    });
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    const check = () =>
      checkLifecycle({ url: `s3://${bucket}/dr`, endpoint: s3.endpoint, region: s3.region });
    expect(await check()).toMatchObject([{ state: 'ok', detail: expect.stringMatching(/^none/) }]);

    const expiring = (ID: string, Prefix: string): LifecycleRule => ({
      ID,
      Status: 'Enabled',
      Filter: { Prefix },
      Expiration: { Days: 30 },
    });
    const Rules: LifecycleRule[] = [
      expiring('all', ''),
      expiring('bases', 'dr/restate-bases/7/'),
      expiring('neighbour', 'dr2/'),
      expiring('probes', 'dr/probe/'),
      { ...expiring('disabled', 'dr/'), Status: 'Disabled' },
      { ...expiring('tagged', ''), Filter: { Tag: { Key: 'temporary', Value: 'yes' } } },
      {
        ...expiring('versions', 'd'),
        Expiration: undefined,
        NoncurrentVersionExpiration: { NoncurrentDays: 1 },
      },
    ];
    await client.send(
      new PutBucketLifecycleConfigurationCommand({ Bucket: bucket, LifecycleConfiguration: { Rules } }),
    );
    const [found] = await check();
    expect(found?.state).toBe('warning');
    expect(found?.detail.match(/rule \w+ deletes objects after 30 days/g)?.sort()).toEqual([
      'rule all deletes objects after 30 days',
      'rule bases deletes objects after 30 days',
    ]);

    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wrong');
    expect(await check()).toMatchObject([{ detail: expect.stringMatching(/^not checked/) }]);
  });

  test('doctor names the rule that a versioned bucket lacks to remove deleted objects', async () => {
    const s3 = await startS3();
    const [client, Bucket] = [s3.newClient(), await s3.newBucket()];
    onTestFinished(() => {
      client.destroy();
      vi.unstubAllEnvs();
    });
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    const check = () =>
      checkDeletedVersions({ url: `s3://${Bucket}/dr`, endpoint: s3.endpoint, region: s3.region });
    const lacking = (actions: string) => [
      { state: 'ok', detail: expect.stringContaining(`/dr with ${actions}.`) },
    ];
    const both = lacking('NoncurrentVersionExpiration and ExpiredObjectDeleteMarker');
    expect(await check()).toEqual([]);
    await client.send(
      new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }),
    );
    expect(await check()).toMatchObject(both);

    const complete: LifecycleRule = {
      ID: 'deleted',
      Status: 'Enabled',
      Filter: { Prefix: 'dr/' },
      NoncurrentVersionExpiration: { NoncurrentDays: 7 },
      Expiration: { ExpiredObjectDeleteMarker: true },
    };
    const keepsOne = { NoncurrentDays: 7, NewerNoncurrentVersions: 1 };
    for (const [change, expected] of [
      [{}, [{ state: 'ok', detail: expect.stringMatching(/^a lifecycle rule/) }]],
      [{ Status: 'Disabled' }, both],
      [{ Filter: { Prefix: 'dr/kept/' } }, both],
      [{ Expiration: undefined }, lacking('ExpiredObjectDeleteMarker')],
      [{ NoncurrentVersionExpiration: keepsOne }, lacking('NoncurrentVersionExpiration')],
    ] as const) {
      const LifecycleConfiguration = { Rules: [{ ...complete, ...change }] };
      await client.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration }));
      expect(await check(), JSON.stringify(change)).toMatchObject(expected);
    }

    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wrong');
    expect(await check()).toMatchObject([{ detail: expect.stringMatching(/^not checked/) }]);
  });
});
