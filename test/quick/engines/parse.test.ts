import { expect, test } from 'vitest';
import type { ConfigOverrides } from '../../../src/config/normalize.ts';
import { parseConfig } from '../../../src/config/parse.ts';
import { parseYaml } from '../../../src/config/yaml.ts';
import { DrError } from '../../../src/core/errors.ts';

const context = {
  file: '/etc/vlog/vlog-dr.yaml',
  resolveFromFile: (path: string) => (path.startsWith('/') ? path : `/etc/vlog/${path}`),
  resolveFromHere: (path: string) => (path.startsWith('/') ? path : `/here/${path}`),
  defaultStateDir: (name: string) => `/state/${name}`,
};

const healthy = `
cluster: {name: prod, id: 0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d}
metaStore: {kind: file, endpoints: ['http://127.0.0.1:4000']}
logServers:
  - {id: s1, url: 'http://127.0.0.1:4001', location: eu/a/1}
  - {id: s2, url: 'http://127.0.0.1:4002', location: eu/b/1}
  - {id: s3, url: 'http://127.0.0.1:4003', location: eu/c/1}
`;

function read(text: string, options: { overrides?: ConfigOverrides; cluster?: string } = {}) {
  const { overrides = {}, ...rest } = options;
  return parseConfig({ text, context, overrides, ...rest });
}

function problems(text: string, options: { cluster?: string } = {}): Record<string, string> {
  try {
    read(text, options);
  } catch (error) {
    if (!(error instanceof DrError) || error.code !== 'E_CONFIG') throw error;
    const listed = error.context.problems as { path: string; expected: string; received: string }[];
    return Object.fromEntries(listed.map((one) => [one.path, `${one.expected} | ${one.received}`]));
  }
  return {};
}

test('defaults to all servers, durability all, a majority as the smallest nodeset, and the default state directory', () => {
  expect(read(healthy)).toMatchObject({
    cluster: { name: 'prod' },
    durability: { kind: 'all' },
    nodesetSize: 3,
    minNodesetSize: 2,
    stateDir: '/state/prod',
  });
});

test('gives an ensemble a default id, and a path of its own unless the URL has one', () => {
  expect(read(`${healthy}zookeeper: {url: 'zk://a,b:2182/'}`)).toMatchObject({
    zookeeper: { id: 'zk', url: 'zk://a,b:2182/vlog-dr/0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d' },
    nodesetSize: 3,
  });
  expect(read(`${healthy}zookeeper: {id: spare, url: 'zks://a/logs', caFile: ca.pem}`)).toMatchObject({
    zookeeper: { id: 'spare', url: 'zks://a/logs', caFile: '/etc/vlog/ca.pem' },
  });
});

test('rejects an ensemble with the id of a LogServer, and does not repeat a URL that contains a password', () => {
  const found = problems(`${healthy}zookeeper: {id: s1, url: 'zk://user:secret@a'}`);
  expect(Object.keys(found)).toEqual(['zookeeper.url', 'zookeeper.id']);
  expect(JSON.stringify(found)).not.toContain('secret');
});

test('resolves paths in the file relative to the file, and paths in flags relative to the working directory', () => {
  const text = `${healthy}stateDir: state\ntokenFile: token\n`;
  expect(read(text)).toMatchObject({
    stateDir: '/etc/vlog/state',
    credentials: { tokenFile: '/etc/vlog/token' },
  });
  expect(read(text, { overrides: { stateDir: 'mine' } })).toMatchObject({ stateDir: '/here/mine' });
  expect(read(text, { overrides: { chainCacheDir: 'seen' } })).toMatchObject({ chainCacheDir: '/here/seen' });
});

test('overrides take precedence over the file', () => {
  const config = read(healthy, {
    overrides: {
      repository: 'file:///backups',
      durability: 'count:2',
      requestTimeoutMs: '250',
      metaStore: '/m',
    },
  });
  expect(config).toMatchObject({
    repository: { url: 'file:///backups', mode: 'best-effort' },
    durability: { kind: 'count', copies: 2 },
    timeouts: { requestMs: 250 },
    metaStore: { kind: 'file', dir: '/m' },
  });
});

test('reports all problems at once, each with its path', () => {
  const text = healthy
    .replace('id: s2', 'id: s1')
    .replace('4002', '4001')
    .concat('nodesetSize: 4\nminNodesetSize: 5\nminZones: 9\ndurability: count:0\n');
  expect(Object.keys(problems(text)).sort()).toEqual(
    [
      'durability',
      'logServers[1].id',
      'logServers[1].url',
      'minNodesetSize',
      'minZones',
      'nodesetSize',
    ].sort(),
  );
});

const SHAPES: [what: string, change: (text: string) => string, path: string, said: string][] = [
  ['a path with a NUL', (text) => `${text}tokenFile: "a\\0b"\n`, 'tokenFile', 'a path'],
  ['a misspelt key', (text) => `${text}durabilty: all\n`, 'durabilty', 'no such key'],
  [
    'a secret',
    (text) => `${text}secretAccessKey: x\n`,
    'secretAccessKey',
    'a secret that does not belong in this file',
  ],
  ['an id that is not a UUID', (text) => text.replace(/id: 0b5f.*}/, 'id: x}'), 'cluster.id', 'a UUID | "x"'],
  [
    'no servers',
    (text) => `${text.split('logServers')[0]}logServers: []`,
    'logServers',
    'at least 1 | an empty list',
  ],
  [
    'a password in a URL',
    (text) => text.replace('//127', '//u:p@127'),
    'metaStore.endpoints[0]',
    'without user',
  ],
  ['neither dir nor endpoints', (text) => text.replace(/, endpoints.*}/, '}'), 'metaStore', 'neither'],
  ['an unknown durability policy', (text) => `${text}durability: most\n`, 'durability', '"most"'],
  ['more copies than servers', (text) => `${text}durability: count:9\n`, 'durability', '9 copies do not fit'],
  [
    'an unsupported repository URL',
    (text) => `${text}repository: {url: 'ftp://x/y'}\n`,
    'repository.url',
    's3://',
  ],
  [
    'a location with a space',
    (text) => text.replace('eu/a/1', 'eu a'),
    'logServers[0].location',
    'region/zone',
  ],
];

