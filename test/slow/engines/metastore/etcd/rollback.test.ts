import { cp, rm } from 'node:fs/promises';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { logId } from '../../../../../src/core/ids.ts';
import { type Chain, identityOf } from '../../../../../src/core/native/chain.ts';
import { EtcdBatches } from '../../../../../src/log/metastore/etcd/batching.ts';
import type { EtcdMetaStore } from '../../../../../src/log/metastore/etcd/etcdMetaStore.ts';
import { aChain, chainVersions, extended } from '../../../../support/chains.ts';
import { base64, Etcd } from '../../../../support/etcd.ts';
import { EtcdProxy, type Fate, isChange } from '../../../../support/etcdProxy.ts';
import { longChain } from '../../../../support/longChains.ts';
import { describeWith } from '../../../../support/programs.ts';
import { collect } from '../../../../support/snapshots.ts';

const LOG = logId('1');

describeWith('etcd', 'an etcd that was rolled back or compacted', () => {
  let etcd: Etcd;
  let proxy: EtcdProxy;
  beforeAll(async () => {
    etcd = await Etcd.start({ members: 1 });
    proxy = await EtcdProxy.before(etcd.endpoints[0] ?? '');
  });
  afterAll(async () => {
    await etcd?.stop();
    await proxy?.stop();
  });

  const append = async (store: EtcdMetaStore, chains: readonly Chain[], from?: Chain) => {
    let last = from;
    for (const chain of chains) {
      const expected = last && identityOf(last);
      expect(await store.compareAndSet(LOG, expected, chain)).toEqual({ outcome: 'installed' });
      last = chain;
    }
  };

  const revisionOf = async (prefix: string) =>
    (
      await etcd.call<{ kvs: { mod_revision: string }[] }>('/v3/kv/range', {
        key: base64(`${prefix}/logs/1`),
      })
    ).kvs[0]?.mod_revision;

  test('detects a different value at the same revision, both in a write and in the history', async () => {
    const prefix = '/stale';
    const store = etcd.store({ prefix });
    const old = chainVersions(aChain(), 6);
    const data = etcd.dataDirOf('m1');
    await append(store, old.slice(0, 3));
    await etcd.kill('m1');
    await cp(data, `${data}.old`, { recursive: true });
    await etcd.begin('m1');
    await append(store, old.slice(3), old[2]);
    const revision = await revisionOf(prefix);

    const forked = [extended(old[2] as Chain, 3n)];
    forked.push(extended(forked[0] as Chain), extended(extended(forked[0] as Chain)));
    const beginAnew = async () => {
      await etcd.kill('m1');
      await rm(data, { recursive: true });
      await cp(`${data}.old`, data, { recursive: true });
      await etcd.begin('m1');
      await append(etcd.store({ prefix }), forked, old[2]);
    };

    const [last] = await collect(store.history(LOG, identityOf(old[4] as Chain)));
    expect(last).toEqual(old[5]);
    // Roll etcd back after the writer has read the register, but before its write arrives.
    proxy.fateOf = async (path, body): Promise<Fate> => {
      if (isChange(path, body)) {
        proxy.fateOf = () => 'answer';
        await beginAnew();
      }
      return 'answer';
    };
    const writer = etcd.store({ prefix, endpoints: [proxy.url], requestTimeoutMs: 20_000 });
    const outcome = await writer.compareAndSet(LOG, identityOf(old[5] as Chain), extended(old[5] as Chain));
    expect(outcome).toEqual({ outcome: 'conflict', current: forked[2] });
    expect(await revisionOf(prefix)).toBe(revision);
    // Version 6 exists again, but with different contents.
    expect(await collect(store.history(LOG, identityOf(old[5] as Chain)))).toEqual([forked[2]]);
  });

  test('downloads a large register again only if it has changed, even if its revision is the same', async () => {
    const prefix = '/large';
    const first = longChain(500);
    const data = etcd.dataDirOf('m1');
    await append(etcd.store({ prefix }), [first]);
    await etcd.kill('m1');
    await cp(data, `${data}.large`, { recursive: true });
    await etcd.begin('m1');
    const [lost, forked] = [extended(first, 1n), extended(first, 2n)];
    const writer = etcd.store({ prefix });
    await append(writer, [lost], first);
    const revision = await revisionOf(prefix);
    const reader = etcd.store({ prefix });
    expect(await reader.get(LOG)).toEqual(lost);
    const downloads = vi.spyOn(EtcdBatches.prototype, 'readEither');
    onTestFinished(() => downloads.mockRestore());
    expect(await reader.get(LOG)).toEqual(lost);
    expect(await downloads.mock.results[0].value).toEqual({ holds: true, values: [] });
    expect(await writer.get(LOG)).toEqual(lost);
    expect(await downloads.mock.results[1].value).toEqual({ holds: true, values: [] });

    await etcd.kill('m1');
    await rm(data, { recursive: true });
    await cp(`${data}.large`, data, { recursive: true });
    await etcd.begin('m1');
    await append(etcd.store({ prefix }), [forked], first);
    expect(await revisionOf(prefix)).toBe(revision);
    expect(await reader.get(LOG)).toEqual(forked);
    expect(await writer.get(LOG)).toEqual(forked);

    // An edit by hand leaves the identity key as it was.
    const key = base64(`${prefix}/logs/1`);
    await etcd.call('/v3/kv/put', { key, value: base64('damaged') });
    await expect(reader.get(LOG)).rejects.toMatchObject({ failure: 'corrupt' });
    await etcd.call('/v3/kv/deleterange', { key });
    expect(await reader.get(LOG)).toBeUndefined();
  });

  test('omits compacted versions from the history and returns all newer ones', async () => {
    const prefix = '/compacted';
    const store = etcd.store({ prefix });
    const chains = chainVersions(aChain(), 6);
    await append(store, chains.slice(0, 5));
    await etcd.call('/v3/kv/compaction', { revision: await revisionOf(prefix), physical: true });
    await append(store, chains.slice(5), chains[4]);
    expect(await collect(store.history(LOG))).toEqual(chains.slice(4));
    expect(await collect(store.history(LOG, identityOf(chains[1] as Chain)))).toEqual(chains.slice(4));
  });

  test('treats a deleted register as empty and restarts its history', async () => {
    const prefix = '/deleted';
    const store = etcd.store({ prefix });
    await append(store, chainVersions(aChain(), 2));
    await etcd.call('/v3/kv/deleterange', { key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) });
    expect(await store.get(LOG)).toBeUndefined();
    expect(await store.list()).toEqual([]);
    await append(store, [aChain({ trimPoint: 1n })]);
    expect(await collect(store.history(LOG))).toEqual([aChain({ trimPoint: 1n })]);
  });
});
