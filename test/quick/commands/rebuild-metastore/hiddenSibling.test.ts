import { describe, expect, it } from 'vitest';
import { serverId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { LOG, payloads, TestCluster, type World } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

let cluster: TestCluster;

/** Seven servers, and a log with one entry on s1, s2 and s3. */
async function start(world: World = {}): Promise<void> {
  const durability = world.durability ?? { kind: 'all' };
  const nextRules = [{ durability, minNodesetSize: 3, minZones: 0 }];
  cluster = await TestCluster.empty({ servers: 7, nextRules, ...world });
  await cluster.client().create({ clusterId: cluster.clusterId, servers: ids('s1 s2 s3') });
  await cluster.client().append(payloads('first'));
}

function ids(names: string) {
  return names.split(' ').filter(Boolean).map(serverId);
}

/** Stops exactly these servers. */
function setDown(names: string): void {
  for (const server of cluster.servers.values()) {
    if (ids(names).includes(server.serverId)) server.kill();
    else if (!server.running) server.restart();
  }
}

async function moveTo(names: string, metaStore = cluster.metaStore): Promise<void> {
  const client = cluster.client({ metaStore });
  await client.reconfigure({ servers: ids(names) });
  await client.append(payloads(`on ${names}`));
}

/**
 * Moves the log to s4, s5 and s6 while s1 and s2 are down. Returns a copy of the MetaStore from before the
 * move.
 */
async function moveUnseen(): Promise<MemoryMetaStore> {
  const copy = new MemoryMetaStore();
  await copy.compareAndSet(LOG, undefined, (await cluster.metaStore.get(LOG)) as Chain);
  setDown('s1 s2');
  await moveTo('s4 s5 s6');
  return copy;
}

async function rebuildPlan() {
  return (await planned(operationsOn(cluster))).logs[0];
}

describe('a log that was continued from an old copy of the MetaStore', () => {
  it('does not delete the loglets of the other side as orphans', async () => {
    await start();
    const copy = await moveUnseen();
    await moveTo('s4 s5 s6');
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7', copy);
    setDown('');
    expect(await cluster.client({ metaStore: copy }).collectOrphans()).toEqual([]);
    expect(await cluster.loglets('s4')).toHaveLength(2);
  });

  it('is unproven while the servers of the other side are unreachable, and forked when they return', async () => {
    await start();
    const copy = await moveUnseen();
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7', copy);
    expect(await rebuildPlan()).toMatchObject({
      verdict: 'unproven',
      needs: ['--accept-unproven 1'],
      problems: [{ kind: 'fork may be hidden' }],
      wouldSettle: [['s3'], ['s4'], ['s5'], ['s6']],
      loss: { possiblyLost: [{ from: 1n }] },
    });
    setDown('');
    expect((await rebuildPlan())?.problems).toMatchObject([{ kind: 'fork' }]);
  });

  it('stays unproven after further reconfigurations, including one that reaches the other side', async () => {
    await start();
    const copy = await moveUnseen();
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7', copy);
    await moveTo('s1 s2 s7', copy);
    setDown('');
    await moveTo('s1 s2 s7', copy);
    setDown('s3 s4 s5 s6');
    expect(await rebuildPlan()).toMatchObject({ verdict: 'unproven', wouldSettle: [['s4'], ['s5'], ['s6']] });
  });

  it('is unproven when a server of the other side answered with a new disk', async () => {
    await start();
    const copy = await moveUnseen();
    for (const id of ids('s3 s4')) cluster.server(id).wipe();
    setDown('s5 s6');
    await moveTo('s1 s2 s7', copy);
    expect(await rebuildPlan()).toMatchObject({ verdict: 'unproven', wouldSettle: [['s5'], ['s6']] });
  });

  it('is proven in later plans once the operator has accepted the risk', async () => {
    await start();
    const copy = await moveUnseen();
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7', copy);
    const into = new MemoryMetaStore();
    const operations = operationsOn(cluster);
    const consent = { acceptUnproven: new Set([LOG]) };
    await applied(operations, await planned(operations, { consent }), { into });
    expect((await planned(operations, { into })).logs[0]?.verdict).toBe('proven');
  });

  it('cannot hide the snapshots of the other side by raising its version with a trim', async () => {
    await start({ snapshots: 'required' });
    await moveTo('s1 s2 s3');
    const copy = await moveUnseen();
    for (const id of ids('s3 s4 s5 s6')) cluster.server(id).wipe();
    setDown('');
    await expect(moveTo('s1 s2 s7', copy)).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
    await cluster.client({ metaStore: copy }).trim(1n);
    await expect(moveTo('s1 s2 s7', copy)).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
    expect(await rebuildPlan()).toMatchObject({
      verdict: 'unproven',
      loss: { possiblyLost: [{ from: 2n }] },
    });
  });

  it('is not reconfigured by a client that reaches a server of the other side', async () => {
    await start();
    const copy = await moveUnseen();
    setDown('s3 s4 s5');
    await expect(moveTo('s1 s2 s7', copy)).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
  });
});

describe('an ordinary recovery stays proven', () => {
  it('when the servers failed after the last reconfiguration', async () => {
    await start();
    setDown('s3');
    await moveTo('s1 s2 s7');
    setDown('s3 s4 s5 s6');
    expect((await rebuildPlan())?.verdict).toBe('proven');
  });

  it('when the reconfiguration found the last loglet open on a commit quorum', async () => {
    await start({ durability: { kind: 'majority' } });
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7');
    expect((await rebuildPlan())?.verdict).toBe('proven');
  });

  it('when a later reconfiguration has checked the servers that were unreachable', async () => {
    await start();
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7');
    expect((await rebuildPlan())?.verdict).toBe('unproven');
    setDown('s3');
    await moveTo('s1 s2 s7');
    setDown('s3 s4 s5 s6');
    expect((await rebuildPlan())?.verdict).toBe('proven');
  });

  it('when snapshots are required and the repository is available', async () => {
    await start({ snapshots: 'required' });
    setDown('s3 s4 s5 s6');
    await moveTo('s1 s2 s7');
    expect((await rebuildPlan())?.verdict).toBe('proven');
  });

  it('when an earlier recovery ended the loglet with the consent of the operator', async () => {
    await start();
    setDown('s3 s4 s5 s6');
    const into = new MemoryMetaStore();
    const consent = { acceptUnproven: new Set([LOG]), oldMetaStoreDestroyed: true };
    const operations = operationsOn(cluster);
    await applied(operations, await planned(operations, { consent }), { into });
    expect((await rebuildPlan())?.verdict).toBe('proven');
  });
});
