import { describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Cli, Files } from '../../../src/cli/app.ts';
import { Options, toFlag } from '../../../src/cli/options.ts';
import { GLOBAL_OPTIONS } from '../../../src/cli/program.ts';
import { initCommand } from '../../../src/commands/init/command.ts';
import { init as specs } from '../../../src/commands/init/options.ts';
import { draftConfig } from '../../../src/config/draft.ts';
import { DrError } from '../../../src/core/errors.ts';
import type { Drivers } from '../../../src/engines/clusters/drivers.ts';
import { BackupsWithConfig } from '../../../src/engines/restate/backup/savedConfig.ts';
import { nodeSettings } from '../../../src/engines/restate/client/sql.ts';
import { saveConfig } from '../../../src/repository/identity.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { FINGERPRINT } from '../../support/restate/evidence.ts';
import { clusterRegisters, runningCluster } from '../../support/restate/lostCluster.ts';
import { collect, fixedParts } from '../../support/snapshots.ts';

const URL = 's3://backups/lab';
const clock = { now: () => 1_000, sleep: async () => {} };
const SERVER = { id: 's1', url: 'https://s1:7070', location: 'a/b/c' };
const RESTATE_CONFIG = {
  driver: 'restate',
  cluster: { name: 'lab', fingerprint: String(FINGERPRINT) },
  addresses: ['http://n1:5122'],
  nodes: [{ name: 'n1', address: 'http://n1:5122', dataDir: '/data' }],
  partitionSnapshots: { url: 's3://snapshots/lab', endpoint: 'http://old-store:9000' },
  repository: { url: URL, endpoint: 'http://old-store:9000' },
};

async function backUpRestate(
  text: string | undefined,
  fingerprint = FINGERPRINT,
  repository = new MemoryRepository(),
) {
  const backups = new BackupsWithConfig({ repository, clock, writtenBy: 'test' }, text);
  await backups.write({ name: 'lab', fingerprint }, clusterRegisters(fingerprint), 'store');
  return repository;
}

async function backUpNative(): Promise<Repository> {
  const repository = new MemoryRepository();
  const cluster = { name: 'lab', id: fixedParts.clusterId };
  const text = draftConfig({
    cluster,
    metaStore: { dir: 'registers' },
    logServers: [SERVER],
    repository: URL,
  });
  await saveConfig({ ...fixedParts, repository, clock }, text);
  return repository;
}

/** Runs `init` against servers and a repository in memory. */
async function runInit(
  values: Readonly<Record<string, unknown>>,
  repository?: Repository,
  interactive = true,
  nodes = {},
) {
  const seen = { file: '', text: '', warnings: [] as string[], shown: '' };
  const cluster = runningCluster(clusterRegisters(FINGERPRINT));
  const status = { serverId: SERVER.id, clusterId: fixedParts.clusterId, location: SERVER.location };
  const app = {
    flags: { yes: true },
    clock,
    random: { uuid: () => '00000000-0000-4000-8000-00000000abcd' },
    out: { result: () => {} },
    reporter: {
      warn: (text: string) => seen.warnings.push(text),
      text: (shown: string) => Object.assign(seen, { shown }),
    },
    prompter: { interactive, text: async () => 'answer', confirm: async () => true },
    givenCredentials: {},
    absolute: (path: string) => (path.startsWith('/') ? path : `/here/${path}`),
    exists: async () => false,
    writeNewText: async (file: string, text: string) => void Object.assign(seen, { file, text }),
    readMemberList: async () => undefined,
    openRepository: async ({ url }: { url: string }) =>
      (url.includes('lab') && repository) || new MemoryRepository(),
    openLogServer: async () => ({ status: async () => status, inventory: () => [] }),
    openRestate: async () => ({ ...cluster, ...nodes, observeNode: () => cluster.observeNode('http://n1/') }),
    openKubernetes: async ({ context }: { context?: string }) => {
      const locate = async () => [{ name: 'n1', address: 'http://n1:5122' }];
      return { cluster, discovery: { context, locate } };
    },
  };
  await initCommand(app as unknown as Cli & Files & Drivers, [], new Options(values));
  return { ...seen, config: parse(seen.text) };
}

