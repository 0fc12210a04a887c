import { expect, test } from 'vitest';
import { identityOf } from '../../../src/core/native/chain.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { LOG, payloads, TestCluster } from '../../support/cluster.ts';

test('a reader that has not heard of the restore of a gap still reports its second loss', async () => {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b'));
  await cluster.client().reconfigure();
  const [first, last] = (await cluster.metaStore.get(LOG)).segments;
  const install = async (segment) => {
    const chain = await cluster.metaStore.get(LOG);
    const next = { ...chain, version: chain.version + 1, segments: [segment, last] };
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), next);
  };
  const withGap = { ...first, lost: [{ from: 1n, to: 2n }] };

  await install(withGap);
  const reader = cluster.client().reader();
  await toArray(reader.readAvailable({ to: 1n }));
  await install(first);
  const [[{ cursor }]] = await toArray(reader.readAvailable({ from: 1n }));
  await install(withGap);
  await expect(toArray(reader.readAvailable({ after: cursor }))).rejects.toMatchObject({
    code: 'E_READER_DIVERGED',
  });
});
