import { expect, test } from 'vitest';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

/** These tests check that a rebuild trusts the repository only as far as the other evidence allows. */
async function copyOf(repository: Repository): Promise<MemoryRepository> {
  const copy = new MemoryRepository('copy');
  for await (const key of repository.list(''))
    await copy.put(key, (await repository.get(key)) ?? new Uint8Array());
  return copy;
}

function snapshotsIn(world: TestCluster, repository: Repository): Snapshots {
  const { clock, random } = world;
  return new Snapshots({ repository, clusterId: CLUSTER_ID, clock, random, writtenBy: 'a test' });
}

const ids = (names: readonly string[]) => names as never;

test('a proof from an older copy of the repository states its assumption, and fails if a cached chain is newer', async () => {
  const world = await TestCluster.start({ snapshots: 'required', durability: { kind: 'all' } });
  const log = world.client();
  await log.reconfigure({ servers: ids(['s1', 's2', 's3']) });
  await log.append(payloads('a'));
  const old = await copyOf(world.repository);
  const [dead, gone] = [world.server('s1'), world.server('s2')];
  for (const server of [dead, gone]) server.kill();
  await log.reconfigure({ servers: ids(['s3', 's4', 's5']) });
  await log.append(payloads('b'));
  const cached = await world.metaStore.get(LOG);
  for (const server of [dead, gone]) server.restart();
  for (const name of ['s3', 's4', 's5']) world.server(name).kill();

  const into = new MemoryMetaStore();
  const cluster = operationsOn(world, { metaStore: into, snapshots: snapshotsIn(world, old) });
  const plan = await planned(cluster, { into });
  expect(plan.logs).toMatchObject([{ verdict: 'proven', endProof: 'repository fence' }]);
  expect(plan.assumptions.join('\n')).toMatch(
    /never restored from an older copy.*newest snapshot of log 1 is version 2, written \d{4}-\d\d-\d\d \d\d:\d\d UTC/,
  );
  if (cached === undefined) throw new Error('no chain');
  const caches = [{ source: 'cache' as const, name: 'the cache of this machine', chain: cached }];
  const again = await planned(cluster, { into, extra: { caches } });
  expect(again.logs).toMatchObject([{ verdict: 'unproven', decision: 'refuse' }]);
  expect(again.rejectedEvidence.join('\n')).toContain('may be a restored older copy');
});

test('a forged snapshot with a higher trim point does not hide entries that the servers hold', async () => {
  const world = await TestCluster.start({ snapshots: 'best-effort' });
  await world.client().append(payloads('a', 'b', 'c'));
  const chain = await world.metaStore.get(LOG);
  if (chain === undefined) throw new Error('no chain');
  const snapshots = snapshotsIn(world, world.repository);
  await snapshots.ensureSnapshot({ ...chain, version: chain.version + 1, trimPoint: 3n }, { fillGaps: true });
  const into = new MemoryMetaStore();
  const cluster = operationsOn(world, { metaStore: into, snapshots });
  const plan = await planned(cluster, { into });
  expect(plan.logs).toMatchObject([{ verdict: 'proven', trimPoint: 0n }]);
  await applied(cluster, plan, { into });
  expect(await texts(world.client({ metaStore: into }))).toEqual(['a', 'b', 'c']);
});
