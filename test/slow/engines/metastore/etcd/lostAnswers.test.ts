import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { logId } from '../../../../../src/core/ids.ts';
import { type Chain, identityOf } from '../../../../../src/core/native/chain.ts';
import { EtcdMetaStore } from '../../../../../src/log/metastore/etcd/etcdMetaStore.ts';
import { aChain, chainVersions, extended } from '../../../../support/chains.ts';
import { Etcd } from '../../../../support/etcd.ts';
import { EtcdProxy, isChange } from '../../../../support/etcdProxy.ts';
import { describeWith } from '../../../../support/programs.ts';
import { collect } from '../../../../support/snapshots.ts';

const LOG = logId('1');

describeWith('etcd', 'a compare-and-set whose response is lost', () => {
  let etcd: Etcd;
  let proxy: EtcdProxy;
  let prefixes = 0;
  beforeAll(async () => {
    etcd = await Etcd.start({ members: 1 });
    proxy = await EtcdProxy.before(etcd.endpoints[0] ?? '');
  });
  afterAll(async () => {
    await etcd?.stop();
    await proxy?.stop();
  });

  /**
   * Returns a client that uses the proxy (`far`) and a direct one (`near`). The register holds the first of
   * three versions.
   */
  async function clients(): Promise<{ far: EtcdMetaStore; near: EtcdMetaStore; chains: Chain[] }> {
    prefixes += 1;
    const prefix = `/lost/${prefixes}`;
    proxy.fateOf = () => 'answer';
    proxy.done = async () => undefined;
    const near = etcd.store({ prefix });
    const far = etcd.store({ prefix, endpoints: [proxy.url] });
    const chains = chainVersions(aChain(), 3);
    await near.compareAndSet(LOG, undefined, chains[0] as Chain);
    return { far, near, chains };
  }

  const move = (store: EtcdMetaStore, from: Chain, to: Chain) =>
    store.compareAndSet(LOG, identityOf(from), to);

  test('retries a read on the new leader after a long election', async () => {
    const { far, chains } = await clients();
    onTestFinished(() => void vi.useRealTimers());
    proxy.fateOf = () => {
      vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 60_000 });
      proxy.fateOf = () => 'answer';
      return 'leaderChanged';
    };
    expect(await far.get(LOG)).toEqual(chains[0]);
  });

  test('reports the write as installed when the register holds it', async () => {
    const { far, chains } = await clients();
    const [first, second] = chains as [Chain, Chain];
    proxy.fateOf = (path, body) => (isChange(path, body) ? 'loseAnswer' : 'answer');
    expect(await move(far, first, second)).toEqual({ outcome: 'installed' });
    expect(await collect(far.history(LOG))).toEqual([first, second]);
  });

  test('reports the write as installed when etcd applies it and then says that it is full', async () => {
    const { far, chains } = await clients();
    const [first, second] = chains as [Chain, Chain];
    proxy.fateOf = (path, body) => (isChange(path, body) ? 'full' : 'answer');
    expect(await move(far, first, second)).toEqual({ outcome: 'installed' });
    await expect(far.compareAndSetRestore(undefined, 'x')).rejects.toMatchObject({
      failure: 'outcomeUnknown',
    });
  });

  test('reports the write as installed when another client has already written a later version', async () => {
    const { far, near, chains } = await clients();
    const [first, second, third] = chains as [Chain, Chain, Chain];
    proxy.fateOf = (path, body) => (isChange(path, body) ? 'loseAnswer' : 'answer');
    proxy.done = async () => {
      await move(near, second, third);
    };
    expect(await move(far, first, second)).toEqual({ outcome: 'installed' });
    expect(await near.get(LOG)).toEqual(third);
  });

  test('reports the write as installed when it created the register', async () => {
    const { far } = await clients();
    const other = aChain({ logId: logId('2') });
    proxy.fateOf = (path, body) => (isChange(path, body) ? 'loseAnswer' : 'answer');
    expect(await far.compareAndSet(other.logId, undefined, other)).toEqual({ outcome: 'installed' });
  });

  test('reports an unknown outcome when the write is delayed and can still take effect', async () => {
    const { far, near, chains } = await clients();
    const [first, second] = chains as [Chain, Chain];
    proxy.fateOf = (path, body) => (isChange(path, body) ? 'delay' : 'answer');
    await expect(move(far, first, second)).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    expect(await near.get(LOG)).toEqual(first);
    await proxy.release();
    expect(await near.get(LOG)).toEqual(second);
  });

  test('reports a conflict when another client wins, and the delayed write changes nothing', async () => {
    const { far, near, chains } = await clients();
    const [first, second] = chains as [Chain, Chain];
    const theirs = extended(first, 77n);
    proxy.fateOf = async (path, body) => {
      if (!isChange(path, body)) return 'answer';
      await move(near, first, theirs);
      return 'delay';
    };
    expect(await move(far, first, second)).toEqual({ outcome: 'conflict', current: theirs });
    await proxy.release();
    expect(await near.get(LOG)).toEqual(theirs);
  });

  test('retries at the next endpoint when the request could not be sent', async () => {
    const { near, chains } = await clients();
    const [first, second] = chains as [Chain, Chain];
    const gone = await EtcdProxy.before(near.description.endpoints[0] ?? '');
    await gone.stop();
    const store = etcd.store({ prefix: `/lost/${prefixes}`, endpoints: [gone.url, ...etcd.endpoints] });
    expect(await move(store, first, second)).toEqual({ outcome: 'installed' });
  });

  test('retries a read at the next endpoint when the request is lost', async () => {
    const { chains } = await clients();
    const store = etcd.store({ prefix: `/lost/${prefixes}`, endpoints: [proxy.url, ...etcd.endpoints] });
    proxy.fateOf = () => 'loseRequest';
    expect(await store.get(LOG)).toEqual(chains[0]);
  });
});

test('reports etcd as unavailable when no endpoint is reachable', async () => {
  const store = new EtcdMetaStore({ endpoints: ['http://127.0.0.1:1'], prefix: '/x', requestTimeoutMs: 500 });
  await expect(store.get(LOG)).rejects.toMatchObject({ failure: 'unavailable', isTransient: true });
  await expect(store.compareAndSet(LOG, undefined, aChain())).rejects.toMatchObject({
    failure: 'unavailable',
  });
  expect(await store.health()).toMatchObject({
    health: 'lost',
    members: [{ id: 'http://127.0.0.1:1', state: 'unreachable' }],
  });
  await store.close();
});
