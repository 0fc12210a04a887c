import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { encodeRegister } from '../../../../../src/core/codec/chain.ts';
import { clusterId, logId } from '../../../../../src/core/ids.ts';
import { type Chain, identityOf } from '../../../../../src/core/native/chain.ts';
import { compareAndSet } from '../../../../../src/log/metastore/zookeeper/compareAndSet.ts';
import { ZooKeeperRegisters } from '../../../../../src/log/metastore/zookeeper/registers.ts';
import { dropUnconfirmedWrites } from '../../../../../src/log/metastore/zookeeper/unconfirmed.ts';
import {
  ZooKeeperMetaStore,
  type ZooKeeperMetaStoreOptions,
} from '../../../../../src/log/metastore/zookeeper/zooKeeperMetaStore.ts';
import type { ZooKeeperSession } from '../../../../../src/log/zookeeper/session.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { aChain, CLUSTER, chainVersions, extended } from '../../../../support/chains.ts';
import { metaStoreContract } from '../../../../support/contract/metaStore.ts';
import { describeWith } from '../../../../support/programs.ts';
import { collect } from '../../../../support/snapshots.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

const LOG = logId('1');
/** Far below the default, so that the tests can reach the server's limit with short chains. */
const MAX_BUFFER_BYTES = 65_536;

