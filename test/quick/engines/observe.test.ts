import { expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { TestCluster } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

test('reports a surviving MetaStore by name if it is unreachable', async () => {
  const list = () => Promise.reject(new PortError('unavailable', { subject: 'list', message: 'no answer' }));
  const metaStores = [{ name: 'old', metaStore: { list } as never }];
  const { rejected } = await observe(operationsOn(await TestCluster.start()), { metaStores });
  expect(rejected).toEqual([{ source: 'metastore', name: 'old', problem: 'list: no answer' }]);
});

test("waits for the repository's probe, which removes its objects, before it reports a failure of the MetaStore", async () => {
  const world = await TestCluster.start({ snapshots: 'best-effort' });
  const events: string[] = [];
  const probe = world.repository.probe.bind(world.repository);
  world.repository.probe = async () => {
    await world.clock.sleep(60_000);
    return await probe().finally(() => events.push('probed'));
  };
  const denied = () => Promise.reject(new Error('denied'));
  const metaStore = withMethods(world.metaStore, { list: denied });
  await observe(operationsOn(world, { metaStore })).catch(({ message }) => events.push(message));
  expect(events).toEqual(['probed', 'denied']);
});
