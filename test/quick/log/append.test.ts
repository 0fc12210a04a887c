import { describe, expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { PortError } from '../../../src/core/errors.ts';
import { clusterId } from '../../../src/core/ids.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import { MemoryChainCache } from '../../support/chainCache.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { operationsOn } from '../../support/recovery.ts';

const failsWith = (code: string) => expect.objectContaining({ code });

describe('appends of one client', () => {
  test('appear in the log exactly once and in call order, even across reconfigurations', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    const expected = Array.from({ length: 200 }, (_, index) => `e${index}`);
    const appends = expected.map(async (text, index) => {
      if (index % 50 === 25) void cluster.client().reconfigure();
      return log.append(payloads(text));
    });
    const results = await Promise.all(appends);
    expect(new Set(results.map((one) => one.outcome))).toEqual(new Set(['acknowledged']));
    await cluster.client().reconfigure();
    for (let round = 0; round < 3; round += 1) await log.append(payloads(`r${round}`));
    expect(await texts(log)).toEqual([...expected, 'r0', 'r1', 'r2']);
  });

  test('succeed for an empty batch, even if the log does not exist', async () => {
    const cluster = await TestCluster.empty();
    expect(await cluster.client().append([])).toEqual({ outcome: 'acknowledged', positions: [] });
  });

  test('fail with E_USAGE when they far exceed the batch limit', async () => {
    const cluster = await TestCluster.empty();
    const many = new Array<Uint8Array>(200_000).fill(new Uint8Array(1));
    await expect(cluster.client().append(many)).rejects.toEqual(failsWith('E_USAGE'));
  });

  test('fail with E_UNKNOWN_LOG when the log does not exist', async () => {
    const cluster = await TestCluster.empty();
    await expect(cluster.client().append(payloads('a'))).rejects.toEqual(failsWith('E_UNKNOWN_LOG'));
  });

  test('fail with E_METASTORE_LOST when the register is missing but servers hold the log', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a'));
    const elsewhere = cluster.client({ metaStore: new MemoryMetaStore() });
    await expect(elsewhere.append(payloads('b'))).rejects.toEqual(failsWith('E_METASTORE_LOST'));
    await expect(elsewhere.refresh()).rejects.toEqual(failsWith('E_METASTORE_LOST'));
    // If clusters share a MetaStore, a client with the wrong cluster id finds no register either.
    const stranger = cluster.client({ metaStore: new MemoryMetaStore(), clusterId: clusterId('another') });
    await expect(stranger.append(payloads('b'))).rejects.toEqual(failsWith('E_WRONG_CLUSTER'));
    for (const server of cluster.servers.values()) server.kill();
    await expect(elsewhere.append(payloads('b'))).rejects.toEqual(failsWith('E_UNKNOWN_LOG'));
  });

  test('continue after a reconfiguration when the sequencer has died', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a'));
    (await cluster.sequencer()).kill();
    expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect(await texts(log)).toEqual(['a', 'b']);
  });

  test.each([3, 4])(
    'continue at once when one of %i disks is full, and its server gets no new loglets until it has room',
    async (servers) => {
      const cluster = await TestCluster.start({ servers });
      const asked: string[] = [];
      const metaStore = around(cluster.metaStore, (name, call) => {
        asked.push(name);
        return call();
      });
      const log = cluster.client({ metaStore });
      await log.append(payloads('a'));
      const [, full] = await cluster.members();
      if (full === undefined) throw new Error('a nodeset of one');
      full.disk.room = 'none';
      asked.length = 0;
      const before = cluster.clock.now();
      expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
      // Only timers advance virtual time, so no timeout expired. A single reconfiguration was enough.
      expect(cluster.clock.now() - before).toBe(0);
      expect(asked).toEqual(['get', 'proveWritable', 'compareAndSet']);
      const nodesetNow = async () => lastSegment(await log.chain()).nodeset.map(({ serverId }) => serverId);
      for (let round = 0; round < 4; round += 1) {
        expect(await nodesetNow()).not.toContain(full.serverId);
        await log.reconfigure();
      }
      const { findings } = await assess(operationsOn(cluster));
      expect(findings.map(({ code, servers }) => [code, servers])).toContainEqual([
        'DISK_FILLING',
        [full.serverId],
      ]);
      full.disk.room = undefined;
      for (let round = 0; round < 4 && !(await nodesetNow()).includes(full.serverId); round += 1)
        await log.reconfigure();
      expect(await nodesetNow()).toContain(full.serverId);
    },
  );

  test('continue when the sequencer has restarted', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a'));
    (await cluster.sequencer()).restart();
    expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
  });

  test('fail, and are reported as definitely not stored, when both the sequencer and the MetaStore are down', async () => {
    const cluster = await TestCluster.start();
    let isDown = false;
    const metaStore = around(cluster.metaStore, (name, call) =>
      isDown ? Promise.reject(new PortError('unavailable', { subject: name, message: 'down' })) : call(),
    );
    const log = cluster.client({ metaStore });
    await log.append(payloads('a'));
    isDown = true;
    (await cluster.sequencer()).kill();
    await expect(log.append(payloads('b'))).rejects.toMatchObject({
      code: 'E_APPEND_FAILED',
      message: expect.stringMatching(
        /^1 entry is definitely not in log 1, and may be appended again\. [A-Z].*[^.]\.$/,
      ),
    });
    isDown = false;
    expect(await log.append(payloads('c'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect(await texts(log)).toEqual(['a', 'c']);
  });

  test('use the cached chain when the client starts while the MetaStore is down', async () => {
    const cluster = await TestCluster.start();
    const cache = new MemoryChainCache();
    await cluster.client({ chainCache: cache }).append(payloads('a'));
    const metaStore = around(cluster.metaStore, (name) =>
      Promise.reject(new PortError('unavailable', { subject: name, message: 'down' })),
    );
    const fresh = cluster.client({ metaStore, chainCache: cache });
    expect(await fresh.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect(await texts(fresh)).toEqual(['a', 'b']);
  });

  test('use the cached chain when the register is older than the cache', async () => {
    const cluster = await TestCluster.start();
    const cache = new MemoryChainCache();
    const old = await cluster.metaStore.get(LOG);
    await cluster.client({ chainCache: cache }).reconfigure();
    const metaStore = around(cluster.metaStore, (name, call) =>
      name === 'get' ? Promise.resolve(old) : call(),
    );
    const fresh = cluster.client({ metaStore, chainCache: cache });
    await expect(fresh.reconfigure()).rejects.toEqual(failsWith('E_STALE_REGISTER'));
    expect(await fresh.append(payloads('a'))).toEqual({ outcome: 'acknowledged', positions: [0n] });
  });
});

describe('an append whose outcome is unknown', () => {
  test('is acknowledged when the loglet ends above its position', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a'));
    await killOther(cluster);
    // The sequencer times out and stops. The surviving servers hold the entry, so it is kept.
    expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect(await texts(log)).toEqual(['a', 'b']);
  });

  test('is retried when the loglet ends below its position', async () => {
    const cluster = await TestCluster.start();
    const logServers = await returningAtSeal(cluster);
    const log = cluster.client({ logServers });
    expect(await log.append(payloads('b', 'c'))).toEqual({ outcome: 'acknowledged', positions: [0n, 1n] });
    expect((await cluster.metaStore.get(LOG))?.segments.map((segment) => segment.end)).toEqual([
      0n,
      undefined,
    ]);
    expect(await texts(log)).toEqual(['b', 'c']);
  });

  test('fails with E_APPEND_FAILED when the loglet ends below its position and retries are disabled', async () => {
    const cluster = await TestCluster.start();
    const logServers = await returningAtSeal(cluster);
    const log = cluster.client({ logServers, append: { retryUnknown: false } });
    await expect(log.append(payloads('b'))).rejects.toEqual(failsWith('E_APPEND_FAILED'));
    expect(await texts(log)).toEqual([]);
  });

  test('stays unknown, with its positions, for a client that may not reconfigure', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client({ append: { mayReconfigure: false } });
    await killOther(cluster);
    const result = await log.append(payloads('a'));
    expect(result).toMatchObject({ outcome: 'unknown', positions: [0n], acknowledged: 0 });
    if (result.outcome !== 'unknown') return;
    expect(await log.finalEnd(result.logletId)).toBe('notYet');
    await cluster.client().reconfigure();
    expect(await log.finalEnd(result.logletId)).toEqual({ end: 1n });
  });

  test('is not settled by a successor that is installed but not yet active', async () => {
    const cluster = await TestCluster.start();
    await killOther(cluster);
    const told = await cluster.client({ append: { mayReconfigure: false } }).append(payloads('a'));
    if (told.outcome !== 'unknown') throw new Error(`the outcome is ${told.outcome}`);
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) =>
        name === 'activate'
          ? Promise.reject(new PortError('unavailable', { subject: name, message: 'no answer' }))
          : call(),
      ),
    );
    await cluster
      .client({ logServers })
      .reconfigure()
      .catch(() => {});
    expect((await cluster.metaStore.get(LOG))?.version).toBe(2);
    expect(await cluster.client().finalEnd(told.logletId)).toBe('notYet');
    await cluster.client().complete();
    expect(await cluster.client().finalEnd(told.logletId)).toEqual({ end: 1n });
  });

  test('stays unknown and is not sent again when the reply of the sequencer is lost', async () => {
    const cluster = await TestCluster.start();
    let sent = 0;
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) => {
        if (name !== 'append') return call();
        sent += 1;
        return Promise.resolve(call()).then(() => {
          throw new PortError('outcomeUnknown', { subject: name, message: 'reset' });
        });
      }),
    );
    const log = cluster.client({ logServers });
    expect(await log.append(payloads('a'))).toMatchObject({ outcome: 'unknown', positions: [] });
    expect(sent).toBe(1);
    expect(await texts(log)).toEqual(['a']);
  });
});

/** Kills a member other than the sequencer. Under the policy `all`, appends then wait for that member. */
async function killOther(cluster: TestCluster) {
  const sequencer = await cluster.sequencer();
  const other = (await cluster.members()).find((member) => member !== sequencer);
  other?.kill();
  return other;
}

/** Kills a member so that it misses the next entry, and restarts it when the loglet is about to be sealed. */
async function returningAtSeal(cluster: TestCluster): Promise<Map<LogServer['serverId'], LogServer>> {
  const other = await killOther(cluster);
  return seenThrough(cluster.servers, (server) =>
    around(server, (name, call) => {
      if (name === 'status' && other?.running === false) other.restart();
      return call();
    }),
  );
}
