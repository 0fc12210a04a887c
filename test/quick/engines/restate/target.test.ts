import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { decodeSet } from '../../../../src/engines/restate/format/decode.ts';
import { readMarker } from '../../../../src/engines/restate/nodes/marker.ts';
import { readBackedUp } from '../../../../src/engines/restate/observe/backedUp.ts';
import { observeRemains } from '../../../../src/engines/restate/observe/remains.ts';
import { observeTarget } from '../../../../src/engines/restate/restore/target.ts';
import { FINGERPRINT } from '../../../support/restate/evidence.ts';
import { hurriedClock } from '../../../support/restate/faultyBroker.ts';
import { backUpLab, clusterRegisters, waitingNodes } from '../../../support/restate/lostCluster.ts';

/** Only the first node still has records of the old cluster, and its log-server fails `failures` times. */
async function observeStates(failures: number): Promise<string[]> {
  const waiting = waitingNodes({ 1: 5n, 2: 0n, 3: 0n });
  let left = failures;
  const copies = async (address: string, ids: readonly bigint[]) => {
    if (!address.includes('n1') || left === 0) return await waiting.copies(address, ids);
    left -= 1;
    throw new PortError('unavailable', { subject: address, message: 'timed out' });
  };
  const context = {
    cluster: { ...waiting, copies, capabilities: async () => undefined },
    clock: hurriedClock(),
    processControl: { locations: [] },
  };
  const { set } = decodeSet('backup', 'the backup', clusterRegisters(FINGERPRINT));
  return (await observeTarget(context, set)).nodes.map(({ state }) => state);
}

test.each([0, 1])('finds the old records of a log-server that fails %d times', async (failures) => {
  expect(await observeStates(failures)).toEqual(['old data', 'empty', 'empty']);
});

test('does not call a node empty if its log-server never answers', async () => {
  await expect(observeStates(Infinity)).rejects.toThrow('timed out');
});

// Root may read everything, so the test uses a link to itself instead of a directory without read permission.
test.each([
  ['base', 'silent', 'unknown'],
  ['base/n1', 'silent', 'unknown'],
  ['base/lost+found', 'stopped', 'nothing'],
])('if %s cannot be listed, a stopped node is %s and holds %s', async (path, state, holds) => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-target-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const dataDir = join(dir, 'base');
  if (path !== 'base') await mkdir(dataDir);
  await symlink(join(dir, path), join(dir, path));
  const locations = [{ name: 'n1', address: 'http://n1/', dataDir }];
  const context = {
    fingerprint: FINGERPRINT,
    cluster: { ...waitingNodes({ 2: 0n, 3: 0n }), capabilities: async () => undefined },
    clock: hurriedClock(),
    processControl: { controlledBy: 'tool', locations, marker: readMarker },
    backups: await backUpLab(),
  };
  const { set } = decodeSet('backup', 'the backup', clusterRegisters(FINGERPRINT));
  expect((await observeTarget(context, set)).nodes[0]).toMatchObject({ name: 'n1', state });
  const remains = await observeRemains({ ...context, backedUp: await readBackedUp(context) });
  expect(remains.nodes[0]).toMatchObject({ holds });
});

test.each([
  ['uses the empty nodes that only the backup lists', 'http://n1/', 3],
  ['leaves the old addresses alone if the configuration has other ones', 'http://new/', 1],
])('a restore %s', async (_, address, count) => {
  const waiting = waitingNodes({ 1: 0n, 2: 0n, 3: 0n });
  const observe = async () => [{ ...(await waiting.observeNode('http://n1/')), address }];
  const cluster = { ...waiting, observe, copies: async () => [], capabilities: async () => undefined };
  const { set } = decodeSet('backup', 'the backup', clusterRegisters(FINGERPRINT));
  const { nodes } = await observeTarget(
    { cluster, clock: hurriedClock(), processControl: { locations: [] } },
    set,
  );
  expect(nodes.map(({ state }) => state)).toEqual(Array(count).fill('empty'));
});
