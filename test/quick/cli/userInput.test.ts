import { mkdir, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { loadConfig } from '../../../src/cli/configFile.ts';
import { Options } from '../../../src/cli/options.ts';
import { withCaseHint } from '../../../src/cli/terminal/failure.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { ENVIRONMENT } from '../../../src/config/config.ts';
import { parseDurability } from '../../../src/core/durability.ts';
import { DrError } from '../../../src/core/errors.ts';
import { DAY_MS, HOUR_MS, MIB, SECOND_MS } from '../../../src/core/quantities.ts';
import { credentialsIn } from '../../../src/engines/common/credentials.ts';
import { splitLines } from '../../../src/engines/native/client/appendLines.ts';
import { parseAcked } from '../../../src/engines/native/verify/verifyAcked.ts';
import { readDigestAuth } from '../../../src/log/zookeeper/credentials.ts';
import { runMain } from '../../support/inProcess.ts';
import { collect } from '../../support/snapshots.ts';

const ID = '6F9619FF-8B86-4011-B42D-00C04FC964FF';
const VARIABLE = ['$', '{NAME}'].join('');

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-input-'));
});
afterEach(() => rm(dir, { recursive: true }));

async function load(settings: object, env = {}) {
  const logServers = [{ id: 's1', url: 'http://127.0.0.1:1', location: 'eu' }];
  const base = { cluster: { name: 'c', id: ID }, metaStore: { kind: 'file', dir: 'm' }, logServers };
  await writeFile(join(dir, 'vlog-dr.yml'), stringify({ ...base, ...settings }));
  return await loadConfig({}, { HOME: '/home/u', ...env }, dir);
}

test('finds vlog-dr.yml, and accepts an upper-case scheme and durability', async () => {
  const repository = { url: 'S3://bucket', retention: { mode: 'governance', days: 1 } };
  expect(await load({ repository, durability: 'Majority' })).toMatchObject({
    durability: { kind: 'majority' },
  });
  expect(parseDurability('Any-Of:A+b')).toEqual({ kind: 'any-of', quorums: [['A', 'b']] });
});

test('expands ~ and variables in a path, unless the literal path exists', async () => {
  expect((await load({ stateDir: `~/${VARIABLE}` }, { NAME: 'st' })).stateDir).toBe('/home/u/st');
  await expect(load({ stateDir: VARIABLE })).rejects.toMatchObject({ code: 'E_CONFIG' });
  await mkdir(join(dir, '~/st'), { recursive: true });
  expect((await load({ stateDir: '~/st' })).stateDir).toBe(join(dir, '~/st'));
});

test('expands a variable without braces at the start of a file name', async () => {
  expect((await load({ stateDir: '$HOME/$NAME.d/a$b' }, { NAME: 'st' })).stateDir).toBe('/home/u/st.d/a$b');
  await expect(load({ stateDir: '$NAME/st' })).rejects.toThrow('NAME, which is not set');
  await mkdir(join(dir, '$HOME/st'), { recursive: true });
  expect((await load({ stateDir: '$HOME/st' })).stateDir).toBe(join(dir, '$HOME/st'));
});

test.each([{}, { zones: 1 }, { zone: 'two' }, ['all']])('refuses the durability %j', async (durability) => {
  await expect(load({ durability })).rejects.toThrow(/durability\S*: expected/);
});

test.each([`file:///x/${VARIABLE}`, 'file:///~/x', 'file://$HOME/x', 'file:///home/$USER/x'])(
  'refuses the repository %s',
  async (url) => {
    await expect(load({ repository: { url } })).rejects.toThrow('not expanded');
  },
);

test.each([
  ['15 min', 900_000],
  ['1h30m', 5_400_000],
  ['2 Days', 172_800_000],
  ['1.5h', 5_400_000],
  ['1w', 604_800_000],
  ['1y', 365 * DAY_MS],
  ['1 hour, 30 minutes', 5_400_000],
])('reads the duration %s', (every, ms) => {
  expect(new Options({ every }).duration('every')).toBe(ms);
});

test.each(['0s', '5', '1M', '10ms', '1,5h', '1h30', '-1h', '1.h', '99999999999w'])(
  'refuses the duration %s',
  (every) => {
    expect(() => new Options({ every }).duration('every')).toThrow('--every');
  },
);

test.each([
  ['30', 30 * DAY_MS],
  ['30d', 30 * DAY_MS],
  ['12h', DAY_MS / 2],
  ['0', 0],
])('reads %s for a flag that counts days', (olderThan, ms) => {
  expect(new Options({ olderThan }).duration('olderThan', { bare: DAY_MS, least: 0 })).toBe(ms);
});

