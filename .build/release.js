import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { writeBundles } from './bundle.js';
import { collectLicenses } from './licenses.js';
import { standalonePackages } from './standalone.js';

/**
 * `npm run release` builds self-contained archives, Debian packages of the same files, bills of materials and
 * checksums. All native binaries come prebuilt from the npm registry, so one machine can build for every
 * architecture.
 *
 * Usage: `node .build/release.js [--out DIR] [--this-node]`
 *
 * `--this-node` packages the running Node binary, builds only for the current architecture, and does not use
 * the registry.
 */
const NODE = {
  version: '24.24.0',
  integrity: {
    x64: 'sha512-xYN4A7XAcYxmqIBttSk7fqc+bJzsZoID7vOkRt0Q15P21Sjc9NdoOQWk94YYs8LQNaCUhN7P0Kz0quC7Q6+/TA==',
    arm64: 'sha512-pxQg6NSyNSbDkc/kp1M+AiVWL5piml+GwA7qVlho/cwdJ/7EHbxWGlyM4rnaDtsSN6opRIRQb3mt0tzoslDotQ==',
  },
};
const DEBIAN_NAMES = { x64: 'amd64', arm64: 'arm64' };
/** Maps each systemd unit to its source file in deploy/. */
const UNITS = {
  'vlog-dr-backup.service': 'backup-follow.service',
  'vlog-dr-format.service': 'vlog-dr-format.service',
  'vlog-dr-logserver.service': 'vlog-dr-logserver.service',
  'vlog-dr-metastore.service': 'vlog-dr-metastore.service',
  'vlog-dr-standby.service': 'vlog-dr-standby.service',
};

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const WORK = join(ROOT, '.cache', 'release');
const { values: options } = parseArgs({
  options: { out: { type: 'string' }, 'this-node': { type: 'boolean' } },
});
const OUT = options.out ?? join(ROOT, 'dist');
/** The gzip level. A `--this-node` build is only a quick check, so speed matters more than size. */
const LEVEL = options['this-node'] ? 1 : 9;
const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')).packages;
const { version, description } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));

rmSync(WORK, { recursive: true, force: true });
for (const directory of [WORK, OUT]) mkdirSync(directory, { recursive: true });
const program = npmPack('.').file;
const BUNDLE = join(WORK, 'bundle');
const bundled = await writeBundles(BUNDLE, standalonePackages);
const made = (options['this-node'] ? [process.arch] : Object.keys(DEBIAN_NAMES)).flatMap(release);
writeFileSync(join(OUT, 'SHA256SUMS'), made.map((file) => `${digestOf(file)}  ${basename(file)}\n`).join(''));
console.log(made.join('\n'));

function release(arch) {
  const name = `vlog-dr-${version}-linux-${arch}`;
  const tree = join(WORK, name);
  const addons = [`@lmdb/lmdb-linux-${arch}`, '@node-rs/crc32', `@node-rs/crc32-linux-${arch}-gnu`];
  const installed = join(tree, 'lib', 'vlog-dr');
  unpack(program, installed);
  const bundle = join(installed, 'dist', 'bundle');
  rmSync(bundle, { recursive: true });
  cpSync(BUNDLE, bundle, { recursive: true });
  for (const addon of addons) putPackage(addon, join(installed, 'node_modules', addon));
  const licensed = [
    ...bundled.map((directory) => join(ROOT, directory)),
    ...addons.map((addon) => join(installed, 'node_modules', addon)),
  ];
  writeFileSync(join(bundle, 'LICENSES.txt'), collectLicenses(licensed));
  // Remove the lmdb builds for other Node versions and other C libraries.
  const lmdb = join(installed, 'node_modules', addons[0]);
  for (const file of readdirSync(lmdb)) if (/musl|abi/.test(file)) rmSync(join(lmdb, file));
  putNode(arch, join(tree, 'lib'));
  cpSync(join(ROOT, '.build', 'launcher.sh'), join(tree, 'bin', 'vlog-dr'));
  putShared(join(tree, 'share'), join(installed, 'bin', 'vlog-dr.js'));

  const archive = join(OUT, `${name}.tar.gz`);
  // These flags make the archive reproducible: it does not depend on the user or the time of the build.
  const same = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner'];
  run('tar', [...same, `--use-compress-program=gzip -${LEVEL}`, '-cf', archive, '-C', WORK, name]);
  const bill = join(OUT, `${name}.cdx.json`);
  writeFileSync(bill, `${JSON.stringify(billOfMaterials(addons), undefined, 1)}\n`);
  return [archive, debianPackage(tree, DEBIAN_NAMES[arch]), bill];
}

function putNode(arch, directory) {
  if (options['this-node']) return cpSync(process.execPath, join(directory, 'node'));
  const { file, integrity } = npmPack(`node-linux-${arch}@${NODE.version}`);
  if (integrity !== NODE.integrity[arch])
    throw new Error(`Node for ${arch} is not the one that was chosen: ${integrity}`);
  const unpacked = join(WORK, `node-${arch}`);
  unpack(file, unpacked);
  cpSync(join(unpacked, 'bin', 'node'), join(directory, 'node'));
  cpSync(join(unpacked, 'LICENSE'), join(directory, 'node.LICENSE'));
}

