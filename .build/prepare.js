import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * The `prepare` script: builds `dist/` after `npm ci`, before `npm pack`, and during an installation from
 * git.
 *
 * The build needs the development dependencies. `npm ci --omit=dev` and a global installation from git do not
 * install them, so in those cases the build runs in a temporary copy, and the user's `node_modules` stays as
 * small as they asked for.
 *
 * For a global installation from git, npm runs a second `npm install` in the clone. That process inherits
 * `--global`, and so replaces the directory into which the first one is still unpacking the dependencies
 * (`ENOTEMPTY`). If a package has `bundleDependencies`, npm unpacks nothing else until the package is ready.
 * That is the only reason why package.json bundles one small library.
 */
const ROOT = fileURLToPath(new URL('..', import.meta.url));
const IS_TEMPORARY_CLONE = /[\\/]tmp[\\/]git-clone\w+[\\/]$/.test(ROOT);
const SOURCES = ['package.json', 'package-lock.json', 'tsconfig.json', '.build', 'bin', 'src'];

/**
 * The outer npm passes its options on through the environment. These flags keep them from affecting the inner
 * npm commands.
 */
const LOCAL = ['--global=false', '--location=project', '--dry-run=false'];

if (isLinkedToTemporaryClone()) {
  process.stderr.write(
    'npm has linked vlog-dr to a temporary clone that it is about to delete.\n' +
      'To install globally from git, run: npm install --global --install-links git+URL\n',
  );
  process.exit(1);
}
if (isBuiltClone()) process.exit(0);
if (['typescript', 'esbuild'].every((name) => existsSync(join(ROOT, 'node_modules', name)))) build(ROOT);
else buildInCopy();

/**
 * npm runs this script twice in its temporary clone: after installing the dependencies, and before packing.
 * The manual page is the last file that the build writes.
 */
function isBuiltClone() {
  return IS_TEMPORARY_CLONE && existsSync(join(ROOT, 'dist/vlog-dr.1'));
}

/** Without `--install-links`, a global installation from git reports success and leaves a dangling link. */
function isLinkedToTemporaryClone() {
  const installed = join(process.env.npm_config_global_prefix ?? '', 'lib/node_modules/vlog-dr');
  return IS_TEMPORARY_CLONE && existsSync(installed) && realpathSync(installed) === realpathSync(ROOT);
}

function buildInCopy() {
  process.stderr.write(
    'The build tools are not installed here, so vlog-dr is built in a temporary directory.\n',
  );
  const copy = mkdtempSync(join(tmpdir(), 'vlog-dr-build-'));
  try {
    for (const name of SOURCES) cpSync(join(ROOT, name), join(copy, name), { recursive: true });
    npm(copy, ['ci', '--include=dev', '--include=optional', '--ignore-scripts', '--no-audit', '--no-fund']);
    build(copy);
    rmSync(join(ROOT, 'dist'), { recursive: true, force: true });
    for (const path of ['dist', ...listMissingBundles()])
      cpSync(join(copy, path), join(ROOT, path), { recursive: true });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/** npm packs the bundled libraries from `node_modules`, and never downloads them for an installation. */
function listMissingBundles() {
  const { bundleDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  return bundleDependencies
    .map((name) => join('node_modules', name))
    .filter((path) => !existsSync(join(ROOT, path)));
}

function build(directory) {
  npm(directory, ['run', 'build']);
}

/** Output goes to stderr, because `npm pack` prints the name of the tarball on stdout. */
function npm(directory, args) {
  execFileSync('npm', [...args, ...LOCAL, '--prefix', directory], {
    cwd: directory,
    stdio: ['ignore', 2, 2],
  });
}