test.each(SHAPES)('rejects %s', (_, change, path, said) => {
  const found = problems(change(healthy));
  expect(found[path]).toContain(said);
});

test.each([
  ['all', 'zone: 1', true],
  ['all', 'zone: 1, server: 1', false],
  ['all', 'region: 1', false],
  ['count:1', 'server: 1', false],
  ['count:2', 'server: 1', true],
  ['majority', 'zone: 2', false],
  ['spread:zone=2,copies=2', 'zone: 1', true],
])('checks whether %s tolerates the loss of {%s} with three zones: %s', (durability, tolerate, isHeld) => {
  const text = `${healthy}durability: ${durability}\ntolerate: {${tolerate}}\n`;
  if (isHeld) expect(read(text)).toMatchObject({ tolerate: { region: 0 } });
  else
    expect(problems(text).durability).toMatch(
      /keeps every acknowledged entry through the failures listed in `tolerate`.*would not survive the loss of (region|zone|server)/,
    );
});

test('a larger minNodesetSize can make a policy satisfy `tolerate`', () => {
  const text = `${healthy}tolerate: {zone: 1, server: 1}\n`;
  expect(problems(text).durability).toContain('a loglet on s1, s2');
  expect(problems(`${text}minNodesetSize: 3\n`)).toEqual({});
});

test.each([['a: ['], ['- x'], [''], ['just text']])(
  'rejects text that is not a configuration: %j',
  (text) => {
    expect(() => read(text)).toThrow(DrError);
  },
);

test('selects a cluster by name, and rejects an unknown name', () => {
  const named =
    `default: prod\nclusters:\n  prod:${indent(healthy)}\n  ` +
    `test:${indent(healthy.replace('name: prod', 'name: test'))}\n`;
  expect(read(named).cluster.name).toBe('prod');
  expect(read(named, { cluster: 'test' }).cluster.name).toBe('test');
  expect(problems(named, { cluster: 'other' })).toHaveProperty('--cluster');
  expect(problems(healthy, { cluster: 'other' })).toHaveProperty('--cluster');
});

test.each([
  [{ repository: 'ftp://backups' }, '--repository or VLOG_DR_REPOSITORY'],
  [{ requestTimeoutMs: 'soon' }, '--request-timeout or VLOG_DR_REQUEST_TIMEOUT'],
  [{ durability: 'some' }, 'VLOG_DR_DURABILITY'],
])(
  'attributes an invalid override to the command line or environment, not to the file: %j',
  (overrides, name) => {
    const failure = expect.objectContaining({
      message: expect.stringMatching(new RegExp(`^The command line or the environment .*\n  ${name}: `, 's')),
      hint: expect.not.stringContaining(context.file),
    });
    expect(() => read(healthy, { overrides })).toThrow(failure);
  },
);

function indent(text: string): string {
  return text.replaceAll('\n', '\n    ');
}

test('requires https for a remote server when a token is configured', () => {
  const remote = healthy.replace('http://127.0.0.1:4002', 'http://s2.example:4002');
  expect(problems(remote)).toEqual({});
  expect(problems(`${remote}tokenFile: token\n`)).toEqual({
    'logServers[1].url': 'https, because a token is sent to this address | "http://s2.example:4002"',
  });
  const secured = remote.replace('http://s2', 'https://s2');
  expect(problems(`${secured}tokenFile: token\n`)).toEqual({});
});

test('accepts a unix socket with an absolute path as a server URL', () => {
  const local = healthy.replace('http://127.0.0.1:4002', 'unix:/run/s2.sock');
  expect(problems(local)).toEqual({});
  expect(problems(healthy.replace('http://127.0.0.1:4002', 'unix:s2.sock'))).toEqual({
    'logServers[1].url': 'an http or https URL, or unix:/path/of/a.sock | "unix:s2.sock"',
  });
});

test('rejects a duplicate key, even among 20,000 keys', () => {
  const many = Array.from({ length: 20_000 }, (_, at) => `k${at}: 1`);
  expect(Object.keys(parseYaml(many.join('\n')) as object)).toHaveLength(20_000);
  expect(() => parseYaml([...many, 'k7: 2'].join('\n'))).toThrow('"k7" appears twice');
  expect(() => parseYaml('a: {b: 1, c: 2, b: 3}')).toThrow('"b" appears twice');
});

test('hides a password in a URL from the error message', () => {
  const found = problems(`${healthy}repository: {url: 'https://key:secret@minio:9000/b'}\n`);
  expect(found['repository.url']).toBe(
    's3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///dir | "https://…@minio:9000/b"',
  );
});

test('applies the checks that all drivers share to a Restate configuration', () => {
  const restate = "driver: restate\ncluster: {name: r}\naddresses: ['http://n1:5122']\n";
  expect(problems(restate)).toEqual({});
  const half =
    `${restate}keyFile: k\nrepository: {url: 'ftp://x/y'}\nmetaStore: {kind: etcd, ` +
    "endpoints: ['http://a:1/x'], username: u}\n";
  expect(Object.keys(problems(half))).toEqual([
    'certFile',
    'metaStore.endpoints[0]',
    'metaStore',
    'repository.url',
  ]);
});
