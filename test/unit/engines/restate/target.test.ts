import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { decodeSet } from '../../../../src/engines/restate/format/decode.ts';
import { observeTarget } from '../../../../src/engines/restate/load/target.ts';
import { FINGERPRINT } from '../../../support/restate/evidence.ts';
import { hurriedClock } from '../../../support/restate/faultyBroker.ts';
import { clusterRegisters, waitingNodes } from '../../../support/restate/lostCluster.ts';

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
