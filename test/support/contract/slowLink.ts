import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { type BackendOptions, openBackend } from '../../../src/repository/backends/schemes.ts';
import { type Fault, withFaults } from '../cloud/service.ts';
import { holdTimeOuts, LONG_MS } from '../timeOuts.ts';

const MIB = 1024 * 1024;

/**
 * Starts a proxy that passes on at most this many bytes per second in each direction, and returns its
 * address.
 */
export async function withSlowLink(endpoint: string, bytesPerSecond: number): Promise<string> {
  const target = new URL(endpoint);
  const sockets: Socket[] = [];
  const pass = async (from: Socket, to: Socket): Promise<void> => {
    try {
      for await (const chunk of from) {
        await sleep((1_000 * chunk.length) / bytesPerSecond);
        if (!to.write(chunk)) await once(to, 'drain');
      }
      to.end();
    } catch {
      to.destroy();
    }
  };
  const proxy = createServer((client) => {
    const server = connect(Number(target.port), target.hostname);
    for (const socket of [client, server]) sockets.push(socket.on('error', () => {}));
    void pass(client, server);
    void pass(server, client);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${target.pathname.replace(/\/$/, '')}`;
}

/**
 * The timeouts and retries that every object store's backend promises. `newBucket` returns an empty bucket.
 */
export function slowLinkContract(
  name: string,
  newBucket: () => Promise<BackendOptions & { endpoint: string }>,
) {
  const open = async (options: BackendOptions) => {
    const repository = await openBackend({ firstAnswerMs: LONG_MS, ...options });
    onTestFinished(() => repository.close());
    return repository;
  };

  describe(`a slow link to ${name}`, () => {
    test('an upload that keeps making progress may take longer than the timeout', async () => {
      const bucket = await newBucket();
      const endpoint = await withSlowLink(bucket.endpoint, 4 * MIB);
      const slow = await open({ ...bucket, endpoint, requestTimeoutMs: 3_000 });
      const bytes = randomBytes(14 * MIB);
      await slow.put('k', bytes);
      expect(sha256((await (await open(bucket)).get('k')) ?? '')).toBe(sha256(bytes));
    });

    test.each(['put', 'get'] as const)(
      'a %s that times out twice succeeds on the third try',
      async (call) => {
        const bucket = await newBucket();
        const timeOuts = holdTimeOuts();
        const faults: Fault[] = [];
        const connections: Socket[] = [];
        vi.useFakeTimers({ toFake: ['Date'] });
        onTestFinished(() => void vi.useRealTimers());
        const endpoint = await withFaults(bucket.endpoint, ({ socket }) => {
          const fault = faults.shift();
          if (fault === undefined) return undefined;
          connections.push(socket);
          vi.setSystemTime(Date.now() + 30_000);
          // The delay usually lets a download begin. The test also holds if the timeout comes before its
          // headers.
          setTimeout(timeOuts.runOut, 200);
          return fault;
        });
        const faulty = await open({ ...bucket, endpoint, requestTimeoutMs: LONG_MS });
        const bytes = randomBytes(MIB);
        await faulty.put('k', bytes);
        faults.push(...Array<Fault>(2).fill(call === 'get' ? 'stall body' : 'no response'));
        if (call === 'put') await faulty.put('k', bytes.reverse());
        expect(sha256((await faulty.get('k')) ?? '')).toBe(sha256(bytes));
        await expect.poll(() => connections.map(({ destroyed }) => destroyed)).toEqual([true, true]);
      },
    );
  });
}
