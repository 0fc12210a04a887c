import { expect, test } from 'vitest';
import type { ConfigOverrides } from '../../../src/config/normalize.ts';
import { parseConfig } from '../../../src/config/parse.ts';
import { DrError } from '../../../src/core/errors.ts';

const ID = '0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d';
const context = {
  file: '/etc/vlog/vlog-dr.yaml',
  resolveFromFile: (path: string) => (path.startsWith('/') ? path : `/etc/vlog/${path}`),
  resolveFromHere: (path: string) => (path.startsWith('/') ? path : `/here/${path}`),
  defaultStateDir: (name: string) => `/state/${name}`,
};

function read(metaStore: string, overrides: ConfigOverrides = {}) {
  const text = `
cluster: {name: prod, id: ${ID}}
metaStore: ${metaStore}
logServers: [{id: s1, url: 'http://127.0.0.1:4001', location: eu/a/1}]
`;
  return parseConfig({ text, context, overrides }).metaStore;
}

function problems(metaStore: string, overrides?: ConfigOverrides): string[] {
  try {
    read(metaStore, overrides);
  } catch (error) {
    if (!(error instanceof DrError) || error.code !== 'E_CONFIG') throw error;
    const listed = error.context.problems as { path: string; expected: string }[];
    return listed.map(({ path, expected }) => `${path}: ${expected}`);
  }
  return [];
}

test('an etcd MetaStore needs only endpoints, and its prefix defaults to one for the cluster', () => {
  expect(read(`{kind: etcd, endpoints: ['http://a:2379/', 'http://b:2379']}`)).toEqual({
    kind: 'etcd',
    endpoints: ['http://a:2379', 'http://b:2379'],
    prefix: `/vlog-dr/${ID}`,
  });
});

test('certificate and password files are resolved relative to the configuration file', () => {
  const files = 'caFile: ca.pem, certFile: c.pem, keyFile: k.pem, username: dr, passwordFile: /run/pw';
  expect(read(`{kind: etcd, endpoints: ['https://a:2379'], prefix: /x/y, ${files}}`)).toMatchObject({
    prefix: '/x/y',
    caFile: '/etc/vlog/ca.pem',
    certFile: '/etc/vlog/c.pem',
    keyFile: '/etc/vlog/k.pem',
    username: 'dr',
    passwordFile: '/run/pw',
  });
});

test('rejects incomplete credentials, a password in a URL, an invalid prefix, and unknown keys and kinds', () => {
  const endpoints = `endpoints: ['http://u:p@a:2379']`;
  expect(problems(`{kind: etcd, ${endpoints}, certFile: c, username: u}`)).toEqual([
    'metaStore.endpoints[0]: a URL without user and password',
    'metaStore: both certFile and keyFile, or neither',
    'metaStore: both username and passwordFile, or neither',
  ]);
  expect(problems(`{kind: etcd, endpoints: ['http://a:1'], prefix: x/}`)).toEqual([
    'metaStore.prefix: /name, /name/name …, without a trailing slash',
  ]);
  expect(problems(`{kind: etcd, endpoints: ['http://a:1'], password: x}`)).toEqual([
    'metaStore.password: no such key',
  ]);
  expect(problems('{kind: consul}')).toEqual(['metaStore.kind: file, etcd or zookeeper']);
});

test('--metastore can name another etcd, and keeps the configured certificates and user', () => {
  const metaStore = 'etcd+https://x:1,y:2/other/';
  const files = 'caFile: ca.pem, username: dr, passwordFile: pw';
  expect(read(`{kind: etcd, endpoints: ['https://a:2379'], prefix: /p, ${files}}`, { metaStore })).toEqual({
    kind: 'etcd',
    endpoints: ['https://x:1', 'https://y:2'],
    prefix: '/other',
    caFile: '/etc/vlog/ca.pem',
    username: 'dr',
    passwordFile: '/etc/vlog/pw',
  });
  expect(read('{kind: file, dir: d}', { metaStore: 'etcd+http://x:1' })).toEqual({
    kind: 'etcd',
    endpoints: ['http://x:1'],
    prefix: `/vlog-dr/${ID}`,
  });
  const forms =
    '--metastore: http://HOST:PORT, etcd+http://HOST:PORT,HOST:PORT/PREFIX, ' +
    'zk://HOST:PORT,HOST:PORT/PATH, or a directory';
  expect(problems('{kind: file, dir: d}', { metaStore: 'etcd+http://u@x:1' })).toEqual([forms]);
  const wrong = () => read('{kind: file, dir: d}', { metaStore: 'etcd+http://u:SECRET@x:1' });
  expect(wrong).toThrow(/…@x:1/);
  // If this were read as a directory, it would be an empty MetaStore next to the live one.
  expect(problems('{kind: file, dir: d}', { metaStore: '10.0.0.5:7000' })).toEqual([forms]);
});
