import { once } from 'node:events';
import { get } from 'node:https';
import { createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { EnvironmentAgent } from '../../../src/repository/backends/s3/proxyAgent.ts';
import { listenForTest } from '../../support/loopback.ts';

/** Sends a request through a proxy that never answers, and returns once the proxy has the CONNECT. */
async function requestThroughSilentProxy(timeoutMs: number) {
  const proxy = createServer();
  vi.stubEnv('https_proxy', `http://127.0.0.1:${(await listenForTest(proxy)).port}`);
  vi.stubEnv('no_proxy', 'other.test');
  onTestFinished(() => void vi.unstubAllEnvs());
  const agent = new EnvironmentAgent(timeoutMs);
  const failed = once(get('https://store.test/k', { agent }), 'error');
  const [socket] = (await once(proxy, 'connection')) as [Socket];
  return { agent, failed, closed: once(socket.resume(), 'close') };
}

test('destroying the agent closes a tunnel that the proxy has not confirmed', async () => {
  const { agent, failed, closed } = await requestThroughSilentProxy(600_000);
  agent.destroy();
  await closed;
  expect(await failed).toEqual([expect.any(Error)]);
});

test('a tunnel that the proxy does not confirm in time is closed', async () => {
  const { failed, closed } = await requestThroughSilentProxy(200);
  await closed;
  expect(await failed).toMatchObject([{ code: 'ETIMEDOUT', message: expect.stringContaining('the proxy') }]);
});
