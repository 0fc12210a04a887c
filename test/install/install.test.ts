import { execFile } from 'node:child_process';
import { existsSync, lstatSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { CHECKOUT } from '../support/compat/build.ts';
import { argsToRequireLibraries } from '../support/requiredLibraries.ts';

/**
 * Installs the last commit in every documented way, outside the checkout, and runs the drill from each
 * installation.
 */

const env = {
  ...process.env,
  // `npm run` puts the checkout's tools on the PATH, where they would hide a missing dependency.
  PATH: process.env.PATH?.split(':')
    .filter((dir) => !dir.includes('node_modules/.bin'))
    .join(':'),
  npm_config_local_prefix: undefined,
  npm_config_loglevel: undefined,
  // `npm run` also passes on the checkout's .npmrc, which does not apply to a user's project.
  npm_config_engine_strict: undefined,
};
const run = async (cwd: string, program: string, ...args: string[]) =>
  (await promisify(execFile)(program, args, { cwd, env })).stdout;

async function install(cwd: string, ...args: string[]): Promise<void> {
  const { stderr } = await promisify(execFile)('npm', ['install', ...args], { cwd, env });
  expect(stderr).not.toContain('EBADENGINE');
}

let root = '';
let clone = '';
const sources = { tarball: '', git: '' };

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'vlog-dr-install-'));
  clone = join(root, 'clone');
  await mkdir(clone);
  await run(CHECKOUT, 'git', 'archive', '--output', join(root, 'source.tar'), 'HEAD');
  await run(clone, 'tar', '-xf', join(root, 'source.tar'));
  await run(clone, 'git', 'init');
  await run(clone, 'git', 'add', '.');
  await run(
    clone,
    'git',
    '-c',
    'user.name=test',
    '-c',
    'user.email=test@example.com',
    'commit',
    '-qm',
    'test',
  );
  sources.git = `git+file://${clone}`;
  sources.tarball = join(
    root,
    (await run(clone, 'npm', 'pack', '--silent', '--pack-destination', root)).trim(),
  );
});
afterAll(() => rm(root, { recursive: true, force: true }));

async function expectDrillToHold(command: string) {
  const result = JSON.parse(await run(root, command, 'drill', 'run', 'lost-metastore', '--json'));
  expect(result).toMatchObject({ ok: true, verdict: 'proven', lostEntries: 0 });
}

test.each(['tarball', 'git'] as const)(
  'installs from %s into a project, passes the drill and loads as a library',
  async (source) => {
    const project = join(root, `project-${source}`);
    await mkdir(project);
    await writeFile(join(project, 'package.json'), '{ "private": true }');
    await install(project, sources[source]);
    await expectDrillToHold(join(project, 'node_modules/.bin/vlog-dr'));
    const script =
      "import('vlog-dr').then(({ connect }) => console.log(typeof connect, " +
      "typeof require('vlog-dr').connect))";
    expect(await run(project, process.execPath, '-e', script)).toBe('function function\n');
    // The project resolves the dependencies without our lock file, so it may get newer versions of them.
    const loadAll = `(async () => {
      for (const name of Object.keys(require('vlog-dr/package.json').dependencies))
        await import(name);
    })()`;
    // npm keeps a bundled library inside the package, where the project cannot resolve it.
    const installed = join(project, 'node_modules/vlog-dr');
    await run(installed, process.execPath, '--no-experimental-require-module', '-e', loadAll);
    await run(installed, process.execPath, ...argsToRequireLibraries(installed));
  },
);

test.each([
  ['tarball', []],
  ['git', ['--install-links']],
] as const)('installs from %s globally and passes the drill', async (source, flags) => {
  const prefix = join(root, `global-${source}`);
  await install(root, '--global', '--prefix', prefix, ...flags, sources[source]);
  // Without a bundled library, two npm processes would write to the prefix at once; see .build/prepare.js.
  for (const name of manifest.bundleDependencies)
    expect(existsSync(join(prefix, 'lib/node_modules/vlog-dr/node_modules', name))).toBe(true);
  await expectDrillToHold(join(prefix, 'bin/vlog-dr'));
});

test('a global install from git fails without --install-links, and prints the correct command', async () => {
  const prefix = join(root, 'global-linked');
  const attempt = run(root, 'npm', 'install', '--global', '--prefix', prefix, sources.git);
  await expect(attempt).rejects.toThrow('npm install --global --install-links');
  expect(() => lstatSync(join(prefix, 'bin/vlog-dr'))).toThrow('ENOENT');
});

test('installs in a checkout with npm ci --omit=dev and passes the drill', async () => {
  await rm(join(clone, 'dist'), { recursive: true, force: true });
  await run(clone, 'npm', 'ci', '--omit=dev');
  expect(existsSync(join(clone, 'node_modules/typescript'))).toBe(false);
  await expectDrillToHold(join(clone, 'bin/vlog-dr.js'));
});