describeWith('zookeeper', 'a ZooKeeper MetaStore', () => {
  let zookeeper: ZooKeeper;
  const stores: ZooKeeperMetaStore[] = [];
  beforeAll(async () => {
    zookeeper = await ZooKeeper.start({ maxBufferBytes: MAX_BUFFER_BYTES });
  });
  afterAll(async () => {
    await Promise.all(stores.map((store) => store.close()));
    await zookeeper?.stop();
  });

  function open(url: string, options: Partial<ZooKeeperMetaStoreOptions> = {}): ZooKeeperMetaStore {
    const store = new ZooKeeperMetaStore({ url, clusterId: CLUSTER, timeoutMs: 20_000, ...options });
    stores.push(store);
    return store;
  }

  async function withValues(chains: readonly Chain[]) {
    const url = zookeeper.url();
    const store = open(url);
    for (const [index, chain] of chains.entries()) {
      const previous = chains[index - 1];
      await store.compareAndSet(LOG, previous && identityOf(previous), chain);
    }
    return { url, store, session: zookeeper.session({ url }) };
  }

  async function deleteReceipts(session: ZooKeeperSession): Promise<void> {
    for (const name of (await session.children('/logs/1')) ?? []) await session.delete(`/logs/1/${name}`);
  }

  metaStoreContract('zookeeper', async () => {
    const url = zookeeper.url();
    return { store: open(url), another: async () => open(url), stop: async () => {} };
  });

  test('reports a conflict if the register is deleted and created again between the read and the write', async () => {
    const { store, session } = await withValues([aChain()]);
    const other = aChain({ trimPoint: 1n });
    let isRecreated = false;
    const racing = withMethods(session, {
      multi: async (operations) => {
        if (!isRecreated) {
          isRecreated = true;
          await deleteReceipts(session);
          await session.delete('/logs/1');
          await store.compareAndSet(LOG, undefined, other);
          expect((await session.stat('/logs/1'))?.version).toBe(0);
        }
        return await session.multi(operations);
      },
    });
    const chain = extended(aChain());
    const value = { chain, text: encodeRegister(LOG, chain) };
    const outcome = await compareAndSet(new ZooKeeperRegisters(racing, CLUSTER), identityOf(aChain()), value);
    expect(outcome).toEqual({ outcome: 'conflict', current: other });
    expect(await store.get(LOG)).toEqual(other);
  });

  test('writes a register whose receipts were deleted', async () => {
    const { store, session } = await withValues([aChain()]);
    await deleteReceipts(session);
    await store.compareAndSet(LOG, identityOf(aChain()), extended(aChain()));
    expect(await collect(store.history(LOG))).toEqual([aChain(), extended(aChain())]);
  });

  test('retains the newest 32 values', async () => {
    const chains = chainVersions(aChain(), 35);
    const { store } = await withValues(chains);
    expect(await collect(store.history(LOG, identityOf(aChain())))).toEqual(chains.slice(3));
  });

  test('reports a damaged value, and replaces it only if no value is expected', async () => {
    const { store, session } = await withValues([aChain()]);
    await session.set('/logs/1', Buffer.from('{"damaged"'));
    await expect(store.get(LOG)).rejects.toMatchObject({ failure: 'corrupt' });
    await expect(store.proveWritable(LOG)).rejects.toMatchObject({ failure: 'corrupt' });
    const next = extended(aChain());
    await expect(store.compareAndSet(LOG, identityOf(aChain()), next)).rejects.toMatchObject({
      failure: 'corrupt',
    });
    expect(await store.compareAndSet(LOG, undefined, next)).toEqual({ outcome: 'installed' });
    expect(await collect(store.history(LOG))).toEqual([aChain(), next]);
  });

  test("a survivor's copy keeps only the writes that are known to be committed", async () => {
    const [first, second] = chainVersions(aChain(), 2) as [Chain, Chain];
    const [confirmed, created] = ['2', '3'].map((name) => aChain({ logId: logId(name) })) as [Chain, Chain];
    const { store, session } = await withValues([first]);
    await store.compareAndSet(confirmed.logId, undefined, confirmed);
    // A writer that never learns its outcome does not write the copy into its receipt.
    const silent = withMethods(new ZooKeeperRegisters(session, CLUSTER), { writeCopy: async () => {} });
    await compareAndSet(silent, identityOf(first), { chain: second, text: encodeRegister(LOG, second) });
    await compareAndSet(silent, undefined, { chain: created, text: encodeRegister(created.logId, created) });

    const registers = new ZooKeeperRegisters(session, CLUSTER);
    expect(await dropUnconfirmedWrites(registers, MAX_BUFFER_BYTES)).toEqual([LOG, created.logId]);
    expect(await dropUnconfirmedWrites(registers, MAX_BUFFER_BYTES)).toEqual([]);
    expect(await store.list()).toEqual([LOG, confirmed.logId]);
    expect(await store.get(LOG)).toEqual(first);
  });

  test('adds the value of a writer that crashed to the history', async () => {
    const [first, second] = chainVersions(aChain(), 2) as [Chain, Chain];
    const { store, session } = await withValues([]);
    const silent = withMethods(new ZooKeeperRegisters(session, CLUSTER), { writeCopy: async () => {} });
    await compareAndSet(silent, undefined, { chain: first, text: encodeRegister(LOG, first) });
    await store.compareAndSet(LOG, identityOf(first), second);
    expect(await collect(store.history(LOG))).toEqual([first, second]);
  });

  test('refuses the registers of another cluster', async () => {
    const { url } = await withValues([aChain()]);
    const foreign = clusterId('00000000-0000-4000-8000-00000000beef');
    const store = open(url, { clusterId: foreign });
    const chain = aChain({ clusterId: foreign, logId: logId('2') });
    await expect(store.list()).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
    await expect(store.compareAndSet(chain.logId, undefined, chain)).rejects.toMatchObject({
      code: 'E_WRONG_CLUSTER',
    });
  });

  test('does not claim to be writable if the ACL forbids writes', async () => {
    const url = zookeeper.url('/owned');
    await open(url, { auth: { username: 'dr', password: 'right' } }).compareAndSet(LOG, undefined, aChain());
    const other = open(url, { auth: { username: 'dr', password: 'wrong' } });
    await expect(other.proveWritable(LOG)).rejects.toMatchObject({ failure: 'denied' });
  });

  describe('a chain that exceeds jute.maxbuffer', () => {
    const long = chainVersions(aChain(), 250).at(-1) as Chain;

    test('is stored in the compact form if the limit is configured', async () => {
      const store = open(zookeeper.url(), { maxBufferBytes: MAX_BUFFER_BYTES });
      expect(encodeRegister(LOG, long).length).toBeGreaterThan(MAX_BUFFER_BYTES);
      await store.proveWritable(LOG, long);
      await store.compareAndSet(LOG, undefined, long);
      expect(await store.get(LOG)).toEqual(long);
    });

    test('fails the check before a seal if the limit is not configured', async () => {
      await expect(open(zookeeper.url()).proveWritable(LOG, long)).rejects.toMatchObject({
        code: 'E_CHAIN_TOO_LARGE',
      });
    });
  });

  describe('a write without a reply', () => {
    /** Proxies the server, and cuts the connection at the first request that carries a register. */
    async function cutAtWrite(url: string, lost: 'request' | 'reply'): Promise<string> {
      let hasCut = false;
      const proxy = createServer((client) => {
        const server = connect(zookeeper.members[0]?.port ?? 0, '127.0.0.1');
        let isCutting = false;
        for (const socket of [client, server])
          socket.on('error', () => {}).on('close', () => [client, server].map((one) => one.destroy()));
        client.on('data', (chunk) => {
          isCutting = !hasCut && chunk.includes('"segments"');
          hasCut ||= isCutting;
          if (isCutting && lost === 'request') client.destroy();
          else server.write(chunk);
        });
        server.on('data', (chunk) => (isCutting ? client.destroy() : client.write(chunk)));
      });
      await once(proxy.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void proxy.close());
      return url.replace(/:\d+/, `:${(proxy.address() as AddressInfo).port}`);
    }

    test('counts as installed if its receipt exists', async () => {
      const { url, store } = await withValues([aChain()]);
      const cut = open(await cutAtWrite(url, 'reply'));
      expect(await cut.compareAndSet(LOG, identityOf(aChain()), extended(aChain()))).toEqual({
        outcome: 'installed',
      });
      expect(await collect(store.history(LOG))).toEqual([aChain(), extended(aChain())]);
    });

    test('has an unknown outcome if the register is unchanged, and is not sent again', async () => {
      const { url, store } = await withValues([aChain()]);
      const cut = open(await cutAtWrite(url, 'request'));
      await expect(cut.compareAndSet(LOG, identityOf(aChain()), extended(aChain()))).rejects.toMatchObject({
        failure: 'outcomeUnknown',
      });
      expect(await store.get(LOG)).toEqual(aChain());
    });
  });
});
