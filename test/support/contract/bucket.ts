import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { sha256 } from '../../../src/core/canonical.ts';
import { type BackendOptions, openBackend } from '../../../src/repository/backends/schemes.ts';
import { runCli } from '../cli.ts';
import { type CloudService, type Fault, useEnvironment, withFaults } from '../cloud/service.ts';
import { collect } from '../snapshots.ts';
import { repositoryContract } from './repository.ts';
import { slowLinkContract } from './slowLink.ts';

const bytes = (text: string) => Buffer.from(text);
const isWrite = ({ method }: IncomingMessage) => method === 'PUT' || method === 'POST';

/**
 * The repository contract, and the behaviour under faults that `BucketRepository` promises for every service.
 */
export function bucketContract(name: string, service: () => CloudService): void {
  beforeEach(() => useEnvironment(service().env));
  afterEach(() => void vi.unstubAllEnvs());

  const newUrl = async () => `${service().scheme}://${await service().newBucket()}/some/prefix`;
  const open = (url: string, more: Partial<BackendOptions> = {}) =>
    openBackend({ url, endpoint: service().endpoint, firstAnswerMs: 30_000, ...more });
  const openFaulty = async (
    choose: (request: IncomingMessage) => Fault,
    more: Partial<BackendOptions> = {},
  ) => {
    const url = await newUrl();
    const endpoint = await withFaults(service().endpoint, choose);
    return { direct: await open(url), faulty: await open(url, { endpoint, ...more }) };
  };

  repositoryContract(name, async () => {
    const url = await newUrl();
    const repository = await open(url);
    return { repository, another: () => open(url), stop: () => repository.close() };
  });

  slowLinkContract(name, async () => ({ url: await newUrl(), endpoint: service().endpoint }));

  describe(`a bucket in ${name}`, () => {
    test('a store with a prefix uses its own credentials, and never the default ones', async () => {
      const url = await newUrl();
      const credentials = { envPrefix: 'OTHER_' };
      await expect(open(url, { credentials })).rejects.toThrow('OTHER_');
      for (const [name, value] of Object.entries(service().env)) vi.stubEnv(`OTHER_${name}`, value);
      useEnvironment(service().wrongEnv);
      expect(await (await open(url, { credentials })).putIfAbsent('k', bytes('x'))).toBe('created');
      await expect((await open(url)).get('k')).rejects.toMatchObject({ failure: 'denied' });
    });

    test('reports a missing bucket as not found, not as empty', async () => {
      const repository = await open(`${service().scheme}://no-such-bucket`);
      for (const call of [
        () => repository.get('k'),
        () => repository.storedAt?.('k'),
        () => repository.delete('k'),
        () => repository.putIfAbsent('k', bytes('x')),
        () => collect(repository.list('')),
      ])
        await expect(call()).rejects.toMatchObject({ failure: 'notFound' });
    });

    test('reports wrong credentials as denied', async () => {
      useEnvironment(service().wrongEnv);
      const repository = await open(await newUrl());
      for (const call of [
        () => repository.get('k'),
        () => collect(repository.list('')),
        () => repository.probe(),
      ])
        await expect(call()).rejects.toMatchObject({ failure: 'denied' });
    });

    test('reports when the server stored an object', async () => {
      const repository = await open(await newUrl());
      expect(await repository.storedAt?.('k')).toBeUndefined();
      const before = Date.now() - 1_000;
      await repository.putIfAbsent('k', bytes('x'));
      expect(await repository.storedAt?.('k')).toBeGreaterThanOrEqual(before);
    });

    test('writes an object in parts without leaving any behind, and reads ranges of it', async () => {
      const repository = await open(await newUrl());
      const contents = Array.from({ length: 70 }, (_, index) => bytes(`part ${index};`));
      await repository.putInParts?.(
        'big.sst',
        contents.map((part) => ({ digest: sha256(part), read: async () => part })),
      );
      expect(await repository.get('big.sst')).toEqual(Buffer.concat(contents));
      expect(await repository.getRange?.('big.sst', { from: 7, length: 14 })).toEqual(
        bytes('part 1;part 2;'),
      );
      expect(await repository.getRange?.('missing', { from: 0, length: 1 })).toBeUndefined();
      expect(await collect(repository.list(''))).toEqual(['big.sst']);
    });

    test('putIfAbsent distinguishes its own object from an existing one when its responses are lost', async () => {
      const { direct, faulty } = await openFaulty((request) =>
        isWrite(request) ? 'lose response' : undefined,
      );
      await direct.putIfAbsent('theirs', bytes('theirs'));
      const outcomes = ['ours', 'theirs'].map((key) => faulty.putIfAbsent(key, bytes('ours')));
      expect(await Promise.all(outcomes)).toEqual(['created', 'exists']);
    });

    test('reports an unknown outcome when the response to a write is lost and the retry is denied', async () => {
      const faults: Fault[] = ['lose response'];
      const { faulty } = await openFaulty(() => faults.shift() ?? 403);
      await expect(faulty.putIfAbsent('k', bytes('x'))).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    });

    test('retries while the server is throttling', async () => {
      const faults: Fault[] = [429, 503, 429, 503];
      const { faulty } = await openFaulty(() => faults.shift());
      expect(await faulty.putIfAbsent('k', bytes('x'))).toBe('created');
    });

    test('keeps retrying a request after the store has served another', async () => {
      const faults: Fault[] = [undefined, 500, 500, 500, 500];
      const { faulty } = await openFaulty(() => faults.shift());
      expect(await faulty.storedAt?.('k')).toBeUndefined();
      expect(await faulty.putIfAbsent('k', bytes('x'))).toBe('created');
    });

    test('an upload that is damaged in transit is not stored', async () => {
      const { direct, faulty } = await openFaulty(() => 'damage request');
      await expect(faulty.putIfAbsent('k', bytes('payload'))).rejects.toMatchObject({ failure: 'corrupt' });
      expect(await direct.get('k')).toBeUndefined();
    });

    test('a response that stalls after its headers times out, and its connection is closed', async () => {
      const requests: IncomingMessage[] = [];
      const stall = (request: IncomingMessage): Fault =>
        requests.push(request) > 1 ? 'stall body' : undefined;
      const { direct, faulty } = await openFaulty(stall, { requestTimeoutMs: 700 });
      await direct.putIfAbsent('k', bytes('payload'));
      await faulty.storedAt?.('k');
      const failed = { failure: 'unavailable' };
      await Promise.all([
        expect(faulty.get('k')).rejects.toMatchObject(failed),
        expect(collect(faulty.list(''))).rejects.toMatchObject(failed),
      ]);
      await expect
        .poll(() => requests.filter(({ socket }) => !socket.destroyed).length, { timeout: 3_000 })
        .toBe(0);
    });

    test('a server that has never responded gets only one request', async () => {
      const silent = vi.fn((): Fault => 'no response');
      const { faulty } = await openFaulty(silent, { firstAnswerMs: 500 });
      await expect(faulty.get('k')).rejects.toMatchObject({ failure: 'unavailable' });
      await expect(faulty.putIfAbsent('k', bytes('x'))).rejects.toMatchObject({ failure: 'unavailable' });
      expect(silent).toHaveBeenCalledTimes(1);
    });

    test('the built program backs up to the bucket and recovers a lost MetaStore from it', async () => {
      const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-bucket-'));
      const { env, endpoint } = service();
      const file = join(dir, 'vlog-dr.yaml');
      const run = async (...args: string[]) => {
        const { code, stdout, stderr } = await runCli([...args, '--json'], {
          env: { ...env, VLOG_DR_CONFIG: file },
        });
        expect(code, stdout + stderr).toBe(0);
        return JSON.parse(stdout);
      };
      onTestFinished(async () => {
        await runCli(['sandbox', 'down', '--dir', dir]);
        await rm(dir, { recursive: true });
      });
      await run('sandbox', 'up', '--dir', dir, '--servers', '1');
      await run('sandbox', 'load', '--dir', dir, '--log', '1', '--entries', '5');
      const config = parse(await readFile(file, 'utf8'));
      await writeFile(file, stringify({ ...config, repository: { url: await newUrl(), endpoint } }));
      await run('backup', '--data');
      await run('sandbox', 'lose-metastore', '--dir', dir);
      const rebuilt = await run('rebuild-metastore', '--from-backup', '--apply', '--yes');
      expect(rebuilt).toMatchObject({ applied: true, logs: [{ logId: '1', verdict: 'proven' }] });
      await run('verify', '--acked', join(dir, 'acked.jsonl'));
    });
  });
}
