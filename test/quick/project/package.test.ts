import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { ALWAYS_BUNDLED } from '../../../.build/sdks.js';
import { argsToRequireLibraries } from '../../support/requiredLibraries.ts';

const ROOT = join(import.meta.dirname, '../../..');
const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');
const manifest = JSON.parse(read('package.json'));
const lock = JSON.parse(read('package-lock.json'));

/** Fastify loads this package. Its versions after 6.6 depend on a `cookie` that needs Node 22. */
const HELD_BACK = ['light-my-request'];

test('the dependencies are the packages that the source imports unless they are bundled, and those that are held back', () => {
  const imported = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [
      ...read(`src/${file}`).matchAll(/(?:^(?:import .*|\}) from |import\()'((?:@[\w-]+\/)?[\w-]+)['/]/gm),
    ])
    .map(([, name]) => name);
  const installed = imported.filter((name) => !(name in ALWAYS_BUNDLED));
  expect([...new Set([...installed, ...HELD_BACK])].sort()).toEqual(
    Object.keys(manifest.dependencies).sort(),
  );
});

test('each bundled SDK loads without node_modules, and has its licence in the package', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'vlog-dr-sdks-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const [name, file] of Object.entries(ALWAYS_BUNDLED)) {
    copyFileSync(join(ROOT, 'dist/bundle', file), join(dir, file));
    await promisify(execFile)(process.execPath, [join(dir, file)]);
    expect(read('dist/bundle/LICENSES.txt')).toContain(
      `${name} ${lock.packages[`node_modules/${name}`].version}`,
    );
  }
  expect(manifest.files).toContain('dist/bundle/LICENSES.txt');
});

test('the bundles of our own code contain no code of a dependency', () => {
  const maps = readdirSync(join(ROOT, 'dist/bundle')).filter((file) => file.endsWith('.map'));
  expect(maps).toContain('main.cjs.map');
  const sources: string[] = maps.flatMap((file) => JSON.parse(read(`dist/bundle/${file}`)).sources);
  expect(sources.filter((path) => path.includes('node_modules'))).toEqual([]);
});

test('the lock file has the version of package.json, and names no registry', () => {
  expect(lock.version).toBe(manifest.version);
  expect(read('package-lock.json')).not.toContain('"resolved"');
});

test('the Helm chart has the version of package.json', () => {
  const { version } = manifest;
  expect(parse(read('deploy/chart/Chart.yaml'))).toMatchObject({ version, appVersion: version });
});

// An installation from a tarball or from git ignores both the lock file and `overrides`.
test('package.json itself fixes the versions that must not change, without overrides', () => {
  expect(manifest.overrides).toBeUndefined();
  for (const name of ['@aws-sdk/client-s3', 'node-zookeeper-client', ...HELD_BACK])
    expect(manifest.dependencies[name], name).toMatch(/^\d+\.\d+\.\d+$/);
});

test('the CommonJS entry point connects without require() of ES modules, as on Node 20.18', async () => {
  const script =
    "require('vlog-dr').connect({ config: 'absent.yaml' }).catch(({ code }) => console.log(code))";
  const args = ['--no-experimental-require-module', '-e', script];
  expect((await promisify(execFile)(process.execPath, args, { cwd: ROOT })).stdout).toBe('E_CONFIG\n');
});

test('the CLI loads a library that exists only as an ES module with import(), for Node 20.18', async () => {
  const loading = promisify(execFile)(process.execPath, argsToRequireLibraries(ROOT), { cwd: ROOT });
  await expect(loading).resolves.toMatchObject({ stdout: '' });
});
