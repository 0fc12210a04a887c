import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startWatchdog } from '../../../src/system/machine.ts';

test('the restore point watchdog does not contact the cluster until its parent disconnects', async () => {
  const node = createServer((socket) => socket.destroy());
  node.listen(0, '127.0.0.1');
  await once(node, 'listening');
  const { port } = node.address() as AddressInfo;
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-test-'));
  const config = join(dir, 'vlog-dr.yaml');
  await writeFile(
    config,
    `driver: restate\ncluster: {name: test}\naddresses: ["http://127.0.0.1:${port}"]\nstateDir: state\n`,
  );
  let calls = 0;
  node.on('connection', () => {
    calls += 1;
  });
  const leaveAlone = await startWatchdog([
    'restore-point',
    'release',
    '--when-left-alone',
    '--config',
    config,
  ]);
  expect(calls).toBe(0);
  const called = once(node, 'connection');
  leaveAlone?.();
  await called;
  node.close();
  await rm(dir, { recursive: true });
});

test('startWatchdog returns undefined when the watchdog cannot start', async () => {
  expect(await startWatchdog(['no-such-command'])).toBeUndefined();
});