describe('no flag is dropped silently', () => {
  const PUBLIC_KEY = `ed25519:${'A'.repeat(43)}`;
  /** A value for every flag, different from those in `MODES` and in the saved configurations. */
  const VALUES: Readonly<Record<string, unknown>> = {
    address: 'http://n2/',
    etcd: ['http://etcd:2379'],
    kubernetes: 'other',
    kubeContext: 'other',
    server: ['s1=https://other:7070'],
    new: true,
    location: ['s1=x/y/z'],
    caFile: 'ca.pem',
    certFile: 'cert.pem',
    keyFile: 'key.pem',
    dial: ['http://n3=http://localhost:5123'],
    name: 'other',
    encrypt: true,
    fromRepository: 's3://backups/other',
    clusterId: '12345',
    repoKey: PUBLIC_KEY,
    repoIdentity: 'identity.txt',
    repoEndpoint: 'http://store:9000',
    repoRegion: 'eu-north-1',
    partitionSnapshots: 's3://snapshots/other',
    out: 'other.yaml',
    config: 'other.yaml',
    cluster: 'other',
    stateDir: 'state',
    chainCache: 'chains',
    repository: 's3://backups/other',
    metastore: 'https://other:7071',
    requestTimeout: '1234',
    tokenFile: 'token',
  };
  const NATIVE = { name: 'lab', metastore: 'registers', repository: URL };
  const MODES: [string, Record<string, unknown>, (() => Promise<Repository>)?][] = [
    ['--address', { ...NATIVE, address: SERVER.url }],
    ['--new', { ...NATIVE, new: true, server: [`s1=${SERVER.url}`] }],
    ['--driver restate', { driver: 'restate', address: 'http://n1/', repository: URL }],
    ['--driver restate, without a repository', { driver: 'restate', address: 'http://n1/' }],
    ['--kubernetes', { kubernetes: 'restate', repository: URL }],
    ['--from-repository, native', { fromRepository: URL }, backUpNative],
    ['--from-repository, Restate', { fromRepository: URL }, () => backUpRestate(stringify(RESTATE_CONFIG))],
    [
      '--from-repository, Restate of an earlier release',
      { fromRepository: URL },
      () => backUpRestate(undefined),
    ],
  ];

  test('this test has a value for every flag that can affect the file', () => {
    const flags = [...(specs[0]?.options ?? []), ...GLOBAL_OPTIONS].map(([text]) => text.split(' ')[0]);
    const covered = [
      ...Object.keys(VALUES).map(toFlag),
      '--driver',
      '--json',
      '--yes',
      '--no-input',
      '--verbose',
    ];
    expect(flags.sort()).toEqual(covered.sort());
  });

  test.each(MODES)('with %s', async (mode, base, makeRepository) => {
    const repository = await makeRepository?.();
    const plain = await runInit(base, repository);
    const driver = plain.config.driver === 'restate' ? 'native' : 'restate';
    const dropped: string[] = [];
    for (const [name, value] of Object.entries({ ...VALUES, driver })) {
      // Any node leads to the same cluster, so the address at which the discovery starts leaves no trace.
      if (base[name] === value || (name === 'address' && mode.startsWith('--driver restate'))) continue;
      const outcome = await runInit({ ...base, [name]: value }, repository).catch((error: unknown) => {
        if (error instanceof DrError && error.code === 'E_USAGE') return undefined;
        throw error;
      });
      const isReported = outcome?.warnings.some((warning) => warning.includes(toFlag(name)));
      if (outcome?.text === plain.text && outcome.file === plain.file && !isReported) dropped.push(name);
    }
    expect(dropped).toEqual([]);
  });

  test('a flag of another mode is refused', async () => {
    const values = { name: 'lab', metastore: 'registers', address: SERVER.url, etcd: ['http://etcd:2379'] };
    await expect(runInit(values)).rejects.toThrow('--etcd applies only to Restate');
  });

  test('--repo-endpoint and --repo-region reach the repository section, which stays last', async () => {
    const flags = { repoEndpoint: 'http://store:9000', repoRegion: 'r1', stateDir: 'state' };
    const { config } = await runInit({ driver: 'restate', address: 'http://n1/', repository: URL, ...flags });
    expect(Object.entries(config).at(-1)).toEqual([
      'repository',
      { url: URL, endpoint: 'http://store:9000', region: 'r1' },
    ]);
  });
});

test('a Restate cluster with its metadata in DynamoDB is refused', async () => {
  const rows = [{ plain_node_id: 'N1', key: 'metadata-client.type', value: 'dynamo-db' }];
  const nodes = { settings: () => nodeSettings(async () => rows) };
  const values = { driver: 'restate', address: 'http://n1/', repository: URL };
  await expect(runInit(values, undefined, true, nodes)).rejects.toThrow('in DynamoDB');
});

