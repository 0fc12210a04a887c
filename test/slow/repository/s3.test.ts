import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import type { S3Options } from '../../../src/repository/backends/s3/bucket.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { aChain, chainVersions } from '../../support/chains.ts';
import { repositoryContract } from '../../support/contract/repository.ts';
import { slowLinkContract } from '../../support/contract/slowLink.ts';
import { describeWith } from '../../support/programs.ts';
import { type S3, startS3 } from '../../support/s3/s3.ts';
import { collect, fixedParts } from '../../support/snapshots.ts';
import { holdTimeOuts, LONG_MS } from '../../support/timeOuts.ts';

const bytes = (text: string) => new TextEncoder().encode(text);

/** Puts credentials into the environment, where the SDK's default provider chain finds them. */
function credentials(accessKeyId: string, secretAccessKey: string): void {
  vi.stubEnv('AWS_ACCESS_KEY_ID', accessKeyId);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', secretAccessKey);
}

describeWith('s3', 'a repository in a real S3 server', () => {
  let s3: S3;
  let options: S3Options;
  beforeAll(async () => {
    s3 = await startS3();
    options = { endpoint: s3.endpoint, region: s3.region, pathStyle: true };
    credentials(s3.accessKeyId, s3.secretAccessKey);
  }, 120_000);
  afterAll(async () => {
    vi.unstubAllEnvs();
    await s3?.stop();
  });

  repositoryContract('s3', async () => {
    const url = `s3://${await s3.newBucket()}/some/prefix`;
    const repository = await openS3Repository(url, options);
    return { repository, another: () => openS3Repository(url, options), stop: () => repository.close() };
  });

  slowLinkContract('S3', async () => ({
    ...options,
    endpoint: s3.endpoint,
    url: `s3://${await s3.newBucket()}`,
  }));

  // In a versioned bucket, Ceph 20 checks the condition and writes in two separate steps, so 20 concurrent
  // writers all win.
  test.each([false, true])(
    'the probe correctly reports whether create-if-absent is atomic (object lock: %s)',
    async (objectLock) => {
      const repository = await openS3Repository(`s3://${await s3.newBucket({ objectLock })}`, options);
      // On a busy machine, the writers of one race can arrive in turn, so a single winner proves nothing.
      let winners = 1;
      for (let race = 0; race < 20 && winners === 1; race += 1) {
        const writers = Array.from({ length: 20 }, (_, writer) =>
          repository.putIfAbsent(`k${race}`, bytes(`${writer}`)),
        );
        winners = (await Promise.all(writers)).filter((outcome) => outcome === 'created').length;
      }
      const { createIfAbsent, problems } = await repository.probe();
      expect({ createIfAbsent, isSilent: problems.length === 0 }).toEqual({
        createIfAbsent: winners === 1,
        isSilent: winners === 1,
      });
      await repository.close();
    },
  );

  test('lists more objects than one page holds, in order', async () => {
    const repository = await openS3Repository(`s3://${await s3.newBucket()}`, options);
    const keys = Array.from({ length: 1_003 }, (_, index) => `k/${String(index).padStart(5, '0')}`);
    for (let from = 0; from < keys.length; from += 50)
      await Promise.all(keys.slice(from, from + 50).map((key) => repository.put(key, bytes('x'))));
    expect(await collect(repository.list('k/'))).toEqual(keys);
    await repository.close();
  });

  test('stores objects under the prefix, where a plain S3 client can read them', async () => {
    const bucket = await s3.newBucket();
    const repository = await openS3Repository(`s3://${bucket}/a/b/`, options);
    await repository.putIfAbsent('c.json', bytes('{}'));
    const client = s3.newClient();
    const { Body } = await client.send(new GetObjectCommand({ Bucket: bucket, Key: 'a/b/c.json' }));
    expect(await Body?.transformToString()).toBe('{}');
    client.destroy();
    await repository.close();
  });

  test('writes an object in parts, and reads a range across them', async () => {
    const repository = await openS3Repository(`s3://${await s3.newBucket()}/a`, options);
    const contents = [Buffer.alloc(5 * 1024 * 1024, 'a'), Buffer.from('bc')];
    await repository.putInParts(
      'big',
      contents.map((part) => ({ digest: sha256(part), read: async () => part })),
    );
    expect(await repository.getRange('big', { from: 5 * 1024 * 1024 - 1, length: 3 })).toEqual(bytes('abc'));
    expect(await repository.getRange('missing', { from: 0, length: 1 })).toBeUndefined();
    await repository.close();
  });

  test('reports a missing bucket as not found, not as empty', async () => {
    const repository = await openS3Repository('s3://no-such-bucket', options);
    await expect(repository.get('k')).rejects.toMatchObject({ failure: 'notFound' });
    await expect(collect(repository.list(''))).rejects.toMatchObject({ failure: 'notFound' });
    await expect(repository.putIfAbsent('k', bytes('x'))).rejects.toMatchObject({ failure: 'notFound' });
    await repository.close();
  });

  test('reports a wrong secret as denied, and keeps the secret out of the message', async () => {
    const url = `s3://${await s3.newBucket()}`;
    credentials(s3.accessKeyId, 'a-wrong-secret-0123456789');
    const repository = await openS3Repository(url, options);
    for (const call of [
      () => repository.get('k'),
      () => repository.putIfAbsent('k', bytes('x')),
      () => collect(repository.list('')),
      () => repository.probe(),
    ]) {
      const error = await call().then(
        () => undefined,
        (reason: Error) => reason,
      );
      expect(error).toMatchObject({ failure: 'denied' });
      expect(error?.message).not.toContain('a-wrong-secret');
    }
    credentials(s3.accessKeyId, s3.secretAccessKey);
    await repository.close();
  });

  test('stores chain snapshots, finds the newest, and rejects a snapshot after a fence', async () => {
    const repository = await openS3Repository(`s3://${await s3.newBucket()}/cluster`, options);
    const snapshots = new Snapshots({ repository, ...fixedParts });
    const chains = chainVersions(aChain(), 4);
    for (const chain of chains.slice(0, 3)) await snapshots.ensureSnapshot(chain);
    const recovery = { number: 2, recoveryId: recoveryId('01JAAAAAAAAAAAAAAAAAAAAAAA') };
    expect(await snapshots.claimGeneration(recovery)).toEqual({ outcome: 'claimed' });
    expect((await snapshots.fence(aChain().logId, recovery)).newest?.ref.version).toBe(3);
    const late = snapshots.ensureSnapshot(chains[3] ?? aChain());
    await expect(late).rejects.toMatchObject({ code: 'E_FENCED' });
    await repository.close();
  });
});

