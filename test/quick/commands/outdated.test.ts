import { describe, expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import type { Chain } from '../../../src/core/native/chain.ts';
import { FIRST_GENERATION, type Generation } from '../../../src/core/native/generation.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { currentRegister } from '../../../src/engines/native/registers/currentRegister.ts';
import { observeSeal } from '../../../src/engines/native/registers/seal.ts';
import { MemoryChainCache } from '../../support/chainCache.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

async function codes(ops: Cluster): Promise<string[]> {
  return (await assess(ops)).findings.filter((one) => one.severity !== 'info').map((one) => one.code);
}

/** Does the same as `rebuild-metastore --from-loglets --apply` without consent flags. */
async function rebuild(ops: Cluster) {
  const into = ops.metaStore;
  return applied(ops, await planned(ops, { into }), { into });
}

async function registerIn(cluster: TestCluster): Promise<Chain> {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('the register is empty');
  return chain;
}

async function putBack(cluster: TestCluster, chain: Chain): Promise<void> {
  cluster.metaStore.lose();
  await cluster.metaStore.compareAndSet(LOG, undefined, chain);
}

describe('a register that a later recovery fenced', () => {
  const raised: Generation = { number: 3, recoveryId: recoveryId('01JZZZZZZZZZZZZZZZZZZZZZZZ') };

  test.each(['all servers', 'one server'])(
    'is reported as stale and fixed by a rebuild without consent when the fence reached %s',
    async (where) => {
      const cluster = await TestCluster.start();
      const ops = operationsOn(cluster);
      await cluster.client().append(payloads('a'));
      const servers = [...cluster.servers.values()];
      for (const server of where === 'one server' ? servers.slice(0, 1) : servers) await server.adopt(raised);
      await expect(observeReconfigure(ops, LOG, {})).rejects.toMatchObject({ code: 'E_STALE_GENERATION' });
      const { findings } = await assess(ops);
      expect(findings[0]).toMatchObject({
        code: 'METASTORE_STALE',
        severity: 'critical',
        logId: '1',
        next: nextCommand('rebuild-metastore', '--from-loglets'),
      });
      expect(await rebuild(ops)).toMatchObject([{ verdict: 'proven', writable: true }]);
      expect(await codes(ops)).toEqual([]);
      await cluster.client().reconfigure();
      await cluster.client().append(payloads('b'));
      expect(await texts(cluster.client())).toEqual(['a', 'b']);
    },
  );

  test('is reported as stale and fixed by a rebuild when that recovery has the same generation number', async () => {
    const cluster = await TestCluster.start();
    const ops = operationsOn(cluster);
    cluster.metaStore.lose();
    await rebuild(ops);
    const { number } = (await registerIn(cluster)).generation;
    for (const server of cluster.servers.values()) await server.adopt({ ...raised, number });
    expect(await codes(ops)).toEqual(['METASTORE_STALE']);
    await rebuild(ops);
    expect(await codes(ops)).toEqual([]);
    await cluster.client().reconfigure();
  });
});

describe('two operators who planned at the same time', () => {
  test('the second plan is rejected and changes nothing', async () => {
    const cluster = await TestCluster.start();
    const ops = operationsOn(cluster);
    await cluster.client().append(payloads('a'));
    cluster.metaStore.lose();
    const into = ops.metaStore;
    const [first, second] = [await planned(ops, { into }), await planned(ops, { into })];
    await applied(ops, first, { into });
    await expect(applied(ops, second, { into })).rejects.toMatchObject({
      code: 'E_PLAN_OUT_OF_DATE',
      message: expect.stringContaining('Nothing was changed'),
    });
    for (const server of cluster.servers.values())
      expect((await server.status()).generation).toEqual(first.generation);
    expect(await codes(ops)).toEqual([]);
    await cluster.client().reconfigure();
  });
});

describe('an outdated register whose newer loglet is on unreachable servers', () => {
  /**
   * Moves the log of a seven-server cluster to a new nodeset, kills the servers of that nodeset, and restores
   * the register from before the move.
   */
  async function setBack(chainCache?: MemoryChainCache) {
    const cluster = await TestCluster.start({ servers: 7, snapshots: 'off' });
    const ops = operationsOn(cluster, chainCache && { chainCache });
    const client = cluster.client(chainCache && { chainCache });
    await client.append(payloads('a'));
    const old = await registerIn(cluster);
    const before = (await cluster.members()).map((server) => server.serverId);
    await client.reconfigure({ exclude: before.slice(0, 2) });
    await client.append(payloads('b'));
    const newer = (await cluster.members()).map((server) => server.serverId);
    for (const id of newer) cluster.server(id).kill();
    await putBack(cluster, old);
    return { cluster, ops, newer };
  }

  test('is detected from the local chain cache, which prevents a seal or a fork', async () => {
    const { cluster, ops, newer } = await setBack(new MemoryChainCache());
    expect(await codes(ops)).toContain('METASTORE_STALE');
    await expect(observeReconfigure(ops, LOG, {})).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
    await expect(observeSeal(ops, { logId: LOG })).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
    await expect(currentRegister(ops, LOG)).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
    for (const id of newer) cluster.server(id).restart();
    await rebuild(ops);
    expect(await texts(cluster.client())).toEqual(['a', 'b']);
  });
});

test('reports a register from before a trim as stale, and a rebuild restores the trim point without consent', async () => {
  const cluster = await TestCluster.start({ snapshots: 'off' });
  const { snapshots: _, ...ops } = operationsOn(cluster);
  await cluster.client().append(payloads('a', 'b'));
  const old = await registerIn(cluster);
  await cluster.client().trim(1n);
  expect(await codes(ops)).not.toContain('METASTORE_STALE');
  await putBack(cluster, old);
  expect(await codes(ops)).toContain('METASTORE_STALE');
  await expect(currentRegister(ops, LOG)).rejects.toThrow('has recorded a trim to 1');
  expect(await rebuild(ops)).toMatchObject([{ verdict: 'proven', writable: true }]);
  expect(await codes(ops)).not.toContain('METASTORE_STALE');
  expect((await registerIn(cluster)).trimPoint).toBe(1n);
});

test('does not treat a register as outdated because of a successor that a recovery abandoned with consent', async () => {
  const cluster = await TestCluster.start({ servers: 7 });
  const chainCache = new MemoryChainCache();
  const ops = operationsOn(cluster, { chainCache });
  const client = cluster.client({ chainCache });
  await client.append(payloads('a'));
  const first = (await cluster.members()).map((server) => server.serverId);
  await client.reconfigure({ exclude: first });
  await client.append(payloads('given up'));
  const gone = (await cluster.members()).map((server) => server.serverId);
  for (const id of gone) cluster.server(id).kill();
  cluster.metaStore.lose();
  const into = ops.metaStore;
  const consent = { acceptLoss: new Set([LOG]), acceptUnproven: new Set([LOG]), oldMetaStoreDestroyed: true };
  await applied(ops, await planned(ops, { into, consent }), { into });
  expect(await currentRegister(ops, LOG)).toEqual(await registerIn(cluster));
  for (const id of gone) cluster.server(id).restart();
  expect(await codes(ops)).not.toContain('METASTORE_STALE');
  expect(await currentRegister(ops, LOG)).toEqual(await registerIn(cluster));
  await cluster.client().append(payloads('b'));
});

test('a rebuild saves the new chain in the local chain cache', async () => {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster, { chainCache: new MemoryChainCache() });
  cluster.metaStore.lose();
  await rebuild(ops);
  expect(await ops.chainCache?.load(LOG)).toEqual(await registerIn(cluster));
});

