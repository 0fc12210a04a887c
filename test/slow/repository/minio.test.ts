import { randomBytes } from 'node:crypto';
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { repositoryContract } from '../../support/contract/repository.ts';
import { directoryForTest } from '../../support/loopback.ts';
import { describeWith } from '../../support/programs.ts';
import { type Minio, startMinio } from '../../support/s3/minio.ts';

const LARGE = randomBytes(6 * 1024 * 1024);

describeWith(['minio', 'openssl'], 'a repository in MinIO, with a private CA', () => {
  let minio: Minio;
  beforeAll(async () => {
    minio = await startMinio();
  });
  beforeEach(() => {
    vi.stubEnv('AWS_ACCESS_KEY_ID', minio.credentials.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', minio.credentials.secretAccessKey);
    vi.stubEnv('AWS_CA_BUNDLE', undefined);
  });
  afterEach(() => void vi.unstubAllEnvs());
  afterAll(() => minio?.stop());

  async function open(options = {}, bucket?: string) {
    const url = `s3://${bucket ?? (await minio.newBucket())}`;
    const repository = await openS3Repository(url, { ...minio.options, firstAnswerMs: 30_000, ...options });
    onTestFinished(() => repository.close());
    return repository;
  }

  repositoryContract('MinIO', async () => {
    const url = `s3://${await minio.newBucket()}/env=prod/a+b,c:d`;
    const another = () => openS3Repository(url, { ...minio.options, firstAnswerMs: 30_000 });
    const repository = await another();
    return { repository, another, stop: () => repository.close() };
  });

  test('stores large objects whole and in parts, and never overwrites one', async () => {
    const repository = await open();
    expect(await repository.putIfAbsent('whole', LARGE)).toBe('created');
    expect(await repository.putIfAbsent('whole', LARGE.subarray(1))).toBe('exists');
    expect(LARGE.equals(await repository.get('whole'))).toBe(true);
    const parts = [LARGE, Buffer.of(7)].map((part) => ({ digest: sha256(part), read: async () => part }));
    await repository.putInParts('joined', parts);
    expect(await repository.getRange('joined', { from: LARGE.length, length: 1 })).toEqual(Uint8Array.of(7));
    const digests = parts.map(({ digest }) => digest);
    expect(await repository.findJoined('joined', digests)).toMatchObject({ name: 'joined' });
  });

  test('refuses an upload that does not match its digest', async () => {
    const repository = await open();
    await expect(repository.putIfAbsent('k', LARGE, sha256('x'))).rejects.toMatchObject({
      failure: 'corrupt',
    });
    expect(await repository.get('k')).toBeUndefined();
  });

  test('reads a locked and encrypted object behind a delete marker', async () => {
    const Bucket = await minio.newBucket({ objectLock: true });
    const encryption = { algorithm: 'aws:kms', kmsKeyId: 'tests' };
    const repository = await open({ encryption, retention: { mode: 'governance', days: 1 } }, Bucket);
    expect((await repository.probe()).problems).toEqual([]);
    await repository.putIfAbsent('k', Buffer.of(1));
    await repository.locks.extend(['k']);
    await minio.client.deleteObject({ Bucket, Key: 'k' });
    expect(await repository.get('k')).toEqual(Uint8Array.of(1));
  });

  test('names an untrusted certificate, and trusts it with AWS_CA_BUNDLE', async () => {
    await expect((await open({ caFile: undefined })).putIfAbsent('k', LARGE)).rejects.toMatchObject({
      failure: 'unavailable',
      isTransient: false,
      detail: expect.stringMatching(/^TLS failed.*repository.caFile.*AWS_CA_BUNDLE/),
    });
    vi.stubEnv('AWS_CA_BUNDLE', minio.options.caFile);
    expect(await (await open({ caFile: undefined })).putIfAbsent('k', LARGE)).toBe('created');
  });

  test('rejects an unusable CA file, and uses a renewed one without a restart', async () => {
    const caFile = join(await directoryForTest(), 'ca.pem');
    await expect(open({ caFile })).rejects.toThrow(/caFile.*ENOENT/);
    await writeFile(caFile, 'no certificate');
    await expect(open({ caFile })).rejects.toThrow('PEM');
    await writeFile(caFile, rootCertificates[0]);
    const repository = await open({ caFile });
    await expect(repository.get('k')).rejects.toThrow('TLS failed');
    await copyFile(minio.options.caFile, caFile);
    expect(await repository.get('k')).toBeUndefined();
  });

  test('names an endpoint that lacks https', async () => {
    const repository = await open({ endpoint: minio.options.endpoint.replace('https', 'http') });
    await expect(repository.get('k')).rejects.toThrow('Write `endpoint` with https://');
  });
});
