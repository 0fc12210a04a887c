import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkAdmins } from '../../../../src/engines/restate/client/adminApi.ts';
import { Dialer, type DialerOptions } from '../../../../src/engines/restate/client/dialer.ts';
import { askAsClient } from '../../../../src/engines/restate/registers/clientView.ts';
import { listen } from '../../../support/proxies.ts';

const ADMIN = 'http://n1.invalid:9070';
const VERSION = '{"version":"1.7.12","min_admin_api_version":2}';
const GET = { method: 'GET', path: '/version', timeoutMs: 10_000 } as const;

function open(options: DialerOptions): Dialer {
  const dialer = new Dialer(options);
  onTestFinished(() => dialer.close());
  return dialer;
}

async function serve(status: number, text: string): Promise<string> {
  const server = await listen(createServer((_, response) => response.writeHead(status).end(text)));
  onTestFinished(server.close);
  return server.address;
}

test('maps an address as configured, ignoring a trailing slash, and leaves other addresses unmapped', async () => {
  const dialer = open({ dial: { [`${ADMIN}/`]: 'http://127.0.0.1:19070/' } });
  expect(await dialer.resolve(ADMIN)).toEqual({ dialled: 'http://127.0.0.1:19070' });
  expect(await dialer.resolve('http://n2.invalid:9070/')).toEqual({ dialled: 'http://n2.invalid:9070' });
});

test('asks the resolver again for each request, and once for concurrent requests', async () => {
  const forwards = [await serve(200, 'first'), await serve(200, 'second')];
  const dialer = open({ resolve: async () => forwards.shift() });
  const together = await Promise.all([dialer.request(ADMIN, GET), dialer.request(ADMIN, GET)]);
  expect(together.map(({ text }) => text)).toEqual(['first', 'first']);
  expect((await dialer.request(ADMIN, GET)).text).toBe('second');
});

test('reports an address as unavailable when the resolver fails', async () => {
  const dialer = open({ resolve: () => Promise.reject(new Error('the pod is pending')) });
  await expect(dialer.resolve(ADMIN)).rejects.toMatchObject({ failure: 'unavailable' });
});

test('sends a request to a unix socket', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-dial-'));
  const server = createServer((request, response) => response.end(request.url));
  onTestFinished(async () => {
    server.close();
    await rm(dir, { recursive: true });
  });
  await once(server.listen(join(dir, 'admin.sock')), 'listening');
  const dialer = open({ dial: { [ADMIN]: `unix:${join(dir, 'admin.sock')}` } });
  expect(await dialer.request(ADMIN, GET)).toEqual({ status: 200, text: '/version' });
});

test.each([502, 503, 200])(
  'the state of a partition is unknown when a proxy itself answers with status %i',
  async (status) => {
    const dialer = open({ dial: { [ADMIN]: await serve(status, 'no upstream') } });
    const admins = await checkAdmins(dialer, [ADMIN], 10_000);
    const view = { dialer, admins, partitions: [{ partition_id: 0, start_key: 0n }] };
    expect(await askAsClient(view, { partitionId: 0, timeoutMs: 10_000 })).toMatchObject({
      state: 'unknown',
    });
  },
);

test('does not wait for a frozen admin API when another one answers', async () => {
  const frozen = await listen(createServer(() => undefined));
  onTestFinished(frozen.close);
  const working = await serve(200, VERSION);
  expect(await checkAdmins(open({}), [frozen.address, working], 600_000)).toEqual([{ address: working }]);
});
