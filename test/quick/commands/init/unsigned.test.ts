import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { saveConfig } from '../../../../src/repository/identity.ts';
import { type InProcessOptions, runMain } from '../../../support/inProcess.ts';
import { fixedParts } from '../../../support/snapshots.ts';

const HOOKS = { kind: 'hooks', status: ['./status'], stop: ['./stop', 'now'], start: ['a'], shell: ['b'] };
const ETCD = { kind: 'etcd', endpoints: ['https://127.0.0.1:1'] };
const WITH_HOOKS = { metaStore: { ...ETCD, processControl: HOOKS } };

let root = '';
let cwd = '';
let url = '';
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'vlog-dr-unsigned-'));
  cwd = join(root, 'new machine');
  url = `file://${root}/backups`;
  await mkdir(cwd);
});
afterEach(() => rm(root, { recursive: true, force: true }));

async function save(settings: object): Promise<string> {
  const text = stringify({
    cluster: { name: 'lab', id: fixedParts.clusterId },
    metaStore: ETCD,
    logServers: [{ id: 's1', url: 'https://127.0.0.1:2', location: 'a/b/c' }],
    repository: { url },
    ...settings,
  });
  const clock = { now: () => 1_000, sleep: async () => {} };
  await saveConfig({ ...fixedParts, repository: await openFileRepository(url), clock }, text);
  return text;
}

const recover = (flags: readonly string[], options: InProcessOptions = {}) =>
  runMain(['init', '--from-repository', url, ...flags], { cwd, ...options });
const readConfig = () => readFile(join(cwd, 'vlog-dr.yaml'), 'utf8');

describe('without a terminal', () => {
  test('--yes recovers a configuration that has only addresses', async () => {
    const saved = await save({ stateDir: 'state' });
    expect(await recover(['--yes'])).toMatchObject({ code: 0 });
    expect(await readConfig()).toBe(saved);
  });

  test('--yes refuses hooks, and the printed command installs the file after a review', async () => {
    const saved = await save(WITH_HOOKS);
    const { code, stderr } = await recover(['--yes']);
    expect(code).toBe(4);
    expect(stderr).toContain('metaStore.processControl.stop: ["./stop","now"]');
    expect(await runMain(['doctor'], { cwd, env: { HOME: root } })).toMatchObject({
      stderr: expect.stringContaining('No configuration was found'),
    });
    execFileSync('sh', ['-c', /^\s*\$ (mv .*)$/m.exec(stderr)?.[1] ?? 'false']);
    expect([await readdir(cwd), await readConfig()]).toEqual([['vlog-dr.yaml'], saved]);
  });

  test('the refusal does not advise --yes, can be repeated, and names the files in JSON', async () => {
    await save(WITH_HOOKS);
    expect((await recover([])).stderr).not.toContain('Pass --yes');
    const { error } = JSON.parse((await recover(['--json'])).stdout);
    expect(error).toMatchObject({
      code: 'E_CONSENT_MISSING',
      context: { file: join(cwd, 'vlog-dr.yaml'), unconfirmed: join(cwd, 'vlog-dr.yaml.unconfirmed') },
    });
  });

  test.each(['vlog-dr.yaml', 'vlog-dr.yaml.unconfirmed'])('an existing %s is not replaced', async (name) => {
    await save(WITH_HOOKS);
    await writeFile(join(cwd, name), 'edited');
    expect((await recover(['--yes'])).stderr).toContain('E_EXISTS');
    expect([await readdir(cwd), await readFile(join(cwd, name), 'utf8')]).toEqual([[name], 'edited']);
  });

  test('a key that only the saved file names does not make it signed', async () => {
    await save({ ...WITH_HOOKS, repository: { url, keys: { trusted: [`ed25519:${'A'.repeat(43)}`] } } });
    expect(await recover(['--yes'])).toMatchObject({ code: 4 });
  });

  test('a key from the operator does not make an unsigned file signed', async () => {
    await save(WITH_HOOKS);
    expect(await recover(['--yes', '--repo-key', `ed25519:${'A'.repeat(43)}`])).toMatchObject({ code: 2 });
    expect(await readdir(cwd)).toEqual([]);
  });

  test.each([
    ['the saved file', { tokenFile: 'token' }, [], {}],
    ['a flag', {}, ['--token-file', 'token'], {}],
    ['the environment', {}, [], { VLOG_DR_TOKEN_FILE: 'token' }],
  ])('a token from %s is shown with the addresses that would receive it', async (_, settings, flags, env) => {
    await save(settings);
    expect(await recover(['--yes', ...flags], { env })).toMatchObject({
      code: 4,
      stderr: expect.stringMatching(/s1 https:\/\/127.0.0.1:2.*tokenFile: "token"/s),
    });
  });

  test('a state directory elsewhere is accepted only from the operator', async () => {
    await save({ stateDir: join(root, 'state') });
    expect(await recover(['--yes'])).toMatchObject({ code: 4 });
    expect(await recover(['--yes', '--state-dir', join(root, 'state')])).toMatchObject({ code: 0 });
  });

  test('control characters in the saved file cannot hide a setting on the screen', async () => {
    await save({ metaStore: { kind: 'file', dir: 'a\u001b[8m' }, playbooks: 'b\u009b8m' });
    const { stderr } = await recover(['--yes']);
    expect(stderr).toMatch(/a\\u001b\[8m.*b\\u009b8m/s);
  });
});

describe('on a terminal', () => {
  test('--yes does not answer the question about hooks', async () => {
    await save(WITH_HOOKS);
    expect(await recover(['--yes'], { isAttended: true, stdin: 'n\n' })).toMatchObject({
      code: 4,
      stderr: expect.stringMatching(/status: \["\.\/status"\].*\(y\/N\)/s),
    });
    expect(await readdir(cwd)).toEqual([]);
  });

  test('the operator can accept hooks', async () => {
    const saved = await save(WITH_HOOKS);
    expect(await recover([], { isAttended: true, stdin: 'y\n' })).toMatchObject({ code: 0 });
    expect(await readConfig()).toBe(saved);
  });
});
