import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { logId } from '../../../../../src/core/ids.ts';
import { identityOf } from '../../../../../src/core/native/chain.ts';
import { aChain, extended } from '../../../../support/chains.ts';
import { base64, Etcd, type EtcdTls } from '../../../../support/etcd.ts';
import { makeCertificates } from '../../../../support/etcdTls.ts';
import { describeWith } from '../../../../support/programs.ts';
import { collect } from '../../../../support/snapshots.ts';

const LOG = logId('1');

describeWith('etcd', 'an etcd with users', () => {
  let etcd: Etcd;
  const user = { name: 'dr', password: 'a secret' };
  beforeAll(async () => {
    etcd = await Etcd.start({ members: 1 });
    const range = { key: base64('/dr/'), range_end: base64('/dr0') };
    await etcd.call('/v3/auth/role/add', { name: 'dr' });
    await etcd.call('/v3/auth/role/grant', { name: 'dr', perm: { permType: 'READWRITE', ...range } });
    for (const one of [user, { name: 'root', password: 'root' }]) await etcd.call('/v3/auth/user/add', one);
    await etcd.call('/v3/auth/user/grant', { user: 'dr', role: 'dr' });
    await etcd.call('/v3/auth/role/add', { name: 'root' });
    await etcd.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await etcd.call('/v3/auth/enable', {});
  });
  afterAll(() => etcd?.stop());

  test('a user with permissions on only the prefix can read, write, list and check health', async () => {
    const store = etcd.store({ prefix: '/dr', user });
    await store.proveWritable(LOG);
    expect(await store.compareAndSet(LOG, undefined, aChain())).toEqual({ outcome: 'installed' });
    expect(await store.list()).toEqual([LOG]);
    expect(await store.health()).toMatchObject({ health: 'ok' });
    await store.compareAndSet(LOG, identityOf(aChain()), extended(aChain()));
    expect(await collect(store.history(LOG))).toEqual([aChain(), extended(aChain())]);
  });

  test('a token that etcd lost in a restart is renewed', async () => {
    const store = etcd.store({ prefix: '/dr', user });
    const before = await store.get(LOG);
    await etcd.kill('m1');
    await etcd.begin('m1');
    expect(await store.get(LOG)).toEqual(before);
    const other = aChain({ logId: logId('2') });
    await etcd.kill('m1');
    await etcd.begin('m1');
    expect(await store.compareAndSet(other.logId, undefined, other)).toEqual({ outcome: 'installed' });
  });

  test.each([
    ['a wrong password', { user: { ...user, password: 'guess' } }, /invalid user ID or password/],
    ['no user', {}, /user name is empty/],
    ['a prefix that the role may not access', { user, prefix: '/theirs' }, /permission denied/],
  ])('%s: is denied with a non-transient error', async (_, given, message) => {
    const store = etcd.store({ prefix: '/dr', ...given });
    const denied = { failure: 'denied', isTransient: false, message: expect.stringMatching(message) };
    await expect(store.get(LOG)).rejects.toMatchObject(denied);
    await expect(store.proveWritable(LOG)).rejects.toMatchObject(denied);
    await expect(collect(store.history(LOG))).rejects.toMatchObject(denied);
  });
});

describeWith(['etcd', 'openssl'], 'an etcd that requires client certificates', () => {
  let dir: string;
  let tls: EtcdTls;
  let etcd: Etcd;
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-tls-'));
    tls = await makeCertificates(dir);
    etcd = await Etcd.start({ members: 1, tls });
  });
  afterAll(async () => {
    await etcd?.stop();
    await rm(dir, { recursive: true, force: true });
  });

  test('accepts reads and writes with the CA and a client certificate', async () => {
    const store = etcd.store({ tls: { ca: tls.ca, ...tls.client } });
    expect(await store.compareAndSet(LOG, undefined, aChain())).toEqual({ outcome: 'installed' });
    expect(await store.get(LOG)).toEqual(aChain());
  });

  test('is not trusted without the CA certificate', async () => {
    const store = etcd.store({ tls: tls.client });
    await expect(store.get(LOG)).rejects.toMatchObject({
      failure: 'denied',
      message: expect.stringContaining('TLS certificates could not be verified'),
    });
  });

  test('fails without a client certificate, with an error that mentions certificates', async () => {
    const store = etcd.store({ tls: { ca: tls.ca } });
    await expect(store.get(LOG)).rejects.toThrow(/certificate/);
    await expect(store.compareAndSet(LOG, undefined, aChain())).rejects.toThrow(/certificate/);
  });
});

describeWith(['etcd', 'openssl'], 'an etcd with authentication and certificates or JWTs', () => {
  const root = { name: 'root', password: 'root' };
  let dir: string;
  let tls: EtcdTls;
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-auth-'));
    tls = await makeCertificates(dir);
  });
  afterAll(() => rm(dir, { recursive: true, force: true }));

  async function enableAuthentication(etcd: Etcd): Promise<void> {
    await etcd.call('/v3/auth/user/add', root);
    await etcd.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await etcd.call('/v3/auth/enable', {});
  }

  test('renews a JWT after a user was added', async () => {
    const etcd = await Etcd.start({ members: 1 });
    onTestFinished(() => etcd.stop());
    await enableAuthentication(etcd);
    await etcd.kill('m1');
    await etcd.begin('m1', { flags: ['--auth-token', `jwt,priv-key=${tls.files.key},sign-method=ES256`] });
    const store = etcd.store({ user: root });
    await store.compareAndSet(LOG, undefined, aChain());
    const { token } = await etcd.call<{ token: string }>('/v3/auth/authenticate', root);
    const added = await fetch(`${etcd.endpoints[0]}/v3/auth/user/add`, {
      method: 'POST',
      headers: { authorization: token },
      body: JSON.stringify({ name: 'another', password: 'x' }),
    });
    expect(added.status).toBe(200);
    expect(await store.get(LOG)).toEqual(aChain());
  });

  test('reports a client certificate with a common name as denied, and says what to use instead', async () => {
    const etcd = await Etcd.start({ members: 1, tls });
    onTestFinished(() => etcd.stop());
    await enableAuthentication(etcd);
    const store = etcd.store({ user: root, tls: { ca: tls.ca, ...tls.client } });
    await expect(store.get(LOG)).rejects.toMatchObject({
      failure: 'denied',
      message: expect.stringContaining('without a CN'),
    });
  });
});