describe('init --from-repository', () => {
  const recover = async (saved: string | undefined, values = {}) =>
    await runInit({ fromRepository: URL, ...values }, await backUpRestate(saved));

  test('writes the saved configuration of a Restate cluster unchanged', async () => {
    const saved = `# a comment\n${stringify(RESTATE_CONFIG)}`;
    expect((await recover(saved)).text).toBe(saved);
  });

  test('takes the nodes from the registers if an earlier release saved no configuration', async () => {
    expect((await recover(undefined)).config).toMatchObject({
      cluster: RESTATE_CONFIG.cluster,
      addresses: ['http://n1', 'http://n2', 'http://n3'],
      repository: { url: URL },
    });
  });

  test('replaces the nodes and the store with those that the flags name', async () => {
    const values = { address: 'n4:5122,n5:5122', repoEndpoint: 'http://store:9000' };
    const { config } = await recover(stringify(RESTATE_CONFIG), values);
    expect(config).toMatchObject({
      addresses: ['http://n4:5122', 'http://n5:5122'],
      repository: { endpoint: 'http://store:9000' },
      partitionSnapshots: { endpoint: 'http://store:9000' },
    });
    expect(config.nodes).toBeUndefined();
  });

  test('points the configuration at a copy of the repository, not at the original', async () => {
    const { config } = await recover(stringify(RESTATE_CONFIG), { fromRepository: 'file:///mnt/lab' });
    expect(config.repository).toEqual({ url: 'file:///mnt/lab' });
  });

  test('extracts the cluster from a file that describes several', async () => {
    const saved = stringify({
      default: 'other',
      clusters: { other: { driver: 'native' }, lab: RESTATE_CONFIG },
    });
    expect((await recover(saved)).config).toEqual(RESTATE_CONFIG);
  });

  test('shows the hooks that the recovered configuration would run', async () => {
    const processControl = {
      kind: 'hooks',
      status: ['a'],
      stop: ['./stop', 'now'],
      start: ['c'],
      shell: ['d'],
    };
    expect((await recover(stringify({ ...RESTATE_CONFIG, processControl }))).shown).toContain('./stop now');
  });

  test('chooses the restored cluster, and asks if the clusters are unrelated', async () => {
    const saved = stringify(RESTATE_CONFIG);
    const repository = await backUpRestate(saved, 99n, await backUpRestate(saved));
    await expect(runInit({ fromRepository: URL }, repository, false)).rejects.toThrow('several clusters');
    const source = { fingerprint: String(FINGERPRINT), at: 1 };
    const origin = { fingerprint: '99', replaces: source.fingerprint, source };
    await writeOrigin(repository, { ...origin, restoredAt: Number.MAX_SAFE_INTEGER });
    const fingerprintWith = async (values: object) =>
      (await runInit({ fromRepository: URL, ...values }, repository)).config.cluster.fingerprint;
    expect(await fingerprintWith({})).toBe('99');
    expect(await fingerprintWith({ clusterId: source.fingerprint })).toBe(source.fingerprint);
  });

  test('asks if the source of a restored cluster was backed up after the restore', async () => {
    const saved = stringify(RESTATE_CONFIG);
    const repository = await backUpRestate(saved, 99n, await backUpRestate(saved));
    const source = { fingerprint: String(FINGERPRINT), at: 1 };
    await writeOrigin(repository, { fingerprint: '99', replaces: source.fingerprint, source, restoredAt: 2 });
    await expect(runInit({ fromRepository: URL }, repository, false)).rejects.toThrow('several clusters');
  });

  test('skips a damaged configuration, and does not save the same one twice', async () => {
    const saved = stringify(RESTATE_CONFIG);
    const repository = await backUpRestate(saved, FINGERPRINT, await backUpRestate(saved));
    const prefix = `restate/${FINGERPRINT}/config/`;
    expect(await collect(repository.list(prefix))).toHaveLength(1);
    await repository.put(`${prefix}9.json`, Buffer.from('{'));
    expect((await runInit({ fromRepository: URL }, repository)).text).toBe(saved);
  });

  test('drops a private key that this machine lacks, and warns', async () => {
    const trusted = [`ed25519:${'A'.repeat(43)}`];
    const repository = { url: URL, keys: { trusted, file: 'key.pem' } };
    const { config, warnings } = await recover(stringify({ ...RESTATE_CONFIG, repository }), {
      repoKey: trusted[0],
    });
    expect([config.repository.keys, warnings]).toEqual([{ trusted }, [expect.stringContaining('key.pem')]]);
  });
});
