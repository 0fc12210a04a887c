import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { EnsembleSplit } from '../../../../../src/core/native/ensemble.ts';
import type { ServerStatus } from '../../../../../src/log/zookeeper/serverStatus.ts';
import { SplitGuard } from '../../../../../src/log/zookeeper/splitGuard.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Each mode is that of one server. A test may change the list. `hung` never answers. */
function guardOf(modes: string[]) {
  const servers = modes.map((_, port) => ({ host: 'zk', port }));
  const guard = new SplitGuard(servers, async ({ port }): Promise<ServerStatus> => {
    const mode = modes[port] ?? 'down';
    if (mode === 'hung') return new Promise(() => {});
    if (mode === 'down') return { state: 'unreachable', reason: 'ECONNREFUSED' };
    return { state: 'serving', mode, version: '3.8.0', zxid: 1n };
  });
  const connect = () => ({ server: servers[0] ?? { host: 'zk', port: 0 } });
  return { guard, connect };
}

test.each([
  [['leader', 'follower', 'observer'], false],
  [['follower', 'leader', 'down'], false],
  [['standalone'], false],
  [['standalone', 'down', 'down'], true],
  [['follower', 'leader', 'standalone'], true],
  [['leader', 'leader', 'follower'], true],
])('with the modes %j, refusing the first call is %s', async (modes, isRefused) => {
  const { guard, connect } = guardOf(modes);
  const error = await guard.assertWhole(connect()).catch((thrown: unknown) => thrown);
  expect(error instanceof EnsembleSplit).toBe(isRefused);
});

test('checks a new connection before its first call, however recent the last check is', async () => {
  const modes = ['follower', 'leader', 'follower'];
  const { guard, connect } = guardOf(modes);
  await guard.assertWhole(connect());
  modes[0] = 'standalone';
  await expect(guard.assertWhole(connect())).rejects.toBeInstanceOf(EnsembleSplit);
});

test('notices on an open connection that a split begins, and that it ends', async () => {
  const modes = ['follower', 'leader', 'follower'];
  const { guard, connect } = guardOf(modes);
  const connection = connect();
  await guard.assertWhole(connection);
  modes[2] = 'standalone';
  await vi.advanceTimersByTimeAsync(1_000);
  await guard.assertWhole(connection).catch(() => undefined);
  await vi.advanceTimersByTimeAsync(1);
  await expect(guard.assertWhole(connection)).rejects.toBeInstanceOf(EnsembleSplit);
  modes[2] = 'down';
  await vi.advanceTimersByTimeAsync(1_000);
  await expect(guard.assertWhole(connection)).resolves.toBeUndefined();
});

test('a hung member delays only the first call of a connection', async () => {
  const { guard, connect } = guardOf(['follower', 'leader', 'hung']);
  const connection = connect();
  await Promise.all([guard.assertWhole(connection), vi.advanceTimersByTimeAsync(5_000)]);
  await expect(guard.assertWhole(connection)).resolves.toBeUndefined();
});
