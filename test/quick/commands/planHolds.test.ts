import { expect, test } from 'vitest';
import { logId } from '../../../src/core/ids.ts';
import type { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

const OTHER = logId('2');

/** The register of log 1 is lost, while log 2 operates normally. */
test.each<[string, (other: VirtualLog, own: VirtualLog) => unknown]>([
  ['entries are appended', (other, own) => Promise.all([own, other].map((log) => log.append(payloads('c'))))],
  ['another log is trimmed', (other) => other.trim(1n)],
  ['another log gets a new loglet', (other) => other.reconfigure()],
])('a rebuild plan stays valid when %s before it is applied', async (_, change) => {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster);
  const [own, other] = [cluster.client(), cluster.client({ logId: OTHER })];
  await other.create({ clusterId: CLUSTER_ID });
  for (const log of [own, other]) await log.append(payloads('a', 'b'));
  const register = await cluster.metaStore.get(OTHER);
  if (register === undefined) throw new Error('no register');
  cluster.metaStore.lose();
  await cluster.metaStore.compareAndSet(OTHER, undefined, register);
  const into = ops.metaStore;
  const plan = await planned(ops, { into });
  await change(other, own);
  const results = await applied(ops, plan, { into });
  expect(results.find((log) => log.logId === LOG)).toMatchObject({ writable: true });
  for (const log of [LOG, OTHER]) expect(await texts(cluster.client({ logId: log }))).toContain('b');
});

test('a rebuild keeps a trim of another log that happens between the fence and the register write', async () => {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster);
  const other = cluster.client({ logId: OTHER });
  await other.create({ clusterId: CLUSTER_ID });
  await other.append(payloads('a', 'b'));
  cluster.metaStore.damage(LOG);
  const { metaStore } = cluster;
  let trimmed: Promise<unknown> | undefined;
  const into = around(metaStore, async (name, call) => {
    // By now the fenced servers reject the trim, but the register records it.
    if (name === 'compareAndSet') trimmed ??= other.trim(1n).catch(() => undefined);
    await trimmed;
    return call();
  });
  const results = await applied(ops, await planned(ops, { into }), { into });
  expect(results.map(({ writable }) => writable)).toEqual([true, true]);
  expect(await metaStore.get(OTHER)).toMatchObject({ trimPoint: 1n, generation: { number: 2 } });
});

test('a rebuild with `--reconfigure` starts a new loglet even if the last one accepts appends', async () => {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster);
  const log = cluster.client();
  await log.append(payloads('a', 'b'));
  const before = await cluster.metaStore.get(LOG);
  cluster.metaStore.lose();
  const into = ops.metaStore;
  const plan = await planned(ops, { into, reconfigure: true });
  expect(plan.logs[0]).toMatchObject({ verdict: 'proven', lastSegment: 'active' });
  expect(await applied(ops, plan, { into })).toMatchObject([{ writable: true, segments: 2 }]);
  const after = await into.get(LOG);
  expect(after?.segments[0]).toMatchObject({ logletId: before?.segments[0]?.logletId, end: 2n });
  await cluster.client().append(payloads('c'));
  expect(await texts(cluster.client())).toEqual(['a', 'b', 'c']);
});