test.each([
  ['50', 50 * MIB],
  ['50MB', 50_000_000],
  ['50 MiB', 50 * MIB],
  ['1.5G', 1_536 * MIB],
  ['0', 0],
  ['0.1B', 1],
  ['1GB/h', 1e9],
  ['1kB/s', 3_600_000],
  ['24 MB per day', 1e6],
])('reads %s for a flag that counts MiB per hour', (verifyBudget, bytes) => {
  expect(new Options({ verifyBudget }).rate('verifyBudget', { bare: MIB, perMs: HOUR_MS })).toBe(bytes);
});

const readBandwidth = (bandwidth: string) =>
  new Options({ bandwidth }).rate('bandwidth', { bare: MIB, least: MIB, perMs: SECOND_MS });

test.each(['50MB', '50MB/s', '50 mb/sec', '50MBps', '3GB/min'])('reads the bandwidth %s', (bandwidth) => {
  expect(readBandwidth(bandwidth)).toBe(50_000_000);
});

test.each(['500kB', '50Mbit', '50Mb/s', '50Mbps', '50MB/h', '50MB/', '50MB/0s', '5h', 'MB', '1e3'])(
  'refuses the bandwidth %s',
  (bandwidth) => {
    expect(() => readBandwidth(bandwidth)).toThrow('--bandwidth');
  },
);

test.each([[['s1, s2']], [[' s1 ,s2,']], [['s1,', 's2']]])('reads the list %j', (servers) => {
  expect(new Options({ servers }).list('servers')).toEqual(['s1', 's2']);
});

test('refuses a list without items, instead of ignoring its flag', () => {
  expect(() => new Options({ exclude: [' , '] }).servers('exclude')).toThrow('--exclude needs a value');
});

test.each([
  ['etcd+http://127.0.0.1:1, 127.0.0.1:2', { endpoints: ['http://127.0.0.1:1', 'http://127.0.0.1:2'] }],
  ['zk://127.0.0.1:1, 127.0.0.1:2/logs', { kind: 'zookeeper' }],
])('accepts spaces between the members of %s', async (metastore, metaStore) => {
  await load({});
  expect(await loadConfig({ metastore }, {}, dir)).toMatchObject({ metaStore });
});

test.each([
  ['2500', 2_500],
  ['2.5s', 2_500],
])('reads the request timeout %s', async (timeout, ms) => {
  expect((await load({}, { [ENVIRONMENT.requestTimeout[0]]: timeout })).timeouts.requestMs).toBe(ms);
});

test('accepts a token file that starts with Bearer', async () => {
  await writeFile(join(dir, 'token'), 'Bearer abc\n');
  expect(credentialsIn({ tokenFile: join(dir, 'token') })).toEqual({ token: 'abc' });
});

test.each([
  ['a token', (tokenFile: string) => credentialsIn({ tokenFile })],
  ['a certificate', (caFile: string) => credentialsIn({ caFile })],
  ['a ZooKeeper login', (file: string) => readDigestAuth({ VLOG_DR_ZOOKEEPER_AUTH_FILE: file })],
])('refuses a huge or endless file as %s, in a short message', async (_, read) => {
  const huge = join(dir, 'huge');
  await writeFile(huge, '');
  await truncate(huge, 400_000_000);
  for (const file of [huge, '/dev/zero'])
    expect(() => read(file)).toThrow(/^.{1,150} larger than 4 MiB.{1,50}$/);
});

test('serve refuses a huge token file', async () => {
  const tokens = join(dir, 'tokens');
  await writeFile(tokens, '');
  await truncate(tokens, 400_000_000);
  const flags = ['--dir', join(dir, 'm'), '--tokens', tokens];
  const { code, stderr } = await runMain(['serve', 'metastore', ...flags]);
  expect([code, stderr]).toEqual([2, expect.stringContaining('larger than 4 MiB')]);
});

test.each(['operate secret\nread secret\n', 'secret'.repeat(5_000)])(
  'refuses a token file that does not hold one token, and does not quote it (%#)',
  async (text) => {
    const tokenFile = join(dir, 'token');
    await writeFile(tokenFile, text);
    expect(() => credentialsIn({ tokenFile })).toThrow(/^(?!.*secret).*must contain one token/s);
  },
);

test('reads every acknowledged entry despite blank lines or a missing final newline', () => {
  const line = JSON.stringify({ position: '0', sha256: 'a'.repeat(64) });
  const count = (text: string) => parseAcked(text, 'f').get('1')?.length;
  expect([line, `\n${line}\r\n\n${line}`, `${line}\n${line.slice(0, 20)}`].map(count)).toEqual([1, 2, 1]);
  expect(() => count(`${line}\n{}`)).toThrow();
});

test('refuses an endless line as soon as it passes the limit', async () => {
  let chunks = 0;
  async function* zeros() {
    for (; ; chunks += 1) yield new Uint8Array(100);
  }
  await expect(collect(splitLines(zeros(), 1_000))).rejects.toMatchObject({ code: 'E_USAGE' });
  expect(chunks).toBe(10);
});

