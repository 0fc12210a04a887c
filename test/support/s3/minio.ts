import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFile, mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { Agent } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { systemClock } from '../../../src/system/machine.ts';
import { freePorts } from '../../../src/system/network.ts';
import { retry } from '../../../src/system/retry.ts';
import { makeCertificates } from '../etcdTls.ts';
import { requireProgram } from '../programs.ts';

export type Minio = Awaited<ReturnType<typeof startMinio>>;

/** Starts MinIO on loopback, with a certificate from a private CA and a KMS key that is named `tests`. */
export async function startMinio() {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-minio-'));
  const { files } = await makeCertificates(dir);
  const certs = join(dir, 'certs');
  await mkdir(certs);
  await copyFile(files.cert, join(certs, 'public.crt'));
  await copyFile(files.key, join(certs, 'private.key'));
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const credentials = { accessKeyId: 'tests', secretAccessKey: randomBytes(16).toString('hex') };
  const args = ['server', '--quiet', '--certs-dir', certs, '--address', address, join(dir, 'data')];
  const server = spawn(requireProgram('minio') ?? 'minio', args, {
    stdio: 'ignore',
    env: {
      HOME: dir,
      MINIO_ROOT_USER: credentials.accessKeyId,
      MINIO_ROOT_PASSWORD: credentials.secretAccessKey,
      MINIO_KMS_SECRET_KEY: `tests:${randomBytes(32).toString('base64')}`,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
    },
  });
  const exited = once(server, 'exit');
  const options = { endpoint: `https://${address}`, region: 'us-east-1' };
  const requestHandler = { httpsAgent: new Agent({ ca: await readFile(files.ca) }) };
  const client = new S3({ ...options, credentials, requestHandler, forcePathStyle: true });
  const newBucket = async ({ objectLock = false } = {}): Promise<string> => {
    const Bucket = `test-${randomBytes(8).toString('hex')}`;
    await client.createBucket({ Bucket, ObjectLockEnabledForBucket: objectLock });
    return Bucket;
  };
  const stop = async (): Promise<void> => {
    client.destroy();
    server.kill('SIGKILL');
    await exited;
    await rm(dir, { recursive: true, force: true });
  };
  try {
    await retry(
      systemClock,
      { forMs: 120_000, everyMs: 200 },
      () => newBucket(),
      () => true,
    );
  } catch (error) {
    await stop();
    throw error;
  }
  return { options: { ...options, caFile: files.ca }, credentials, client, newBucket, stop };
}
