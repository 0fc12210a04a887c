import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { GLOBAL_OPTIONS } from '../../../src/cli/program.ts';
import { nameTarget } from '../../../src/commands/shared/planTarget.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { ENVIRONMENT } from '../../../src/config/config.ts';
import { parseMetaStore } from '../../../src/config/normalize.ts';
import { parseConfigText } from '../../../src/config/parse.ts';
import { digestOf } from '../../../src/core/canonical.ts';
import { NO_EVIDENCE } from '../../../src/core/evidence.ts';
import { CLUSTER } from '../../support/contract/logServerWorld.ts';
import { runMain, validated } from '../../support/inProcess.ts';
import { HttpCluster } from '../../support/logserver/httpCluster.ts';

let cluster: HttpCluster;
let dir: string;
let native: Record<string, unknown>;
/** It names the test's own server, so that nothing else is contacted if a check is missing. */
let unknown: string;

beforeAll(async () => {
  cluster = await HttpCluster.create();
  await cluster.startAdmitted('s1');
  const [{ url = '' } = {}] = cluster.running.values();
  unknown = url.replace('http://', 'bogus://user:hunter2@');
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-schemes-'));
  native = {
    cluster: { name: 'prod', id: CLUSTER },
    metaStore: { kind: 'file', dir: 'meta' },
    logServers: [{ id: 's1', url, location: 'region/s1' }],
    stateDir: 'state',
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), JSON.stringify(native));
  expect((await run('log create 1')).code).toBe(0);
});
afterAll(async () => {
  await cluster.close();
  await rm(dir, { recursive: true });
});

function run(command: string, env: Record<string, string> = {}) {
  return runMain(command.split(' '), { cwd: dir, env: { HOME: dir, ...env } });
}

async function expectRefused(command: string, env: Record<string, string> = {}): Promise<void> {
  const before = await readdir(dir);
  const { code, stdout, stderr } = await run(command, env);
  expect({ command, env, code }).toEqual({ command, env, code: 2 });
  expect(stderr, command).toContain('bogus:/');
  expect(await readdir(dir)).toEqual(before);
  if (env.VLOG_DR_CONFIG === undefined) expect(stdout + stderr, command).not.toContain('hunter2');
}

describe('an unknown scheme is refused', () => {
  test('in every flag that takes an address or a path', async () => {
    const declared = [{ path: 'assess', options: GLOBAL_OPTIONS }, ...COMMAND_TABLE.commands];
    let count = 0;
    for (const spec of declared) {
      const args = ('args' in spec ? spec.args?.match(/<\w+/g) : undefined)?.map(() => 'x') ?? [];
      for (const [flags] of spec.options ?? []) {
        if (!/URL|DIR|FILE|PATH/.test(flags)) continue;
        const value = flags.includes('=') ? `s1=${unknown}` : unknown;
        await expectRefused([spec.path, ...args, flags.split(' ')[0], value].join(' '));
        count += 1;
      }
    }
    expect(count).toBeGreaterThan(50);
  });

  test('in every variable that takes an address or a path', async () => {
    const { cluster: _, durability: __, requestTimeout: ___, ...located } = ENVIRONMENT;
    for (const name of [...Object.values(located).map(([variable]) => variable), 'XDG_STATE_HOME'])
      await expectRefused('assess', { [name]: unknown });
  });

  test('in every key of a configuration that holds an address or a path', () => {
    const tls = { caFile: './ca', certFile: './cert', keyFile: './key' };
    const login = { ...tls, username: 'u', passwordFile: './password' };
    const store = { url: 's3://bucket/a', endpoint: 'https://s3.test' };
    const keys = { trusted: [`ed25519:${'A'.repeat(43)}`], file: './key', identity: './age' };
    const common = { ...tls, stateDir: './state', playbooks: './books', repository: { ...store, keys } };
    const member = {
      name: 'm',
      clientUrl: 'http://m.test:1',
      peerUrl: 'http://m.test:2',
      dataDir: './m',
      tls,
    };
    const metaStores = [
      { kind: 'file', dir: './meta' },
      { kind: 'file', endpoints: ['https://m.test'] },
      { kind: 'etcd', endpoints: ['http://m.test:1'], members: [member], localRunDir: './run', ...login },
      { kind: 'zookeeper', url: 'zks://z.test:1/meta', ...login },
    ];
    const zookeeper = { url: 'zks://z.test:1/logs', ...login };
    const restate = {
      driver: 'restate',
      cluster: { name: 'prod' },
      addresses: ['http://n.test:1'],
      dial: { 'http://n.test:1': 'http://n.test:2' },
      nodes: [{ name: 'n', address: 'http://n.test:1', dataDir: './n', configFile: './n.toml' }],
      partitionSnapshots: { ...store, url: 's3://bucket/b' },
      snapshotCache: 's3://bucket/c',
      standby: './standby.yaml',
      processControl: { kind: 'systemd', ssh: { identityFile: './id', configFile: './ssh' } },
    };
    const configs = [
      ...metaStores.map((metaStore) => ({
        ...native,
        metaStore,
        zookeeper,
        chainCacheDir: './c',
        tokenFile: './t',
      })),
      restate,
    ];
    for (const config of configs) {
      const text = JSON.stringify({ ...config, ...common });
      expect(() => parseConfigText(text, 'test.yaml')).not.toThrow();
      for (const { index, 0: value } of text.matchAll(/"(\.\/|\w+:\/\/)[^"]*"/g)) {
        const wrong = `${text.slice(0, index)}"bogus://x.test:1"${text.slice(index + value.length)}`;
        expect(() => parseConfigText(wrong, 'test.yaml'), text.slice(index - 30, index)).toThrow(
          expect.objectContaining({ code: 'E_CONFIG' }),
        );
      }
    }
  });

  test.each([
    'etcd://h:1',
    'ETCD+HTTP://h:1',
    'etcd:/h:1',
    ' http://h:1',
    's3://b',
    'h:2379',
    'a:2379,b:2379/p',
  ])('in the address of a MetaStore: "%s"', (address) => expect(parseMetaStore(address)).toBeUndefined());
});

