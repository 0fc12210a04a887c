import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';
import { startS3 } from '../../../support/s3/s3.ts';

describeWith('s3', 'the restore of a large segment from S3', () => {
  test('reads every object, and ends with the entries on the servers', async () => {
    const s3 = await startS3();
    const client = s3.newClient();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      client.destroy();
      await s3.stop();
    });
    const Bucket = await s3.newBucket();
    const repository = [
      '--repo',
      `s3://${Bucket}`,
      '--repo-endpoint',
      s3.endpoint,
      '--repo-region',
      s3.region,
    ];
    const sandbox = await CliSandbox.up('--servers', '6', ...repository);
    onTestFinished(() => sandbox.down());
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '40', '--size', '65536');
    const { logs } = await sandbox.hereJson(0, 'assess');
    const members = logs[0].segments[0].nodeset;
    await sandbox.here(0, ['reconfigure', '1', '--exclude', members.join(), '--apply', '--yes']);
    await sandbox.here(0, ['backup', '--data']);
    await sandbox.must(0, 'sandbox', 'wipe', ...members);

    const { Contents } = await client.send(new ListObjectsV2Command({ Bucket }));
    const { Key } = Contents.find(({ Key }) => Key.endsWith('.entries'));
    const intact = await (
      await client.send(new GetObjectCommand({ Bucket, Key }))
    ).Body.transformToByteArray();
    const overwrite = (Body, ChecksumAlgorithm) =>
      client.send(new PutObjectCommand({ Bucket, Key, Body, ChecksumAlgorithm }));
    const plan = async (exitCode) => (await sandbox.hereJson(exitCode, 'restore', '1')).segments[0];

    const middle = Math.floor(intact.length / 2);
    for (const algorithm of ['SHA256', 'CRC32']) {
      await overwrite(intact.with(middle, intact[middle] ^ 1), algorithm);
      expect(await plan(3)).toMatchObject({ held: [], damaged: [Key] });
    }
    await overwrite(intact, 'SHA256');
    expect(await sandbox.here(0, ['restore', '1'])).toContain('every byte checked');
    await sandbox.here(0, ['backups', 'verify', '--data']);
    await sandbox.here(0, ['restore', '1', '--apply', '--yes']);
    await sandbox.here(0, ['repair', '--apply', '--yes']);
    await client.send(new DeleteObjectCommand({ Bucket, Key }));
    await sandbox.here(0, ['verify', '--acked', sandbox.file('acked.jsonl')]);
  });
});
