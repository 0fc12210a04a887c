import { expect, test, vi } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import { RECENT_SEGMENTS } from '../../../src/core/native/settledLoglets.ts';
import {
  currentRegister,
  registerToExtend,
  registerToExtendAgain,
} from '../../../src/engines/native/registers/currentRegister.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { MemoryChainCache } from '../../support/chainCache.ts';
import { LOG, payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

const WEST = ['s1', 's2', 's3'];
const EAST = ['s4', 's5', 's6'];

test('the shorter check of a long chain gives the same verdicts as the full one', async () => {
  const world = await TestCluster.start({ servers: 6 });
  const { snapshots: _, ...ops } = operationsOn(world);
  const read = () => world.metaStore.get(LOG);
  const putBack = async (chain) => {
    world.metaStore.lose();
    await world.metaStore.compareAndSet(LOG, undefined, chain);
  };
  const set = (names, state: 'kill' | 'restart') => {
    for (const name of names) world.server(name)[state]();
  };
  const judge = async (cluster = ops) => {
    const [short, full] = await Promise.allSettled([
      registerToExtend(cluster, LOG),
      currentRegister(cluster, LOG),
    ]);
    expect(short.reason?.message).toBe(full.reason?.message);
    return short.reason?.code;
  };

  // The east continues the log in a loglet that the register forgets, and that the west never hears of.
  await world.client().reconfigure({ servers: ['s1', 's2', 's4'] });
  const beforeFork = await read();
  const closes = [...world.servers.values()].map((one) =>
    vi
      .spyOn(one, 'close')
      .mockRejectedValue(new PortError('unavailable', { subject: 'close', message: 'a test' })),
  );
  await world.client().reconfigure({ servers: EAST });
  for (const close of closes) close.mockRestore();
  set(EAST, 'kill');
  await putBack(beforeFork);
  const client = world.client();
  for (let count = 0; count < RECENT_SEGMENTS + 4; count += 1) await client.reconfigure({ servers: WEST });
  await client.append(payloads('a', 'b'));

  const inventory = vi.spyOn(world.server('s1'), 'inventory');
  const older = await registerToExtend(ops, LOG);
  expect(inventory.mock.calls.map(([{ except }]) => except.length)).toEqual([6]);
  await registerToExtendAgain(ops, LOG);
  expect(inventory).toHaveBeenCalledOnce();
  const later = { ...ops, clock: withMethods(ops.clock, { now: () => ops.clock.now() + 5_000 }) };
  await registerToExtendAgain(later, LOG);
  expect(inventory).toHaveBeenCalledTimes(2);

  await client.reconfigure({ servers: WEST });
  const current = await read();
  expect(await judge()).toBeUndefined();
  await putBack(older);
  await expect(registerToExtendAgain(ops, LOG)).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
  expect(await judge()).toBe('E_STALE_REGISTER');

  const chainCache = new MemoryChainCache();
  await chainCache.save(current);
  set(WEST, 'kill');
  expect(await judge({ ...ops, chainCache })).toBe('E_STALE_REGISTER');
  set(WEST, 'restart');

  await putBack(current);
  set(EAST, 'restart');
  expect(await judge()).toBe('E_FORK');
  set(EAST, 'kill');

  await world.server('s3').trim(current.generation, LOG, 1n);
  expect(await judge()).toBe('E_STALE_REGISTER');
  await world.server('s2').adopt({ number: 3, recoveryId: recoveryId('01JZZZZZZZZZZZZZZZZZZZZZZZ') });
  expect(await judge()).toBe('E_STALE_GENERATION');
});
