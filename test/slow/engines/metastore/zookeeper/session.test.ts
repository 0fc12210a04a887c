import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { EnsembleSplit } from '../../../../../src/core/native/ensemble.ts';
import { zooKeeperOptions } from '../../../../../src/engines/common/credentials.ts';
import { MAX_REQUEST_BYTES, operationBytes } from '../../../../../src/log/zookeeper/operations.ts';
import { freePorts } from '../../../../../src/system/network.ts';
import { directoryForTest } from '../../../../support/loopback.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

const bytes = (text: string): Buffer => Buffer.from(text);

describeWith('zookeeper', 'a ZooKeeper session', () => {
  let zookeeper: ZooKeeper;
  beforeAll(async () => {
    zookeeper = await ZooKeeper.start();
  });
  afterAll(() => zookeeper.stop());

  async function open(options: Parameters<ZooKeeper['session']>[0] = {}) {
    const session = zookeeper.session(options);
    await session.ensurePath('/');
    return session;
  }

  test('creates, reads, lists, writes and deletes znodes under the path of its URL', async () => {
    const session = await open();
    expect(await session.get('/a')).toBeUndefined();
    expect(await session.create('/a/b')).toEqual({ ok: false, reason: 'noNode', index: 0 });
    expect(await session.create('/a', bytes('one'))).toMatchObject({ ok: true });
    expect(await session.create('/a')).toMatchObject({ reason: 'nodeExists' });
    expect(await session.set('/a', bytes('two'), 0)).toMatchObject({ stats: [{ version: 1 }] });
    await session.sync();
    expect(await session.get('/a')).toMatchObject({ data: bytes('two'), stat: { version: 1 } });
    expect(await session.children('/')).toEqual(['a']);
    expect(await session.delete('/a', 1)).toMatchObject({ ok: true });
    expect(await session.stat('/a')).toBeUndefined();
  });

  test.each(['check', 'set', 'delete'] as const)(
    '%s does not treat version 0 as any version',
    async (type) => {
      const session = await open();
      await session.create('/a');
      await session.set('/a', bytes('changed'));
      const stale = { type, path: '/a', data: bytes('stale'), version: 0 };
      const outcome = await session.multi([{ type: 'create', path: '/b' }, stale]);
      expect(outcome).toEqual({ ok: false, reason: 'badVersion', index: 1 });
      expect(await session.children('/')).toEqual(['a']);
    },
  );

  test('sends the largest allowed request, and refuses a larger one without sending it', async () => {
    const session = await open();
    const room = MAX_REQUEST_BYTES - operationBytes({ type: 'create', path: '/a' }, session.address.root);
    await expect(session.create('/a', Buffer.alloc(room + 1))).rejects.toMatchObject({ failure: 'denied' });
    expect(await session.create('/a', Buffer.alloc(room))).toMatchObject({ ok: true });
    expect((await session.get('/a'))?.data.length).toBe(room);
  });

  test('only the same user can read the znodes that an authenticated session created', async () => {
    const url = zookeeper.url('/private');
    const owner = await open({ url, auth: { username: 'dr', password: 'secret' } });
    await owner.create('/a', bytes('one'));
    expect((await owner.get('/a'))?.data).toEqual(bytes('one'));
    const other = zookeeper.session({ url, auth: { username: 'dr', password: 'wrong' } });
    await expect(other.get('/a')).rejects.toMatchObject({ failure: 'denied' });
    await expect(other.set('/a', bytes('two'))).rejects.toMatchObject({ failure: 'denied' });
  });

  test('a running session uses the password that is now in its file', async () => {
    const url = zookeeper.url('/renewed');
    await open({ url, auth: { username: 'dr', password: 'second' } });
    const passwordFile = join(await directoryForTest(), 'password');
    await writeFile(passwordFile, 'first');
    const config = { kind: 'zookeeper', url, username: 'dr', passwordFile } as const;
    const session = zookeeper.session(zooKeeperOptions(config, { timeoutMs: 5_000 }));
    await expect(session.children('/')).rejects.toMatchObject({ failure: 'denied' });
    await writeFile(passwordFile, 'second');
    expect(await session.children('/')).toEqual([]);
  });

  test('two users can keep their paths under one parent, and cannot access each other', async () => {
    const as = (username: string, root: string) => ({
      url: zookeeper.url(root),
      auth: { username, password: 'secret' },
    });
    await open(as('first', '/shared/clusters/first'));
    await open(as('second', '/shared/clusters/second'));
    const parent = zookeeper.session(as('second', '/shared/clusters'));
    await expect(parent.get('/first')).rejects.toMatchObject({ failure: 'denied' });
    await expect(parent.create('/first/a')).rejects.toMatchObject({ failure: 'denied' });
    await expect(parent.delete('/first')).rejects.toMatchObject({ failure: 'denied' });
  });

  test('needs no permission on the ancestors of an existing path, and names a parent that it cannot use', async () => {
    const owner = await open({ url: zookeeper.url('/locked'), auth: { username: 'dr', password: 'secret' } });
    await owner.multi([{ type: 'create', path: '/open', isShared: true }]);
    const auth = { username: 'other', password: 'secret' };
    const other = await open({ url: zookeeper.url('/locked/open/other'), auth });
    await other.ensurePath('/a/b');
    expect(await other.children('/a')).toEqual(['b']);
    await expect(open({ url: zookeeper.url('/locked/other'), auth })).rejects.toMatchObject({
      failure: 'denied',
      hint: expect.stringContaining('setAcl /locked '),
    });
  });

  test('refuses a standalone server that is listed with other members, even while those are down', async () => {
    const [closed] = await freePorts(1);
    const url = zookeeper.url('/').replace('zk://', `zk://127.0.0.1:${closed},`);
    await expect(zookeeper.session({ url, refusesSplit: true }).create('/split')).rejects.toBeInstanceOf(
      EnsembleSplit,
    );
    expect(
      await zookeeper.session({ url: zookeeper.url('/'), refusesSplit: true }).stat('/split'),
    ).toBeUndefined();
  });

  test('an unanswered write has an unknown outcome, and a write without a connection has no effect', async () => {
    const session = await open({ timeoutMs: 1_000, url: zookeeper.url('/') });
    await expect.poll(() => session.children('/')).toContain('zookeeper');
    await zookeeper.freeze(0);
    try {
      await expect(session.create('/sent')).rejects.toMatchObject({ failure: 'outcomeUnknown' });
      await expect(session.create('/unsent')).rejects.toMatchObject({ failure: 'unavailable' });
    } finally {
      zookeeper.thaw(0);
    }
    await expect.poll(() => session.children('/')).toContain('zookeeper');
    expect(await session.stat('/unsent')).toBeUndefined();
  });
});