test.each([
  ['--location', 'eu/zone a/r1'],
  ['--server-id', 's 1'],
  ['--cluster-id', 'orders'],
])('serve logserver refuses %s %s before it writes anything', async (...wrong) => {
  const flags = ['--data-dir', join(dir, 's1'), '--server-id', 's1', '--cluster-id', ID, '--format'];
  expect((await runMain(['serve', 'logserver', ...flags, ...wrong])).code).toBe(2);
  expect(await readdir(dir)).toEqual([]);
});

test('refuses to name a restore point latest', async () => {
  const { code, stderr } = await runMain(['restore-point', 'create', '--name', 'latest']);
  expect([code, stderr]).toEqual([2, expect.stringContaining('--name cannot be `latest`')]);
});

test('--help lists every command under its task, and starts with guide', async () => {
  const { stdout } = await runMain(['--help']);
  expect(stdout.match(/^\w.*:$/gm)).toEqual(['Options:', ...COMMAND_TABLE.tasks.map(([task]) => `${task}:`)]);
  expect(stdout.match(/(?<=^ {2})[a-z][a-z-]+/gm)).toEqual([
    ...COMMAND_TABLE.tasks.flatMap(([, commands]) => commands),
    'help',
  ]);
  expect(stdout).toContain('Diagnose:\n  guide ');
});

test.each([
  ['status', 'assess'],
  ['--cluster prod status --watch', 'assess'],
  ['backup list', 'backups list'],
  ['backup prune --keep 3', 'backups prune'],
  ['backups create', 'backup'],
])('answers `%s` by suggesting `%s`', async (typed, suggested) => {
  const { code, stdout } = await runMain([...typed.split(' '), '--json']);
  expect([code, JSON.parse(stdout).error.hint]).toEqual([2, `Did you mean \`vlog-dr ${suggested}\`?`]);
});

test('converts the scheme of a server address to lower case, and keeps the case of the cluster id', async () => {
  const logServers = [{ id: 's1', url: 'HTTP://127.0.0.1:1/', location: 'eu' }];
  const metaStore = { kind: 'file', endpoints: ['Https://127.0.0.1:2'] };
  expect(await load({ logServers, metaStore })).toMatchObject({
    cluster: { id: ID },
    logServers: [{ url: 'http://127.0.0.1:1' }],
    metaStore: { url: 'https://127.0.0.1:2' },
  });
});

test('points out that two cluster ids differ only in case', () => {
  const hint = (found: string) =>
    withCaseHint(new DrError('E_WRONG_CLUSTER', { message: '', context: { found, configured: ID } })).hint;
  expect(hint(ID.toLowerCase())).toContain(`lower case. Set \`cluster.id\` to ${ID.toLowerCase()}.`);
  expect(hint(ID.replace('6', '7'))).not.toContain('lower case');
});

const UNUSABLE = [
  ['circular', 'a: &a {not: *a}', 'It is circular'],
  ['nested', `a: ${'['.repeat(101)}${']'.repeat(101)}`, 'more than 100 levels'],
  ['nested beyond the stack', `a: ${'['.repeat(20_000)}${']'.repeat(20_000)}`, 'more than 100 levels'],
  ['oversized', '#'.repeat(1_000_000), 'longer than 256 KB'],
];

test.each(UNUSABLE)('names a configuration that is %s, and the limit', async (_, text, limit) => {
  const file = join(dir, 'vlog-dr.yaml');
  await writeFile(file, text);
  const { code, message } = await loadConfig({}, {}, dir).catch((error) => error);
  expect([code, message]).toEqual(['E_CONFIG', expect.stringContaining(limit)]);
  expect(message).toContain(file);
  expect(message.length).toBeLessThan(file.length + 150);
});

test('stops reading an endless configuration', async () => {
  await expect(loadConfig({ config: '/dev/zero' }, {}, dir)).rejects.toThrow('longer than 256 KB');
});

test('skips playbooks that are circular or too large to read, and lists the others', async () => {
  const shipped = await readFile('playbooks/test-restore.yaml', 'utf8');
  await writeFile(
    join(dir, 'a.yaml'),
    shipped.replace(/^appliesWhen:.*\n( .*\n)*/m, '').concat('appliesWhen: &a {not: *a}\n'),
  );
  await writeFile(join(dir, 'b.yaml'), '');
  await truncate(join(dir, 'b.yaml'), 2 ** 30);
  const { code, stdout, stderr } = await runMain(['playbook', 'list', '--playbooks', dir]);
  expect([code, stdout]).toEqual([0, expect.stringContaining('metastore-lost')]);
  expect(stderr.match(/was skipped/g)).toHaveLength(2);
  expect((await runMain(['playbook', 'lint', join(dir, 'b.yaml')])).stderr).toMatch(
    /larger\s+than\s+1\s+MiB/,
  );
});
