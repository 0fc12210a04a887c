import { beforeEach, describe, expect, it } from 'vitest';
import { PortError, type PortFailure } from '../../../../src/core/errors.ts';
import { clusterId, serverId } from '../../../../src/core/ids.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { assertNotAlive, assertOneCluster } from '../../../../src/engines/native/observe/liveness.ts';
import { observe } from '../../../../src/engines/native/observe/observe.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { failingWith } from '../../../support/faults.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

let cluster: TestCluster;

beforeEach(async () => {
  const durability = { kind: 'majority' } as const;
  cluster = await TestCluster.empty({
    durability,
    nextRules: [{ durability, minNodesetSize: 3, minZones: 0 }],
  });
  await cluster.client().create({ clusterId: CLUSTER_ID, servers: ['s1', 's2', 's3'].map(serverId) });
  await cluster.client().append(payloads('one'));
});

/** The cluster as seen by an operator whose calls to these servers fail. The servers keep running. */
function cutOffFrom(ids: readonly string[], failure: PortFailure = 'unavailable'): Cluster {
  const error = new PortError(failure, { subject: 'call', message: 'it failed' });
  const logServers = new Map(
    [...cluster.servers].map(([id, server]) => [id, ids.includes(id) ? failingWith(server, error) : server]),
  );
  return operationsOn(cluster, { logServers });
}

async function rebuildAcceptingLoss(operations: Cluster) {
  const logs = new Set([LOG]);
  const consent = { acceptLoss: logs, acceptUnproven: logs, oldMetaStoreDestroyed: true };
  return applied(operations, await planned(operations, { consent }), { into: new MemoryMetaStore() });
}

describe('accepting the loss of servers', () => {
  it('is refused before any fence is raised if other servers can still reach them', async () => {
    await expect(rebuildAcceptingLoss(cutOffFrom(['s2', 's3']))).rejects.toMatchObject({
      code: 'E_SERVER_ALIVE',
      context: { servers: ['s2', 's3'] },
    });
    expect((await cluster.server('s1').status()).generation?.number).toBe(1);
  });

  it('is refused when they reject the credentials, even if no other server can confirm that they are running', async () => {
    const nodeset = (await cluster.metaStore.get(LOG))?.segments[0]?.nodeset ?? [];
    const denied = cutOffFrom([...cluster.servers.keys()], 'denied');
    await expect(assertNotAlive(denied, nodeset)).rejects.toMatchObject({ code: 'E_SERVER_ALIVE' });
  });

  it('is allowed when one is stopped and the other runs on a new disk', async () => {
    cluster.server('s2').kill();
    cluster.server('s3').wipe();
    cluster.server('s3').restart();
    expect(await rebuildAcceptingLoss(cutOffFrom(['s3']))).toMatchObject([{ logId: LOG, writable: true }]);
  });
});

describe('an address that belongs to another server', () => {
  it('does not count as an answer from the configured server', async () => {
    const logServers = new Map(cluster.servers).set(serverId('s5'), cluster.server('s1'));
    const { servers } = await observe(operationsOn(cluster, { logServers }));
    expect(servers.at(-1)?.answer).toEqual({
      kind: 'silent',
      detail: 'its configured address belongs to s1',
    });
  });

  it('blocks changes if that server is in another cluster', async () => {
    const other = await TestCluster.empty({ clusterId: clusterId('00000000-0000-4000-8000-0000000000c2') });
    const logServers = new Map(cluster.servers).set(serverId('s5'), other.server('s5'));
    await expect(assertOneCluster({ clusterId: CLUSTER_ID, logServers })).rejects.toMatchObject({
      code: 'E_WRONG_CLUSTER',
    });
  });
});

it('fails the tail check when no server of the last loglet can be queried', async () => {
  const { logServers } = cutOffFrom(['s1', 's2', 's3'], 'denied');
  await expect(cluster.client({ logServers }).assertTailObservable()).rejects.toMatchObject({
    code: 'E_DENIED',
  });
  await cluster.client({ logServers: cutOffFrom(['s1', 's2']).logServers }).assertTailObservable();
});

it('refuses to create a log on fewer servers than the configured minimum', async () => {
  const nextRules = [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }] as const;
  const small = await TestCluster.empty({ servers: 2, nextRules });
  small.server('s2').wipe();
  small.server('s2').restart();
  await expect(small.client().create({ clusterId: CLUSTER_ID })).rejects.toMatchObject({
    code: 'E_NO_ADMISSIBLE_NODESET',
    hint: expect.stringContaining('vlog-dr admit --all --apply'),
  });
});
