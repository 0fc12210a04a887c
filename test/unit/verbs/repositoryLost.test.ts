import { beforeEach, describe, expect, test } from 'vitest';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { PortError } from '../../../src/core/errors.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { Snapshots } from '../../../src/repository/snapshots/Snapshots.ts';
import { assess } from '../../../src/verbs/assess/native/assess.ts';
import { backupNow } from '../../../src/verbs/backup/command.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

/** A log requires a repository that is gone for good; a new, empty one, or none, is at the configured address. */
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

test('a backup makes no new repository in its place, and names what leads on', async () => {
  await expect(backup()).rejects.toMatchObject({
    code: 'E_WRONG_REPOSITORY',
    hint: expect.stringContaining('rebuild-metastore --repository-destroyed --apply'),
  });
  expect(await cluster.snapshots?.repositoryId()).toBeUndefined();
});

test('it is a finding, whose command releases the log', async () => {
  const { findings } = await assess(cluster);
  expect(findings[0]).toMatchObject({
    code: 'WRONG_REPOSITORY',
    severity: 'critical',
    next: nextCommand('rebuild-metastore', '--repository-destroyed'),
  });
});

test('nothing is changed without consent, and the plan says what would be', async () => {
  const plan = await planned(cluster, into());
  expect(plan.logs).toMatchObject([{ decision: 'nothing to do', repositoryMissing: expect.any(String) }]);
});

describe('and the MetaStore is lost, too', () => {
  const fresh = () => ({ into: new MemoryMetaStore() });

  test.each(['does not answer', 'is another one'])(
    'the chain is rebuilt; the repository %s',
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

describe('released with consent', () => {
  beforeEach(async () => {
    const plan = await planned(cluster, { ...into(), consent: gone });
    expect(plan.logs).toMatchObject([{ decision: 'install', verdict: 'proven' }]);
    expect(await applied(cluster, plan, into())).toMatchObject([{ writable: true }]);
  });

  test('the log takes appends, is backed up, and is bound to the new repository by a reconfiguration', async () => {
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

  test('a second consent finds nothing more to do', async () => {
    const plan = await planned(cluster, { ...into(), consent: gone });
    expect(plan.logs).toMatchObject([{ decision: 'nothing to do', changes: [] }]);
  });
});
