import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { DeleteObjectCommand, ListObjectsV2Command } from '@aws-sdk/client-s3';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { describeWith } from '../../../support/programs.ts';
import { rebuiltUnderLoad } from '../../../support/restate/rebuiltUnderLoad.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';
import { FaultProxy } from '../../../support/s3/faultProxy.ts';
import { type S3, startS3 } from '../../../support/s3/s3.ts';

let sandbox: RestateSandbox | undefined;
afterEach(async () => {
  vi.unstubAllEnvs();
  await sandbox?.down();
});

describeWith('s3', 'metadata in an object store', () => {
  test('is rebuilt after its bucket is emptied, both under load and after a restart of all nodes', async () => {
    const s3 = await startS3();
    const bucket = await s3.newBucket();
    const proxy = await FaultProxy.start(s3.endpoint, 1);
    onTestFinished(() => proxy.stop());
    keepMetadataIn({ ...s3, endpoint: proxy.endpoint }, bucket);
    sandbox = await RestateSandbox.up('builtin');
    const { cli, names } = sandbox;
    const found = join(cli.dir, 'found.yaml');
    const node = ['--driver', 'restate', '--address', sandbox.address('n1')];
    await cli.must(0, 'init', ...node, '--repository', `file://${cli.dir}/backups`, '--out', found);
    expect(await cli.text('found.yaml')).toContain('kind: object-store');
    await rename(found, join(cli.dir, 'vlog-dr.yaml'));

    // A bucket that refuses the nodes is not a lost one.
    proxy.refusing = '';
    const { findings } = await cli.json(3, 'assess');
    expect(findings[0]).toMatchObject({
      code: 'METASTORE_UNREACHABLE',
      message: expect.not.stringContaining('does not support'),
    });
    expect(findings.map(({ code }) => code)).not.toContain('METASTORE_LOST');
    expect((await cli.must(5, 'rebuild-metastore')).stderr).toContain('may need no rebuild');
    proxy.refusing = undefined;

    await rebuiltUnderLoad(sandbox, () => empty(s3, bucket));

    await cli.must(0, 'backup', '--no-data');
    await sandbox.startJobs();
    const truth = await sandbox.chains();
    await cli.must(0, 'sandbox', 'kill', ...names);
    await empty(s3, bucket);
    await cli.must(0, 'sandbox', 'start', ...names);
    // A partition may have changed its leader after the backup. Restarted nodes may then not know where its
    // previous loglet ended, and the plan asks for consent.
    const { needs } = JSON.parse((await cli.run(['rebuild-metastore', '--json'])).stdout) as {
      needs: string[];
    };
    for (const consent of needs) expect(consent).toMatch(/^--accept-unproven /);
    const consents = needs.flatMap((consent) => consent.split(' '));
    // The exit code is 3 because services may have been registered after the backup.
    await cli.must(3, 'rebuild-metastore', '--apply', '--yes', ...consents);
    expectContinued(await sandbox.chains(), truth);
    await sandbox.check();
  });
});

/** Makes the nodes that are started after this call keep their metadata in the bucket. */
function keepMetadataIn(s3: S3, bucket: string): void {
  // A node with its own metadata server refuses to start with another store.
  vi.stubEnv('RESTATE_ROLES', '["http-ingress","admin","worker","log-server"]');
  const settings = {
    TYPE: 'object-store',
    PATH: `s3://${bucket}/metadata`,
    AWS_REGION: s3.region,
    AWS_ENDPOINT_URL: s3.endpoint,
    AWS_ALLOW_HTTP: 'true',
    AWS_ACCESS_KEY_ID: s3.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
  };
  for (const [name, value] of Object.entries(settings)) vi.stubEnv(`RESTATE_METADATA_CLIENT__${name}`, value);
}

async function empty(s3: S3, bucket: string): Promise<void> {
  const client = s3.newClient();
  const { Contents = [] } = await client.send(new ListObjectsV2Command({ Bucket: bucket }));
  expect(Contents.length).toBeGreaterThan(4);
  for (const { Key } of Contents) await client.send(new DeleteObjectCommand({ Bucket: bucket, Key }));
  client.destroy();
}
