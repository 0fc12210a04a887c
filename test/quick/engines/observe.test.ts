import { expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { TestCluster } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

test('reports a surviving MetaStore by name if it is unreachable', async () => {
  const list = () => Promise.reject(new PortError('unavailable', { subject: 'list', message: 'no answer' }));
  const metaStores = [{ name: 'old', metaStore: { list } as never }];
  const { rejected } = await observe(operationsOn(await TestCluster.start()), { metaStores });
  expect(rejected).toEqual([{ source: 'metastore', name: 'old', problem: 'list: no answer' }]);
});
