import { expect, test } from 'vitest';
import { discoverRoutes, parseAddress } from '../../../../../src/commands/init/restate.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import type { Drivers } from '../../../../../src/engines/clusters/drivers.ts';
import { examineRestate } from '../../../../../src/engines/doctor/restate.ts';
import type { NodeControl } from '../../../../../src/engines/restate/cluster.ts';
import { withoutLauncher } from '../../../../../src/engines/restate/nodes/local.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { realClock } from '../../../../support/realClock.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';

const cluster = standingCluster({ held: { 1: [exists(1n, 9n)] }, tail: 10n });

test('init accepts host:port and unix sockets, and rejects other schemes', () => {
  expect(parseAddress('n1:5122', '--address')).toBe('http://n1:5122');
  expect(parseAddress('unix:/run/fabric.sock', '--address')).toBe('unix:/run/fabric.sock');
  expect(() => parseAddress('ftp://n1', '--address')).toThrow('--address');
});

test('init routes the advertised address of a node to the address at which the node answered', async () => {
  const [first] = await cluster.observe();
  const app = { openRestate: async () => ({ ...cluster, observeNode: async () => first }) };
  const { dial } = await discoverRoutes(app as unknown as Drivers, 'http://127.0.0.1:15122', {
    dial: {},
    tls: {},
  });
  expect(dial).toEqual({ 'http://n1': 'http://127.0.0.1:15122' });
});

test('doctor fails when no admin API is reachable', async () => {
  const checks = await examineRestate({
    cluster: { ...cluster, admins: async () => [{ address: 'http://n1:9070', problem: 'ENOTFOUND' }] },
    processControl: { controlledBy: 'tool', locations: [] } as unknown as NodeControl,
    name: 'lab',
    clock: realClock,
  });
  expect(checks).toContainEqual(expect.objectContaining({ check: 'Admin API', state: 'failed' }));
});

test("npm's launcher of restate-server is replaced by the binary that it starts", async () => {
  const launcher = new URL('../../../../../node_modules/.bin/restate-server', import.meta.url).pathname;
  expect(await withoutLauncher(launcher)).toMatch(/restate-server-\w+-\w+\/bin\/restate-server$/);
  expect(await withoutLauncher(process.execPath)).toBe(process.execPath);
});

test.each([
  ['ok', []],
  ['failed', ['get']],
  ['failed', ['list']],
])('doctor reports the partition snapshots as %s if their bucket denies %j', async (state, calls) => {
  const deny = () => {
    throw new PortError('denied', { subject: 'bucket', message: 'AccessDenied (403)' });
  };
  const denied = Object.fromEntries(calls.map((call) => [call, deny]));
  const checks = await examineRestate({
    cluster: { ...cluster, admins: async () => [] },
    processControl: { controlledBy: 'tool', locations: [] } as unknown as NodeControl,
    partitionSnapshots: withMethods(new MemoryRepository(), denied),
    name: 'lab',
    clock: realClock,
  });
  expect(checks).toContainEqual(expect.objectContaining({ check: 'Partition snapshots', state }));
});