/**
 * Copies a package from the local `node_modules`, which `npm ci` has verified. If the package is not
 * installed, downloads it and checks it against the lock file.
 */
function putPackage(name, directory) {
  const local = join(ROOT, 'node_modules', name);
  if (existsSync(local)) return cpSync(local, directory, { recursive: true });
  const locked = lock[`node_modules/${name}`];
  const { file, integrity } = npmPack(`${name}@${locked.version}`);
  if (integrity !== locked.integrity)
    throw new Error(`${name} is not what the lock file holds: ${integrity}`);
  unpack(file, directory);
}

/** Writes the man page and the shell completions to their standard locations. */
function putShared(directory, entry) {
  const put = (path, content) => {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), content);
  };
  const completion = (shell) => run(process.execPath, [entry, 'completion', shell]);
  put('man/man1/vlog-dr.1', readFileSync(join(ROOT, 'dist', 'vlog-dr.1')));
  put('bash-completion/completions/vlog-dr', completion('bash'));
  put('zsh/vendor-completions/_vlog-dr', completion('zsh'));
  put('fish/vendor_completions.d/vlog-dr.fish', completion('fish'));
}

function debianPackage(tree, architecture) {
  const root = join(WORK, `debian-${architecture}`);
  const put = (path, content) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  };
  for (const part of ['bin', 'lib'])
    cpSync(join(tree, part), join(root, 'usr/lib/vlog-dr', part), { recursive: true });
  cpSync(join(tree, 'share'), join(root, 'usr/share'), { recursive: true });
  put('usr/bin/vlog-dr', '#!/bin/sh\nexec /usr/lib/vlog-dr/bin/vlog-dr "$@"\n');
  chmodSync(join(root, 'usr/bin/vlog-dr'), 0o755);
  for (const [unit, source] of Object.entries(UNITS))
    put(`usr/lib/systemd/system/${unit}`, readFileSync(join(ROOT, 'deploy', source)));
  put('usr/share/doc/vlog-dr/copyright', readFileSync(join(ROOT, 'LICENSE')));
  put(
    'DEBIAN/control',
    `${[
      'Package: vlog-dr',
      `Version: ${version}`,
      `Architecture: ${architecture}`,
      'Maintainer: The vlog-dr authors',
      'Section: admin',
      'Priority: optional',
      'Depends: libc6 (>= 2.28), libgcc-s1, libstdc++6, passwd',
      'Suggests: etcd-server, etcd-client',
      'Description: disaster recovery for logs built on Virtual Consensus',
      ` ${description}`,
    ].join('\n')}\n`,
  );
  for (const script of ['postinst', 'postrm']) {
    put(`DEBIAN/${script}`, readFileSync(join(ROOT, '.build/debian', script)));
    chmodSync(join(root, 'DEBIAN', script), 0o755);
  }
  const file = join(OUT, `vlog-dr_${version}_${architecture}.deb`);
  run('dpkg-deb', ['--root-owner-group', '-Zgzip', `-z${LEVEL}`, '--build', root, file]);
  return file;
}

/**
 * Lists the bundled packages, the native addons and Node. Packages that are used only for the build are
 * omitted.
 */
function billOfMaterials(addons) {
  const bill = JSON.parse(run('npm', ['sbom', '--sbom-format=cyclonedx', '--sbom-type=application']));
  const isIn = new Set(
    [...bundled, ...addons.map((name) => `node_modules/${name}`)].map((path) => {
      const name = path.split('node_modules/').at(-1);
      return `${name}@${lock[path].version}`;
    }),
  );
  const node = options['this-node'] ? process.versions.node : NODE.version;
  const components = bill.components
    .filter((one) => isIn.has(one['bom-ref']))
    .map(({ properties, ...one }) => one);
  components.push({
    'bom-ref': `node@${node}`,
    type: 'platform',
    name: 'node',
    version: node,
    purl: `pkg:generic/node@${node}`,
  });
  const dependencies = bill.dependencies
    .filter(({ ref }) => isIn.has(ref))
    .map(({ ref, dependsOn }) => ({ ref, dependsOn: dependsOn.filter((one) => isIn.has(one)) }));
  return { ...bill, components, dependencies };
}

function npmPack(what) {
  const [{ filename, integrity }] = JSON.parse(
    run('npm', ['pack', what, '--json', '--silent', '--ignore-scripts', '--pack-destination', WORK]),
  );
  return { file: join(WORK, filename), integrity };
}

function unpack(file, directory) {
  mkdirSync(directory, { recursive: true });
  run('tar', ['-xzf', file, '-C', directory, '--strip-components=1', '--no-same-owner']);
}

function digestOf(file) {
  return createHash('sha256').update(readFileSync(file)).digest('hex');
}

function run(command, args) {
  return execFileSync(command, args, {
    cwd: ROOT,
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}