describe('the local chain cache causes no false alarm on a healthy cluster', () => {
  test.each<[string, (chain: Chain) => Chain]>([
    ['older than the register', (chain) => chain],
    ['from another cluster', (chain) => ({ ...chain, version: 9, clusterId: 'other' as Chain['clusterId'] })],
  ])('when the cached chain is %s', async (_, change) => {
    const cluster = await TestCluster.start();
    const chainCache = new MemoryChainCache();
    await chainCache.save(change(await registerIn(cluster)));
    await cluster.client().append(payloads('a'));
    await cluster.client().reconfigure();
    const ops = operationsOn(cluster, { chainCache });
    expect((await assess(ops)).verdict).toBe('ok');
    expect(await currentRegister(ops, LOG)).toMatchObject({ version: 2, generation: FIRST_GENERATION });
  });

  test('when the cached chain is damaged', async () => {
    const cluster = await TestCluster.start();
    const { PortError } = await import('../../../src/core/errors.ts');
    const load = async () => {
      throw new PortError('corrupt', { subject: 'chain cache load', message: 'no chain' });
    };
    const ops = operationsOn(cluster, { chainCache: Object.assign(new MemoryChainCache(), { load }) });
    expect((await assess(ops)).verdict).toBe('ok');
    expect(await currentRegister(ops, LOG)).toMatchObject({ version: 1 });
  });
});

test('recommends a rebuild that restores the first segment of a log when its servers come back', async () => {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster);
  await cluster.client().append(payloads('a'));
  await cluster.client().reconfigure();
  await cluster.client().append(payloads('b'));
  // This is the chain that a recovery writes if it finds no evidence of the first segment.
  const chain = await registerIn(cluster);
  await putBack(cluster, { ...chain, segments: chain.segments.slice(1) });
  expect((await assess(ops)).next?.command).toEqual(nextCommand('rebuild-metastore', '--from-loglets'));
  await rebuild(ops);
  expect(await codes(ops)).toEqual([]);
  expect(await texts(cluster.client())).toEqual(['a', 'b']);
});
