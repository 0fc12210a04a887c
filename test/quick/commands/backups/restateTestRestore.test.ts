import { expect, test } from 'vitest';
import { testRestate } from '../../../../src/commands/backups/testRestate.ts';
import { NODES } from '../../../../src/core/restate/values.ts';
import { patchFeatures } from '../../../../src/engines/restate/format/encode.ts';
import { createPoint } from '../../../simulation/restateArchive/processes.ts';
import { World } from '../../../simulation/restateArchive/world.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';

/** Test-restores a cluster with the feature `vqueues` into a node that knows only these features. */
async function restoreInto(features: readonly string[]): Promise<unknown> {
  const world = new World(1);
  const readRegisters = world.cluster.registers.bind(world.cluster);
  world.cluster.registers = (isPaused) => {
    const registers = new Map(readRegisters(isPaused));
    const { version = 1, bytes = new Uint8Array() } = registers.get(NODES) ?? {};
    return registers.set(NODES, { version, bytes: patchFeatures(bytes, version, ['vqueues']) });
  };
  expect(await createPoint(world, world.spawn(0))).toMatch(/done$/);
  const { connection, clock } = world.spawn(0);
  const cluster = {
    capabilities: async () => ({ protocol: 3, features }),
    provision: () => Promise.reject(new Error('the node is being provisioned')),
  };
  const node = { address: 'http://temporary', cluster, destination: new MemoryRepository() };
  return await testRestate({ clock, openThrowAwayRestate: async () => node } as never, connection, 'latest');
}

test('a test restore refuses a version of Restate that cannot load the backup, before it provisions', async () => {
  await expect(restoreInto([])).rejects.toMatchObject({
    code: 'E_NOT_RESTORABLE',
    message: expect.stringContaining('lacks these features of the backup: vqueues'),
    hint: expect.stringContaining('VLOG_DR_RESTATE_SERVER'),
  });
});

test('a test restore provisions a node that can load the backup', async () => {
  await expect(restoreInto(['vqueues'])).rejects.toThrow('the node is being provisioned');
});
