import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { shellWords } from '../../../../src/core/commandLine.ts';
import { type InProcessOptions, runMain, validated } from '../../../support/inProcess.ts';

const NEW = 'init --new --name orders --metastore registers --server s1=http://127.0.0.1:1'.split(' ');

let root = '';
let site = '';
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'vlog-dr-encrypt-'));
  site = join(root, 'site');
  await mkdir(site);
});
afterEach(() => rm(root, { recursive: true, force: true }));

const run = (args: readonly string[], options: InProcessOptions = {}) =>
  runMain(args, { cwd: site, env: { HOME: root }, ...options });
const init = (flags: readonly string[], options?: InProcessOptions) =>
  run([...NEW, '--repository', `file://${root}/backups`, ...flags], options);

test('the printed command recovers a signed configuration with the copied keys alone', async () => {
  const { stdout, stderr } = await init(['--encrypt', '--json']);
  const { file, keyFiles } = validated<{ file: string; keyFiles: string[] }>('init', stdout);
  const safe = join(root, 'safe');
  await mkdir(safe);
  expect(keyFiles).toHaveLength(2);
  for (const key of keyFiles) {
    expect([stderr.includes(key), (await stat(key)).mode & 0o777]).toEqual([true, 0o600]);
    await copyFile(key, join(safe, basename(key)));
  }
  // --yes accepts this setting only because the repository is signed.
  const text = `playbooks: own\n${await readFile(file, 'utf8')}`;
  await writeFile(file, text);
  expect(await run(['backup'])).toMatchObject({ code: 0 });
  await rm(site, { recursive: true });

  const printed = shellWords(/^\s*\$ vlog-dr (.*)$/m.exec(stderr)?.[1] ?? '');
  const withoutIdentity = await run([...printed.slice(0, -2), '--yes'], { cwd: safe });
  expect(withoutIdentity.code).not.toBe(0);
  expect(await run([...printed, '--yes'], { cwd: safe })).toMatchObject({ code: 0 });
  expect(await readFile(join(safe, 'vlog-dr.yaml'), 'utf8')).toBe(text);
});

test('the printed command names the object store', async () => {
  const store = '--repo-endpoint http://127.0.0.1:1 --repo-region r1';
  const { stderr } = await run([...NEW, ...`--repository s3://backups/a ${store} --encrypt`.split(' ')]);
  expect(stderr).toContain(`--from-repository s3://backups/a ${store} --repo-key`);
});

test.each([
  ['a script', [], {}, 1],
  ['--yes on a terminal', ['--yes'], { isAttended: true, stdin: 'y\n' }, 1],
  ['an operator who presses Enter', [], { isAttended: true, stdin: '\n' }, 1],
  ['an operator who agrees', [], { isAttended: true, stdin: 'y\n' }, 3],
])('keys are created only on request: %s', async (_, flags, options, files) => {
  expect(await init(flags, options)).toMatchObject({ code: 0 });
  expect(await readdir(site)).toHaveLength(files);
});

test('a repeated command creates no further keys', async () => {
  await init(['--encrypt']);
  const before = await readdir(site);
  expect((await init(['--encrypt'])).stderr).toContain('E_EXISTS');
  expect(await readdir(site)).toEqual(before);
});

test.each([
  [NEW, 'requires --repository'],
  [[...NEW, '--repository', 'nowhere'], 'E_CONFIG'],
  [['init', '--from-repository', 'file:///nowhere'], 'cannot be combined with --from-repository'],
])('--encrypt writes nothing if the command is invalid: %j', async (args, problem) => {
  expect(await run([...args, '--encrypt'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(problem),
  });
  expect(await readdir(site)).toEqual([]);
});
