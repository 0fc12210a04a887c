import { expect, test } from 'vitest';
import { metaStoreAt } from '../../../src/config/normalize.ts';
import { findZooKeeperProblems } from '../../../src/config/zookeeperMetaStore.ts';
import { findZooKeeper } from '../../../src/engines/metastore/zookeeper/server.ts';
import { findZooKeeperUrlProblem, parseZooKeeperUrl } from '../../../src/log/zookeeper/address.ts';
import { readDigestAuth } from '../../../src/log/zookeeper/credentials.ts';

test('parses the servers and the path of a ZooKeeper URL', () => {
  expect(parseZooKeeperUrl('zookeeper://a:1,[::1]:2,c/x/y/')).toEqual({
    servers: [
      { host: 'a', port: 1 },
      { host: '::1', port: 2 },
      { host: 'c', port: 2181 },
    ],
    root: '/x/y',
    usesTls: false,
  });
  expect(parseZooKeeperUrl('zks://a')).toMatchObject({ root: '', usesTls: true });
});

test.each([
  'zk://',
  'zk://a:0',
  'zk://a,,b',
  'zk://a,a:2181',
  'zk://a/x//y',
  'zk://a/..',
  'zk://a/zookeeper',
  'a:1',
])('rejects the ZooKeeper URL %s', (url) => expect(findZooKeeperUrlProblem(url)).toBeDefined());

test('does not repeat a password from a URL or from the environment', () => {
  const withoutSecret = /^(?!.*hunter2).*Nothing was done/;
  expect(() => parseZooKeeperUrl('zk://dr:hunter2@a')).toThrow(withoutSecret);
  expect(() => readDigestAuth({ VLOG_DR_ZOOKEEPER_AUTH: 'hunter2' })).toThrow(withoutSecret);
  expect(readDigestAuth({ VLOG_DR_ZOOKEEPER_AUTH: 'dr:a:b' })).toEqual({ username: 'dr', password: 'a:b' });
});

test('a ZooKeeper address gets the default path and the configured user, and is never read as a directory', () => {
  const metaStore = { kind: 'zookeeper', url: 'zk://a:1/x', username: 'dr', localRunDir: '/run' } as const;
  const at = (address: string) => metaStoreAt(address, { metaStore, cluster: { id: 'c1' } }, (path) => path);
  expect(at('zk://b')).toEqual({
    kind: 'zookeeper',
    url: 'zk://b:2181/vlog-dr/c1',
    username: 'dr',
    members: [],
  });
  expect(at('zk://b:port')).toBeUndefined();
});

test('reports every inconsistent setting of a ZooKeeper MetaStore', () => {
  const problems = findZooKeeperProblems({
    kind: 'zookeeper',
    url: 'zk://a:1/x',
    caFile: 'ca.pem',
    username: 'dr',
    members: [{ name: 'm1', address: 'b:1' }],
    localRunDir: '/run',
  });
  expect(problems.map(({ path }) => path)).toEqual([
    'metaStore',
    'metaStore.url',
    'metaStore.members[0].address',
    'metaStore.members',
  ]);
});

test('says what to install if ZooKeeper is missing', async () => {
  await expect(findZooKeeper({ ZOOKEEPER_HOME: import.meta.dirname })).rejects.toMatchObject({
    code: 'E_PROGRAM_MISSING',
    hint: expect.stringContaining('apt-get install zookeeper'),
  });
});
