import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Expectation } from '../../../../src/engines/metastore/admin.ts';
import { ETCD_ON_HOST } from '../../../../src/engines/metastore/etcd/onHost.ts';
import { digestData } from '../../../../src/engines/metastore/hosts/digests.ts';
import { PrintedHosts } from '../../../../src/engines/metastore/hosts/printedHosts.ts';
import { ZOOKEEPER_ON_HOST } from '../../../../src/engines/metastore/zookeeper/onHost.ts';

const PRODUCTS = { etcd: ETCD_ON_HOST, zookeeper: ZOOKEEPER_ON_HOST };
let dir: string;

async function put(path: string, content: string): Promise<void> {
  await mkdir(dirname(join(dir, path)), { recursive: true });
  await writeFile(join(dir, path), content.replaceAll('@', dir), { mode: 0o755 });
}

beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-pasted-'));
  await put(
    'bin/systemctl',
    '#!/bin/sh\ncase "$*" in "show meta") cat @/unit;; stop*) touch @/stopped;; esac',
  );
  await put(
    'bin/getent',
    '#!/bin/sh\ncase $2 in localhost) echo 127.0.0.1 STREAM;; debian) echo 127.0.1.1 STREAM;; esac',
  );
  await put('zoo.cfg', 'dataDir=@/data\nserver.1=m1:2888:3888\nserver.2=m2:2888:3888\n');
});
afterEach(() => rm(dir, { recursive: true }));

/** Returns the error of the printed command, after checking that only a successful one has stopped the member. */
async function paste(
  name: keyof typeof PRODUCTS,
  expected: Partial<Expectation> = {},
  flags = '',
  members = 1,
): Promise<string> {
  const product = PRODUCTS[name];
  const addresses = { clientUrl: 'http://m1.invalid:2379', address: 'm1.invalid:2181' };
  const member = {
    name: 'm1',
    ...addresses,
    dataDir: join(dir, 'data'),
    configFile: join(dir, 'zoo.cfg'),
    hasPeers: true,
    myid: 1,
    host: 'alias.invalid',
    peerUrl: 'http://m1.invalid:2380',
  };
  const notes: string[] = [];
  const reporter = { note: (text: string) => notes.push(text) };
  const hosts = new PrintedHosts(
    { kind: 'systemd', unit: 'meta' },
    product as never,
    Array(members).fill(member),
    reporter as never,
  );
  const data = { prepare: () => [`mkdir $new/${product.stateDir}`], finish: () => [], remarks: [] };
  const expectation: Expectation = { oldData: 'unexpected', digests: [], ...expected };
  await hosts.replace('m1', data, { runId: 'RUN', dir, expected: new Map([['m1', expectation]]) });
  const command = notes[0].split('\n').at(-1);
  expect(command).toBe('    sh replace-m1-RUN.sh');
  const { status, stderr } = spawnSync('sh', ['-c', `${command} ${flags}`], {
    cwd: dir,
    env: { PATH: `${dir}/bin:${process.env.PATH}` },
    encoding: 'utf8',
  });
  expect(existsSync(join(dir, 'stopped')), stderr).toBe(status === 0);
  return status === 0 ? '' : stderr || 'it failed silently';
}

