import { describe, expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { toStoreRecord } from '../../../src/engines/metastore/memberList/compare.ts';
import { toMemberList } from '../../../src/engines/metastore/memberList/etcd.ts';
import { locateMembers } from '../../../src/engines/metastore/memberList/zookeeper.ts';
import { listUnknownVoters } from '../../../src/engines/metastore/unlistedMembers.ts';
import type { ListedMember } from '../../../src/log/metastore/etcd/gateway.ts';
import { formatServer } from '../../../src/log/zookeeper/address.ts';

describe('the members of etcd', () => {
  const member = (n: number, changed: Partial<ListedMember> = {}): ListedMember => ({
    ID: String(n),
    name: `m${n}`,
    clientURLs: [`https://m${n}.test:2379`],
    peerURLs: [`https://m${n}.test:2380`],
    isLearner: false,
    ...changed,
  });
  /** The n-th endpoint is answered by the member with the id n. */
  const read = (endpoints: string[], members: ListedMember[]) =>
    toMemberList(
      { kind: 'etcd', endpoints },
      endpoints.map((endpoint, index) => ({ endpoint, memberId: String(index + 1), members })),
    );
  const clientUrls = (...given: Parameters<typeof read>) =>
    read(...given).settings.members.map(({ clientUrl }) => clientUrl);

  test('get the endpoints at which they answered, if they advertise other addresses', () => {
    const endpoints = ['https://a.test:1', 'https://b.test:1'];
    expect(clientUrls(endpoints, [member(2), member(1)])).toEqual(endpoints);
  });

  test('do not get the address of a load balancer', () => {
    const balancer = 'https://etcd.test:2379';
    const own = ['https://m1.test:2379', 'https://m2.test:2379'];
    expect(clientUrls([balancer], [member(1), member(2)])).toEqual(own);
    expect(
      clientUrls(
        [balancer],
        own.map((url, at) => member(at + 1, { clientURLs: [balancer, url] })),
      ),
    ).toEqual(own);
  });

  test.for(['https://localhost:2379', 'https://0.0.0.0:2379', 'http://m2.test:2379', 'unix:///etcd.sock'])(
    'are not located at %s',
    (url) => {
      const { unlocated } = read(['https://m1.test:2379'], [member(1), member(2, { clientURLs: [url] })]);
      expect(unlocated).toEqual(['m2 (https://m2.test:2380)']);
    },
  );

  test('get valid and unique names, and exclude a spare learner', () => {
    const named = ['default', 'default', 'a b'].map((name, at) => member(at + 1, { name }));
    const { members } = read(['https://m1.test:2379'], [...named, member(4, { isLearner: true })]).settings;
    expect(members.map(({ name }) => name)).toEqual(['member-1', 'member-2', 'member-3']);
  });

  test('are unknown if the endpoints are separate clusters', () => {
    const replies = [1, 2].map((n) => ({
      endpoint: `https://m${n}.test:2379`,
      memberId: `${n}`,
      members: [member(n)],
    }));
    const endpoints = replies.map(({ endpoint }) => endpoint);
    expect(() => toMemberList({ kind: 'etcd', endpoints }, replies)).toThrow('different members');
  });
});

describe('the members of ZooKeeper', () => {
  const LINES = [
    'server.1=a.test:2888:3888:participant',
    'server.2=b.test:2888:3888:participant',
    'server.3=[fd00::3]:2888:3888:participant;0.0.0.0:2183',
    'server.4=d.test:2888:3888:observer',
    'version=0',
  ].join('\n');
  const locate = (url: string, ids: Record<string, number>, config = LINES) =>
    locateMembers(url, async (server) => {
      const myid = ids[formatServer(server)];
      if (myid === undefined) throw new PortError('unavailable', { subject: 'zookeeper', message: 'down' });
      return { myid, config };
    });

  test('complete a URL that names one server by an alias', async () => {
    const list = await locate('zk://alias.test/p', {
      'alias.test:2181': 2,
      'a.test:2181': 1,
      '[fd00::3]:2183': 3,
    });
    expect(list.settings).toMatchObject({
      url: 'zk://alias.test:2181,a.test:2181,[fd00::3]:2183/p',
      members: [{ name: 'zk2', address: 'alias.test:2181', myid: 2 }, { myid: 1 }, { myid: 3 }],
    });
    expect(list.unconfigured).toEqual(['server.1 (a.test)', 'server.3 (fd00::3)']);
  });

  test('exclude a guessed address at which no server, or another one, answers', async () => {
    const { settings, unlocated } = await locate('zk://a.test', { 'a.test:2181': 1, 'b.test:2181': 1 });
    expect(settings.url).toBeUndefined();
    expect(unlocated).toEqual(['server.2 (b.test)', 'server.3 (fd00::3)']);
  });

  test('are not called unconfigured while an unidentified server of the URL is down', async () => {
    expect(await locate('zk://a.test,b.test,alias.test', { 'a.test:2181': 1 })).toMatchObject({
      settings: { members: [{ myid: 1 }, { myid: 2 }] },
      unconfigured: [],
    });
  });

  test('include a voter that has moved to another host with its id', async () => {
    const ids = { 'a.test:2181': 1, 'b.test:2181': 2, '[fd00::3]:2183': 3 };
    const ask = async (server) => {
      const myid = ids[formatServer(server)];
      if (myid === undefined) throw new PortError('unavailable', { subject: 'zookeeper', message: 'down' });
      return { myid, config: LINES };
    };
    expect(await locateMembers('zk://a.test,b.test,old.test/p', ask, [1, 2, 3])).toMatchObject({
      settings: { url: 'zk://a.test:2181,b.test:2181,[fd00::3]:2183/p' },
      unconfigured: ['server.3 (fd00::3)'],
      voters: [{ isConfigured: true }, { isConfigured: true }, { isConfigured: false }],
    });
  });

  test('are recorded as unknown once a name has passed to another host', async () => {
    const config = [1, 2, 3].map((id) => `server.${id}=zk${id}:2888:3888:participant`).join('\n');
    const url = 'zk://10.0.0.1,10.0.0.2,10.0.0.3/p';
    const record = async (ids, previous) => {
      const ask = async ({ host }) => {
        if (ids[host] === undefined) throw new PortError('unavailable', { subject: 'zk', message: 'down' });
        return { myid: ids[host], config, ip: host === 'zk3' ? '10.0.0.6' : host };
      };
      const list = await locateMembers(url, ask, [1, 2, 3]);
      return toStoreRecord({ kind: 'zookeeper', addresses: [] }, list, {
        previous,
        former: undefined,
        now: 0,
      });
    };
    const before = await record({ '10.0.0.1': 1, '10.0.0.2': 2, '10.0.0.3': 3 }, undefined);
    const after = await record({ '10.0.0.1': 1, '10.0.0.2': 2, zk3: 3 }, before);
    const metaStore = {
      kind: 'zookeeper',
      url,
      members: [{ name: 'zk3', address: '10.0.0.3:2181', host: 'zk3' }],
    };
    expect(listUnknownVoters({ metaStore, record: before }, [])).toEqual([]);
    expect(listUnknownVoters({ metaStore, record: after }, [])).toMatchObject([
      { name: 'server.3', address: '10.0.0.6' },
    ]);
  });

  test('exclude the servers that the URL still lists after they were removed', async () => {
    const up = { 'a.test:2181': 1, 'b.test:2181': 2, '[fd00::3]:2183': 3 };
    const url = 'zk://a.test,b.test,[fd00::3]:2183';
    expect((await locate(url, up)).nonVoters).toEqual([]);
    expect((await locate(url, { 'a.test:2181': 1 })).nonVoters).toEqual([]);
    expect((await locate(`${url},up.test,down.test`, { ...up, 'up.test:2181': 5 })).nonVoters).toEqual([
      'up.test:2181',
      'down.test:2181',
    ]);
  });

  test("are those in a server's settings, if it still publishes older lines", async () => {
    const settings = LINES.split('\n').slice(0, 2).join('\n');
    const ask = async ({ host }) => {
      const myid = { 'a.test': 1, 'b.test': 2 }[host];
      if (myid === undefined) throw new PortError('unavailable', { subject: 'zookeeper', message: 'down' });
      return { myid, config: LINES, settings };
    };
    expect((await locateMembers('zk://a.test,b.test/p', ask)).unconfigured).toEqual([]);
  });

  test('include the voters that only some servers list, as during a rolling restart', async () => {
    const sizes = { h1: 3, h2: 4, h3: 3, h4: 5, h5: 5 };
    const { unconfigured, voters } = await locateMembers('zk://h1,h2,h3/p', async ({ host }) => ({
      myid: Number(host[1]),
      config: Array.from(
        { length: sizes[host] },
        (_, at) => `server.${at + 1}=h${at + 1}:2888:3888:participant`,
      ).join('\n'),
    }));
    expect(unconfigured).toEqual(['server.4 (h4)', 'server.5 (h5)']);
    expect(voters.map(({ isConfigured }) => isConfigured)).toEqual([true, true, true, false, false]);
  });

  test('need no settings for a standalone server', async () => {
    expect((await locate('zk://a.test', { 'a.test:2181': 1 }, '')).settings).toEqual({ members: [] });
  });
});

test('finds the servers that a ZooKeeper server runs with, although it still publishes an older list', async () => {
  const lines = (...ids: number[]) => ids.map((id) => `server.${id}=h${id}:2888:3888:participant`).join('\n');
  const { unconfigured } = await locateMembers('zk://h1/p', async ({ host }) => ({
    myid: Number(host.slice(1)),
    config: lines(1),
    settings: `clientPort=2181\nmembership: \n${lines(1, 2, 3)}\nversion=0`,
  }));
  expect(unconfigured).toEqual(['server.2 (h2)', 'server.3 (h3)']);
});