describe('an S3 server that misbehaves', () => {
  const stops: (() => Promise<unknown>)[] = [];
  afterEach(async () => {
    for (const stop of stops.splice(0)) await stop();
    vi.unstubAllEnvs();
  });

  const repositoryAt = async (answer: RequestListener, more: S3Options = {}) => {
    credentials('anybody', 'any-secret');
    const server = createServer(answer);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    const repository = await openS3Repository('s3://bucket', {
      endpoint: `http://127.0.0.1:${port}`,
      ...more,
    });
    stops.push(async () => {
      await repository.close();
      server.closeAllConnections();
      server.close();
    });
    return repository;
  };

  /**
   * Serves objects from memory. `lose` decides whether the response to a put is dropped after the put was
   * processed.
   */
  const losing = (objects: Map<string, Buffer>, lose: () => boolean): RequestListener => {
    return async (request, response) => {
      const parts: Buffer[] = [];
      for await (const part of request) parts.push(part as Buffer);
      const key = request.url?.split('?')[0] ?? '';
      if (request.method === 'GET') {
        const object = objects.get(key);
        if (object === undefined) response.writeHead(404).end();
        else sendObject(response, object);
        return;
      }
      const isTaken = objects.has(key);
      if (!isTaken) objects.set(key, Buffer.concat(parts));
      if (lose()) request.socket.resetAndDestroy();
      else response.writeHead(isTaken ? 412 : 200).end();
    };
  };

  test('putIfAbsent reports created when every response is lost and the stored object is its own', async () => {
    const repository = await repositoryAt(losing(new Map(), () => true));
    expect(await repository.putIfAbsent('k', bytes('ours'))).toBe('created');
  });

  test('putIfAbsent reports exists when every response is lost and another writer was first', async () => {
    const objects = new Map([['/bucket/k', Buffer.from('theirs')]]);
    const repository = await repositoryAt(losing(objects, () => true));
    expect(await repository.putIfAbsent('k', bytes('ours'))).toBe('exists');
  });

  test('a put has an unknown outcome when its response is lost and the retry is denied', async () => {
    let requests = 0;
    const repository = await repositoryAt((request, response) => {
      requests += 1;
      if (requests === 1) request.resume().on('end', () => request.socket.resetAndDestroy());
      else refusing(403, 'AccessDenied')(request, response);
    });
    await expect(repository.putIfAbsent('k', bytes('x'))).rejects.toMatchObject({
      failure: 'outcomeUnknown',
    });
  });

  test("a request that is rejected for its date is signed again with the server's time", async () => {
    const serverTime = new Date(Date.now() + 3_600_000);
    let requests = 0;
    const repository = await repositoryAt((request, response) => {
      requests += 1;
      response.setHeader('date', serverTime.toUTCString());
      if (requests === 1) refusing(403, 'RequestTimeTooSkewed')(request, response);
      else sendObject(response, 'there');
    });
    expect(await repository.get('k')).toEqual(bytes('there'));
  });

  test('a server that answers 503 gets three attempts', async () => {
    const answer = vi.fn(refusing(503, 'ServiceUnavailable'));
    await expect((await repositoryAt(answer)).get('k')).rejects.toMatchObject({ failure: 'unavailable' });
    expect(answer).toHaveBeenCalledTimes(3);
  });

  test('a failed upload in parts is aborted', async () => {
    const methods: (string | undefined)[] = [];
    const repository = await repositoryAt((request, response) => {
      methods.push(request.method);
      if (request.method === 'PUT') refusing(403, 'AccessDenied')(request, response);
      else response.end('<Result><UploadId>1</UploadId></Result>');
    });
    const part = { digest: sha256('x'), read: async () => bytes('x') };
    await expect(repository.putInParts('k', [part])).rejects.toMatchObject({ failure: 'denied' });
    expect(methods).toEqual(['POST', 'PUT', 'DELETE']);
  });

  test('a put has an unknown outcome and a read is unavailable when the server never answers', async () => {
    const repository = await repositoryAt(() => {}, { requestTimeoutMs: 50 });
    await expect(repository.putIfAbsent('k', bytes('x'))).rejects.toMatchObject({
      failure: 'outcomeUnknown',
    });
    await expect(repository.get('k')).rejects.toMatchObject({ failure: 'unavailable' });
  });

  test('a response that stalls after its headers times out', async () => {
    const stall: RequestListener = (_, response) =>
      response.writeHead(200, { 'content-length': 100 }).write('<');
    const repository = await repositoryAt(stall, { requestTimeoutMs: 300 });
    const failed = { failure: 'unavailable' };
    await Promise.all([
      expect(repository.get('k')).rejects.toMatchObject(failed),
      expect(collect(repository.list(''))).rejects.toMatchObject(failed),
    ]);
  });

  const refusing =
    (status: number, code: string, message = 'The request failed.'): RequestListener =>
    (request, response) =>
      request.resume().on('end', () => {
        response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
      });

  test('the number of writes is unknown on a server that cannot list versions, such as Cloudflare R2', async () => {
    const repository = await repositoryAt(refusing(501, 'NotImplemented'));
    expect(await repository.timesWritten('k')).toBeUndefined();
    await expect(repository.put('k', bytes('x'))).rejects.toMatchObject({ failure: 'denied' });
  });

  test.each([
    [400, 'RequestTimeout', { failure: 'unavailable', isTransient: true }],
    [
      403,
      'InvalidObjectState',
      { failure: 'unavailable', isTransient: false, detail: expect.stringMatching(/archive/) },
    ],
    [403, 'RequestTimeTooSkewed', { hint: expect.any(String), detail: expect.stringMatching(/clock/) }],
    [301, 'PermanentRedirect', { hint: expect.any(String), detail: expect.stringMatching(/region/) }],
    [400, 'KMS.DisabledException', { hint: expect.any(String), detail: expect.stringMatching(/kmsKeyId/) }],
    [403, 'AccessDenied', { failure: 'denied', hint: undefined }],
  ])('reports the real cause of %i %s', async (status, code, expected) => {
    const repository = await repositoryAt(refusing(status, code));
    await expect(repository.get('k')).rejects.toMatchObject(expected);
  });

  test("recognizes AWS's answer to a locked write into a bucket without Object Lock", async () => {
    const answer = refusing(400, 'InvalidRequest', 'Bucket is missing Object Lock Configuration');
    const repository = await repositoryAt(answer, { retention: { mode: 'governance', days: 1 } });
    await expect(repository.putIfAbsent('k', bytes('x'))).rejects.toThrow('repository.retention');
  });

  const patience = { firstAnswerMs: LONG_MS, requestTimeoutMs: 2 * LONG_MS };

  test('a server that has never answered gets one request, and is retried after a pause', async () => {
    const runOut = vi.fn(holdTimeOuts().runOut);
    const silent = await repositoryAt(runOut, patience);
    vi.useFakeTimers({ toFake: ['Date'] });
    stops.push(async () => vi.useRealTimers());
    for (const look of [() => silent.get('k'), () => collect(silent.list('')), () => silent.probe()])
      await expect(look()).rejects.toThrow(`no answer: no response within ${LONG_MS} ms`);
    expect(runOut).toHaveBeenCalledTimes(1);
    vi.setSystemTime(Date.now() + 60_000);
    await expect(silent.get('k')).rejects.toThrow();
    expect(runOut).toHaveBeenCalledTimes(2);
  });

  test('the short timeout for the first answer no longer applies once the server has answered', async () => {
    const timeOuts = holdTimeOuts();
    let isSlow = false;
    const slow = await repositoryAt((_, response) => {
      if (isSlow) timeOuts.runOut();
      sendObject(response, 'there');
    }, patience);
    await slow.get('k');
    isSlow = true;
    expect(await slow.get('k')).toEqual(bytes('there'));
  });

  test('a put is unavailable, not of unknown outcome, when the connection is refused', async () => {
    credentials('anybody', 'any-secret');
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    await new Promise((resolve) => server.close(resolve));
    const repository = await openS3Repository('s3://bucket', { endpoint: `http://127.0.0.1:${port}` });
    await expect(repository.putIfAbsent('k', bytes('x'))).rejects.toMatchObject({ failure: 'unavailable' });
    await repository.close();
  });

  test('the probe detects a server that ignores create-if-absent and omits objects from listings', async () => {
    const objects = new Map<string, Buffer>();
    const repository = await repositoryAt(async (request, response) => {
      const parts: Buffer[] = [];
      for await (const part of request) parts.push(part as Buffer);
      const key = request.url?.split('?')[0] ?? '';
      if (request.method === 'PUT') objects.set(key, Buffer.concat(parts));
      if (key === '/bucket/' || key === '/bucket')
        response.end('<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>');
      else response.writeHead(200).end(request.method === 'GET' ? objects.get(key) : undefined);
    });
    expect(await repository.probe()).toMatchObject({
      createIfAbsent: false,
      readAfterWrite: true,
      listAfterWrite: false,
      problems: [expect.stringContaining('second writer'), expect.stringContaining('list')],
    });
  });

  test.each([
    's3://',
    's3://Bucket',
    's3://key:secret@bucket/x',
    's3://bucket/x?y',
    's3://bucket/../x',
    'http://b',
  ])('rejects the URL %s without echoing credentials', async (url) => {
    const error = await openS3Repository(url).then(
      () => undefined,
      (reason: Error) => reason,
    );
    expect(error).toMatchObject({ code: 'E_CONFIG' });
    expect(error?.message).not.toContain('secret@');
  });
});

function sendObject(response, body: Buffer | string): void {
  response.writeHead(206, { 'content-range': `bytes 0-${body.length - 1}/${body.length}` }).end(body);
}
