import { afterAll, beforeAll, expect, test } from 'vitest';
import { logId } from '../../../../../src/core/ids.ts';
import type { Chain } from '../../../../../src/core/native/chain.ts';
import { aChain, chainVersions } from '../../../../support/chains.ts';
import { base64, Etcd } from '../../../../support/etcd.ts';
import { describeWith } from '../../../../support/programs.ts';

const LOG = logId('1');
const [chain] = chainVersions(aChain(), 1) as [Chain];

describeWith('etcd', 'two etcd clusters', () => {
  let first: Etcd;
  let second: Etcd;
  beforeAll(async () => {
    [first, second] = await Promise.all([Etcd.start({ members: 1 }), Etcd.start({ members: 1 })]);
  });
  afterAll(() => Promise.all([first?.stop(), second?.stop()]));

  test('are both reported, and writes are refused, when one list of endpoints includes both', async () => {
    const prefix = '/split';
    const store = first.store({ prefix, endpoints: [...first.endpoints, ...second.endpoints] });
    const { members } = await store.health();
    expect(new Set(members.map(({ clusterId }) => clusterId)).size).toBe(2);
    await expect(store.proveWritable(LOG)).rejects.toMatchObject({ code: 'E_METASTORE_SPLIT' });
    await expect(store.compareAndSet(LOG, undefined, chain)).rejects.toMatchObject({
      code: 'E_METASTORE_SPLIT',
    });
    for (const etcd of [first, second]) expect(await etcd.store({ prefix }).list()).toEqual([]);
  });

  test('no longer block writes once one of them is stopped', async () => {
    await second.kill('m1');
    const store = first.store({ endpoints: [...second.endpoints, ...first.endpoints] });
    expect(await store.compareAndSet(LOG, undefined, chain)).toEqual({ outcome: 'installed' });
    const { members } = await store.health();
    expect(members).toMatchObject([{ state: 'unreachable', isMember: false }, { state: 'ok' }]);
  });

  test('fail the pre-seal check when the quota allows a small write but not a chain', async () => {
    const { dbSize } = await first.call<{ dbSize: string }>('/v3/maintenance/status', {});
    await first.kill('m1');
    await first.begin('m1', { flags: ['--quota-backend-bytes', String(Number(dbSize) + 24 * 1024)] });
    const store = first.store();
    expect((await store.health()).members).toMatchObject([{ room: 'none' }]);
    expect(await first.call('/v3/kv/put', { key: base64('small'), value: base64('1') })).toHaveProperty(
      'header',
    );
    await expect(store.proveWritable(LOG)).rejects.toThrow(/database space exceeded/);
  });
});

describeWith('etcd', 'an etcd in which only another member is full', () => {
  test('fails the check before a seal, although the member that is asked has room', async ({
    onTestFinished,
  }) => {
    const etcd = await Etcd.start({ members: 2 });
    onTestFinished(() => etcd.stop());
    const { dbSize } = await etcd.call<{ dbSize: string }>(
      '/v3/maintenance/status',
      {},
      etcd.endpointOf('m2'),
    );
    await etcd.kill('m2');
    await etcd.begin('m2', { flags: ['--quota-backend-bytes', String(Number(dbSize) + 24 * 1024)] });
    await expect(etcd.store().proveWritable(LOG)).rejects.toThrow(
      `${etcd.endpointOf('m2')}: database space exceeded`,
    );
  });
});
