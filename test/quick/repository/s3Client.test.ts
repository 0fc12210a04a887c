import { createServer, type RequestListener } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { RepositoryFull } from '../../../src/core/errors.ts';
import { toPortError } from '../../../src/repository/backends/bucketFailures.ts';
import { probeListingOrder } from '../../../src/repository/backends/listingOrder.ts';
import { createS3Client } from '../../../src/repository/backends/s3/client.ts';
import { describeS3Failure } from '../../../src/repository/backends/s3/failures.ts';
import { S3Locks } from '../../../src/repository/backends/s3/locks.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { listenForTest } from '../../support/loopback.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect } from '../../support/snapshots.ts';

beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'key');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
});
afterEach(() => void vi.unstubAllEnvs());

async function open(answer: RequestListener, scheme = 'http') {
  const server = createServer((request, response) => buffer(request).then(() => answer(request, response)));
  const endpoint = `${scheme}://127.0.0.1:${(await listenForTest(server)).port}`;
  const repository = await openS3Repository('s3://bucket', { endpoint, firstAnswerMs: 30_000 });
  onTestFinished(() => repository.close());
  return repository;
}

/** A store that denies every request for which `isDenied` returns true. */
function denying(isDenied): RequestListener {
  return (request, response) =>
    isDenied(request)
      ? response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>')
      : response.end();
}

function explainNetworkError(fields) {
  const error = Object.assign(new Error('failed'), fields);
  return toPortError('put', describeS3Failure(error, 'bucket'), { writes: true });
}

test('a download that ends early fails', async () => {
  const repository = await open((_, response) => {
    response.writeHead(200, { 'content-length': 300_001 });
    response.write(Buffer.alloc(300_000), () => response.socket.end());
  });
  await expect(repository.get('k')).rejects.toMatchObject({ name: 'PortError' });
});

test.each([
  [403, 'QuotaExceeded'],
  [400, 'XMinioAdminBucketQuotaExceeded'],
  [507, 'XMinioStorageFull'],
])('a write that fails with %i %s means that the repository is full', async (status, code) => {
  const repository = await open((_, response) =>
    response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`),
  );
  await expect(repository.put('k', Buffer.of(1))).rejects.toBeInstanceOf(RepositoryFull);
});

test('the locks of 130,000 objects are read once, and again only when they are about to end', async () => {
  const DAY = 86_400_000;
  let [now, requests] = [0, 0];
  const versions = {
    history: async () => {
      requests += 1;
    },
    findHidden: async () => undefined,
    readLock: async () => ({ until: now + 30.5 * DAY }),
  };
  const bucket = { serverTime: () => now };
  const locks = new S3Locks({ bucket, versions, prefix: '', retention: { days: 30 } } as never);
  const keys = Array.from({ length: 130_000 }, (_, index) => `key-${index}`);
  for (now = 0; now < DAY / 8; now += DAY / 24) await locks.extend(keys);
  expect(requests).toBe(keys.length);
  now = DAY;
  await locks.extend(keys.slice(0, 10));
  expect(requests).toBe(keys.length + 10);
});

test.each([301, 302, 307, 308])('status %i is reported as a redirect, with the region', async (status) => {
  const repository = await open((_, response) =>
    response.writeHead(status, { 'x-amz-bucket-region': 'eu-west-1' }).end(),
  );
  for (const call of [() => repository.storedAt('k'), () => repository.putIfAbsent('k', Buffer.of(1))])
    await expect(call()).rejects.toMatchObject({
      detail: expect.stringMatching(/redirects.*eu-west-1/),
      hint: expect.stringContaining('doctor'),
    });
});

test.each(['AES256', 'aws:kms'])('the probe names a policy that demands %s', async (algorithm) => {
  const repository = await open(
    denying(
      ({ method, headers }) => method === 'PUT' && headers['x-amz-server-side-encryption'] !== algorithm,
    ),
  );
  await expect(repository.put('k', Buffer.of(1))).rejects.toMatchObject({
    hint: expect.stringContaining('repository.encryption'),
  });
  await expect(repository.probe()).rejects.toThrow(`{algorithm: '${algorithm}'}`);
});

test.each(['PUT', 'GET'])('the probe does not blame encryption if every %s is denied', async (denied) => {
  const repository = await open(denying(({ method }) => method === denied));
  await expect(repository.probe()).rejects.toThrow('AccessDenied');
});

test('an https endpoint without TLS is named', async () => {
  await expect((await open(() => {}, 'https')).get('k')).rejects.toThrow('does not use TLS');
});

test('a TLS error after the handshake leaves the outcome of a write unknown', () => {
  expect(explainNetworkError({ code: 'ERR_SSL_SSLV3_ALERT_BAD_RECORD_MAC' }).failure).toBe('outcomeUnknown');
  expect(explainNetworkError({ code: 'CERT_HAS_EXPIRED' }).failure).toBe('unavailable');
});

test.each([
  ['http://minio', true],
  ['https://store.test:9000', true],
  ['https://minio.tenant.svc.cluster.local', true],
  ['https://store.test', false],
])('AWS_ENDPOINT_URL=%s puts the bucket in the path: %s', (endpoint, isInPath) => {
  vi.stubEnv('AWS_ENDPOINT_URL', endpoint);
  expect(createS3Client('s3://bucket', {}).config.forcePathStyle).toBe(isInPath);
  expect(createS3Client('s3://bucket', { pathStyle: !isInPath }).config.forcePathStyle).toBe(!isInPath);
});

test.each([
  [{ code: 'ENOTFOUND', hostname: 'bucket.store.test' }, true],
  [{ code: 'ERR_TLS_CERT_ALTNAME_INVALID', host: 'bucket.store.test' }, true],
  [{ code: 'ENOTFOUND', hostname: 'store.test' }, false],
])('%j suggests pathStyle: %s', (fields, isSuggested) => {
  expect(explainNetworkError(fields).detail.includes('pathStyle')).toBe(isSuggested);
});

test('the probe detects a store that lists in the order of a directory tree', async () => {
  const repository = new MemoryRepository();
  expect(await probeListingOrder(repository, 'probe/')).toEqual([]);
  const list = repository.list.bind(repository);
  repository.list = async function* (prefix) {
    const keys = (await collect(list(prefix))).map((key) => key.replaceAll('/', '\0'));
    yield* keys.sort().map((key) => key.replaceAll('\0', '/'));
  };
  expect(await probeListingOrder(repository, 'probe/')).toEqual([expect.stringContaining('order')]);
  expect(await collect(list(''))).toEqual([]);
});

test('a known digest reaches the store only if the bytes are stored unchanged', async () => {
  const inner = { putIfAbsent: vi.fn() };
  for (const age of [undefined, { encrypt: async () => Buffer.of(2) }])
    await new EncryptedRepository(inner, age).putIfAbsent('k', Buffer.of(1), 'digest');
  expect(inner.putIfAbsent.mock.calls.map(([, , digest]) => digest)).toEqual(['digest', undefined]);
});