describe.runIf(process.platform === 'linux')('the script for an operator', () => {
  describe.each([
    ['etcd', 'data/member/snap/db', 'data/member/wal/0.wal'],
    ['zookeeper', 'data/version-2/log.f00000001', 'data/version-2/log.1000000001'],
  ] as const)('for %s', (product, otherFile, newestFile) => {
    test('replaces a member without data, unless the plan has read data from it', async () => {
      expect(await paste(product, { oldData: 'copied' })).toContain('m1 keeps its data elsewhere');
      expect(await paste(product)).toBe('');
    });

    test('sets unknown data aside only with the consent that it names', async () => {
      await put(newestFile, 'x'.repeat(1_000));
      expect(await paste(product)).toContain('run this script again with --set-aside m1.');
      expect(await paste(product, {}, '--set-aside m2')).toContain('usage:');
      expect(await paste(product, {}, '--set-aside m1')).toBe('');
      expect(await paste(product)).toBe('');
    });

    test('recognises data of which the operator has passed a copy, unless it has changed since', async () => {
      await put(otherFile, 'earlier');
      await put(newestFile, 'copied');
      await cp(join(dir, 'data'), join(dir, 'copy'), { recursive: true });
      const digests = await digestData({ origin: 'data directory', name: join(dir, 'copy') });
      await put(newestFile, 'newer');
      expect(await paste(product, { digests })).toContain('--data-dir');
      await put(newestFile, 'copied');
      expect(await paste(product, { digests })).toBe('');
    });
  });

  const others = [
    { name: 'server.2', address: 'm2.invalid' },
    { name: 'server.3', address: '127.0.0.1' },
  ];
  test.each([
    ['1=m1.invalid 2=m2.invalid 3=127.0.0.1', false],
    ['1=m1.invalid 2=m2.invalid 3=127.0.0.1 4=observer:1:2:observer', false],
    ['1=a.invalid 2=b.invalid 3=c.invalid', true],
    ['1=m1.invalid 2=m2.invalid 3=localhost', false],
    ['1=m1.invalid 2=moved 3=127.0.0.1', true],
    ['1=0.0.0.0 2=moved 3=127.0.0.1', true],
    ['1=debian 2=m2.invalid 3=127.0.0.1', false],
    ['1=m1.invalid 2=debian 3=127.0.0.1', true],
    ['7=a 8=b 9=c', true],
    ['1=0.0.0.0 2=m2.invalid 3=127.0.0.1', false],
    ['1=m1.invalid 2=m2.invalid 3=127.0.0.1 4=added', true],
    ['1=m1.invalid 2=m2.invalid 4=replacement', true],
    ['6=a 7=b 8=c 9=d', true],
  ])('for ZooKeeper compares the servers %s with the known voters', async (servers, isRefused) => {
    const lines = servers.split(' ').map((server) => `server.${server}:2888:3888\n`);
    await put('zoo.cfg', `dataDir=@/data\n${lines.join('')}`);
    expect(await paste('zookeeper', { otherVoters: others })).toEqual(
      isRefused ? expect.stringContaining('servers that vlog-dr does not know') : '',
    );
  });

  test.each([
    ['', '', '/packaged; set the dataDir'],
    ['ETCD_DATA_DIR="@/data/"\n# ETCD_DATA_DIR=/unused', '', ''],
    ['ETCD_DATA_DIR=@/data\nETCD_WAL_DIR=/fast', '', '/fast; set the walDir'],
    ['ETCD_DATA_DIR=@/data', '--data-dir /flag', '/flag; set the dataDir'],
    ['', '--data-dir=/srv/$NAME', ''],
    ['ETCD_DATA_DIR=@/data\nDAEMON_ARGS=--config-file @/etcd.yml', '', '/yaml; set the dataDir'],
  ])("compares the directories with etcd's variables %j and flags %j", async (variables, flags, error) => {
    await put('defaults', `${variables}\n`);
    await put('etcd.yml', "data-dir: '/yaml'\n");
    const command = `ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd ${flags} ; ignore_errors=no }`;
    await put(
      'unit',
      `${command}\nEnvironment=ETCD_DATA_DIR=/packaged\nEnvironmentFiles=@/defaults (ignore_errors=yes)\n`,
    );
    expect(await paste('etcd')).toEqual(error && expect.stringContaining(error));
  });

  test.each([
    ['ETCD_FORCE_NEW_CLUSTER="true"', '', true],
    ['', '--force-new-cluster', true],
    ['', '-force-new-cluster --name m1', true],
    ['DAEMON_ARGS=--config-file @/etcd.yml', '', true],
    ['# ETCD_FORCE_NEW_CLUSTER=true', '', false],
    ['ETCD_FORCE_NEW_CLUSTER=true\nETCD_FORCE_NEW_CLUSTER=false', '', false],
    ['', '--force-new-cluster=false', false],
  ])('looks for `force-new-cluster` in the variables %j and flags %j', async (variables, flags, isSet) => {
    await put('defaults', `${variables}\n`);
    await put('etcd.yml', 'force-new-cluster: true\n');
    const command = `ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd ${flags} ; ignore_errors=no }`;
    await put('unit', `${command}\nEnvironmentFiles=@/defaults (ignore_errors=yes)\n`);
    expect(await paste('etcd')).toEqual(isSet ? expect.stringContaining('remove force-new-cluster') : '');
  });

  test.each([
    ['ETCD_INITIAL_ADVERTISE_PEER_URLS="http://other:2380,http://m1.invalid:2380/"', ''],
    ['ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$HOST:2380', ''],
    ['ETCD_INITIAL_ADVERTISE_PEER_URLS=http://m2.invalid:2380', 'this is not the host of m1'],
  ])('recognises the host of another etcd member by %s', async (variables, error) => {
    await put('defaults', `${variables}\n`);
    await put(
      'unit',
      'ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd ; }\nEnvironmentFiles=@/defaults\n',
    );
    expect(await paste('etcd')).toEqual(error && expect.stringContaining(error));
  });

  test("for ZooKeeper does not take a member's `host` as proof that a name leads to that member", async () => {
    await put('zoo.cfg', 'dataDir=@/data\nserver.1=alias.invalid:2888:3888\nserver.2=m2.invalid:2888:3888\n');
    expect(await paste('zookeeper', { otherVoters: others })).toMatch(/only by its host.*server.1=alias/);
    expect(await paste('zookeeper', { otherVoters: others }, '--voters-compared')).toBe('');
  });

  test('for ZooKeeper refuses a host that lists fewer voters than there are members', async () => {
    await put('zoo.cfg', 'dataDir=@/data\nserver.1=m1.invalid:2888:3888\nserver.2=m1.invalid:2889:3889\n');
    expect(await paste('zookeeper', { otherVoters: [] }, '', 3)).toContain('lists 2 voters, but the');
    expect(await paste('zookeeper', { otherVoters: [] }, '', 2)).toBe('');
  });

  test('for ZooKeeper reads the voters of a dynamic configuration', async () => {
    await put('zoo.cfg', 'dataDir=@/data\ndynamicConfigFile=@/zoo.dynamic\n');
    const line = (id, host) => `server.${id}=${host}.invalid:2888:3888:participant;0.0.0.0:2181\n`;
    await put('zoo.dynamic', line(1, 'm1') + line(2, 'm2') + line(4, 'new'));
    expect(await paste('zookeeper', { otherVoters: others }, '--voters-compared')).toContain('server.4=new');
    await put('zoo.dynamic', line(1, 'm1') + line(2, 'm2') + line(3, 'alias'));
    expect(await paste('zookeeper', { otherVoters: others })).toMatch(
      /only by its host.*missed a reconf.*--voters-compared/s,
    );
    expect(await paste('zookeeper', { otherVoters: others }, '--voters-compared --set-aside m1')).toBe('');
  });

  test('recognises the host of another ZooKeeper server', async () => {
    await put('data/myid', '2\n');
    expect(await paste('zookeeper')).toContain('this is not the host of m1');
    await put('data/myid', 'put an id (1-255) here\n');
    expect(await paste('zookeeper')).toBe('');
    await rm(join(dir, 'data'), { recursive: true });
    await put('data/myid', '1\r\n');
    expect(await paste('zookeeper')).toBe('');
  });

  test('refuses a ZooKeeper that has another configuration file, or would run alone', async () => {
    await put('zoo.cfg', 'dataDir=@/data\n');
    expect(await paste('zookeeper')).toContain('no server.N lines');
    await put('other.cfg', '');
    await put('unit', 'ExecStart={ path=/usr/bin/java ; argv[]=/usr/bin/java Main @/other.cfg ; }\n');
    expect(await paste('zookeeper')).toContain('set the configFile');
  });
});
