import { beforeEach, describe, expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { PortError } from '../../../src/core/errors.ts';
import { backupNow } from '../../../src/engines/native/backup/backupChains.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

/**
 * The log requires a repository that is permanently lost. The configured address has a new, empty repository
 * or none.
 */
let world: TestCluster;
let cluster: Cluster;

beforeEach(async () => {
  world = await TestCluster.start({ snapshots: 'required' });
  await world.client().append(payloads('a', 'b'));
  const { clock, random } = world;
  const repository = new MemoryRepository('new');
  const snapshots = new Snapshots({ repository, clusterId: CLUSTER_ID, clock, random, writtenBy: 'a test' });
  cluster = operationsOn(world, { snapshots });
});

const backup = () => {
  const { metaStore, snapshots, reporter, logServers } = cluster;
  if (snapshots === undefined) throw new Error('no repository');
  return backupNow({ metaStore, snapshots, reporter, logServers });
};
const into = () => ({ into: world.metaStore });
const gone = { repositoryDestroyed: true };

/** The client of the log, bound to the new repository. */
const client = async () => {
  const repositoryId = await cluster.snapshots?.repositoryId();
  const snapshots =
    repositoryId === undefined ? { mode: 'off' as const } : { mode: 'required' as const, repositoryId };
  return world.client({
    policy: { ...world.policy, snapshots },
    ...(cluster.snapshots && { snapshots: cluster.snapshots }),
  });
};

test('backup refuses to initialize a replacement repository, and names the next command', async () => {
  await expect(backup()).rejects.toMatchObject({
    code: 'E_WRONG_REPOSITORY',
    hint: expect.stringContaining('rebuild-metastore --repository-destroyed --apply'),
  });
  expect(await cluster.snapshots?.repositoryId()).toBeUndefined();
});

test('assess reports the lost repository, and recommends the command that releases the log from it', async () => {
  const { findings } = await assess(cluster);
  expect(findings[0]).toMatchObject({
    code: 'WRONG_REPOSITORY',
    severity: 'critical',
    next: nextCommand('rebuild-metastore', '--repository-destroyed'),
  });
});

test('a rebuild without consent reports the missing repository and plans no change', async () => {
  const plan = await planned(cluster, into());
  expect(plan.logs).toMatchObject([{ decision: 'nothing to do', repositoryMissing: expect.any(String) }]);
});

describe('when the MetaStore is also lost', () => {
  const fresh = () => ({ into: new MemoryMetaStore() });

  test.each(['does not answer', 'the repository at s3://backups is a different one'])(
    'rebuilds the chain if the repository %s',
    async (what) => {
      if (what === 'does not answer') {
        const failing = around(new MemoryRepository('away'), () => {
          throw new PortError('notFound', { subject: 'get', message: 'NoSuchBucket' });
        });
        cluster = operationsOn(world, { snapshots: cluster.snapshots?.through(() => failing) as Snapshots });
      }
      const request = fresh();
      const plan = await planned(cluster, request);
      expect(plan.logs).toMatchObject([{ decision: 'install', verdict: 'proven' }]);
      expect(await applied(cluster, plan, request)).toMatchObject([{ writable: true }]);
    },
  );
});

describe('after the log is released from the lost repository with consent', () => {
  beforeEach(async () => {
    const plan = await planned(cluster, { ...into(), consent: gone });
    expect(plan.logs).toMatchObject([{ decision: 'install', verdict: 'proven' }]);
    expect(await applied(cluster, plan, into())).toMatchObject([{ writable: true }]);
  });

  test('the log accepts appends and backups, and a reconfiguration binds it to the new repository', async () => {
    await (await client()).append(payloads('c'));
    await expect(backup()).resolves.toMatchObject({ ok: true });
    const log = await client();
    await log.reconfigure();
    await log.append(payloads('d'));
    expect(await texts(log)).toEqual(['a', 'b', 'c', 'd']);
    expect((await world.metaStore.get(LOG))?.snapshots).toEqual({
      mode: 'required',
      repositoryId: await cluster.snapshots?.repositoryId(),
    });
    expect((await assess(cluster)).findings.map(({ code }) => code)).toEqual([]);
  });

  test('a second rebuild with consent has nothing to do', async () => {
    const plan = await planned(cluster, { ...into(), consent: gone });
    expect(plan.logs).toMatchObject([{ decision: 'nothing to do', changes: [] }]);
  });
});