test.each(['./etcd:/h', '/a/b:/c', 'copy-10:00/meta', 'meta'])('%s is still a directory', (path) => {
  expect(parseMetaStore(path)).toEqual({ dir: path });
});

test('--into refuses HOST:PORT, and an address with a password', async () => {
  for (const address of [unknown.replace(/.*@/, ''), unknown.replace('bogus', 'http')]) {
    const { code, stderr } = await run(`rebuild-metastore --into ${address} --apply --yes`);
    expect(code).toBe(2);
    expect(stderr).not.toContain('hunter2');
  }
});

describe('a plan', () => {
  test.each(['reconfigure 1', 'reconfigure --all', 'seal 1', 'repair', 'fence', 'rebuild-metastore'])(
    'names its MetaStore: %s',
    async (command) => {
      expect((await run(command)).stdout).toContain(`\nTarget MetaStore: ${join(dir, 'meta')}\n`);
      expect(JSON.parse((await run(`${command} --json`)).stdout).targetMetaStore).toBe(join(dir, 'meta'));
    },
  );

  test('names the MetaStore of --into', async () => {
    const { stdout } = await run('rebuild-metastore --into other --json');
    expect(validated('rebuild-metastore', stdout).targetMetaStore).toBe(join(dir, 'other'));
  });

  test.each([
    ['etcd+https://a.test:1,b.test:1/p', 'etcd+https://a.test:1,b.test:1/p'],
    ['zk://a.test:1,b.test:1', `zk://a.test:1,b.test:1/vlog-dr/${CLUSTER}`],
    ['https://user:hunter2@a.test/?token=hunter2', 'https://a.test/'],
  ])('names %s in full and without secrets', (into, name) => {
    const config = parseConfigText(JSON.stringify(native), 'test.yaml');
    expect(nameTarget(config, { ...NO_EVIDENCE, into })).toBe(name);
  });

  test('warns if it was saved for another MetaStore, and is refused if that name was edited', async () => {
    await run('reconfigure 1 --plan-out saved.json');
    const { stderr } = await run('apply saved.json --metastore other');
    expect(stderr).toContain(
      `made for the MetaStore ${join(dir, 'meta')}, but will write to ${join(dir, 'other')}`,
    );
    const saved = JSON.parse(await readFile(join(dir, 'saved.json'), 'utf8'));
    await writeFile(join(dir, 'edited.json'), JSON.stringify({ ...saved, targetMetaStore: '/elsewhere' }));
    expect((await run('apply edited.json --yes')).stderr).toContain('E_BAD_PLAN');
  });

  test('is refused if an earlier release saved it without its MetaStore', async () => {
    await run('reconfigure 1 --plan-out new.json');
    const {
      targetMetaStore: __,
      fileDigest: _,
      ...old
    } = JSON.parse(await readFile(join(dir, 'new.json'), 'utf8'));
    await writeFile(join(dir, 'old.json'), JSON.stringify({ ...old, fileDigest: digestOf(old) }));
    const { code, stderr } = await run('apply old.json --yes');
    expect(code).toBe(4);
    expect(stderr).toMatch(/E_UNKNOWN_VERSION.*Plan again/s);
  });
});
