import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RegisterSet } from '../../../../../src/core/registerSet.ts';
import { EtcdRegisterStore } from '../../../../../src/log/metastore/etcd/etcdRegisterStore.ts';
import { base64, Etcd } from '../../../../support/etcd.ts';
import { describeWith } from '../../../../support/programs.ts';

/** More registers than fit in one transaction. */
const EPOCHS: RegisterSet = new Map(
  Array.from({ length: 100 }, (_, id) => [`pp_epoch_${id}`, { version: 1, bytes: Buffer.from(`${id}`) }]),
);

describeWith('etcd', 'an etcd that holds the registers of Restate', () => {
  let etcd: Etcd;
  let store: EtcdRegisterStore;

  beforeAll(async () => {
    etcd = await Etcd.start({ members: 1 });
    store = new EtcdRegisterStore({ endpoints: etcd.endpoints, requestTimeoutMs: 5_000 });
  });
  afterAll(async () => {
    await store.close();
    await etcd.stop();
  });

  test('writes nothing during a fill if one register holds a different value', async () => {
    const other = { version: 7, bytes: Buffer.from('other') };
    await store.compareAndSet('pp_epoch_99', undefined, other);
    await expect(store.fill(EPOCHS)).rejects.toMatchObject({ failure: 'conflict' });
    expect([...(await store.readAll()).keys()]).toEqual(['pp_epoch_99']);
  });

  test('completes a fill that an earlier attempt left partly written', async () => {
    await store.compareAndSet('pp_epoch_99', 7, { version: 1, bytes: Buffer.from('99') });
    await store.fill(EPOCHS);
    expect((await store.readAll()).size).toBe(EPOCHS.size);
  });

  test('fills registers that together exceed the size of one request', async () => {
    const large = [1_200_000, 500_000].map(
      (size) => [`large_${size}`, { version: 1, bytes: Buffer.alloc(size) }] as const,
    );
    await store.fill(new Map([...EPOCHS, ...large]));
    expect((await store.readAll()).size).toBe(EPOCHS.size + 2);
  });

  test('writes a register again whose value was deleted without its version', async () => {
    const value = { version: 2, bytes: new Uint8Array([2]) };
    await etcd.call('/v3/kv/deleterange', { key: base64('pp_epoch_0') });
    expect(await store.get('pp_epoch_0')).toBeUndefined();
    expect(await store.compareAndSet('pp_epoch_0', undefined, value)).toEqual({ outcome: 'installed' });
    await etcd.call('/v3/kv/deleterange', { key: base64('pp_epoch_0') });
    await store.fill(new Map([...(await store.readAll()), ['pp_epoch_0', value]]));
    expect(await store.get('pp_epoch_0')).toEqual(value);
  });

  test('keeps a value whose version was deleted, and says how to continue', async () => {
    const all = await store.readAll();
    await etcd.call('/v3/kv/deleterange', { key: base64('pp_epoch_1::version') });
    await expect(store.fill(all)).rejects.toMatchObject({ hint: expect.stringContaining('`pp_epoch_1`') });
    await etcd.call('/v3/kv/deleterange', { key: base64('pp_epoch_1') });
    await store.fill(all);
    expect(await store.readAll()).toEqual(all);
  });

  test('reports that it is full until the NOSPACE alarm is disarmed', async () => {
    const { members } = await etcd.call<{ members: { ID: string }[] }>('/v3/cluster/member/list', {});
    const alarm = { memberID: members[0]?.ID, alarm: 'NOSPACE' };
    const rooms = async () => (await store.health()).members.map(({ room }) => room);
    expect(await rooms()).toEqual([undefined]);
    await etcd.call('/v3/maintenance/alarm', { action: 'ACTIVATE', ...alarm });
    expect(await rooms()).toEqual(['none']);
    await etcd.call('/v3/maintenance/alarm', { action: 'DEACTIVATE', ...alarm });
    expect(await rooms()).toEqual([undefined]);
  });
});
