import { execFile } from 'node:child_process';
import { access, mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { needs } from '../../support/programs.ts';
import { TmuxTerminal } from '../../support/tmux.ts';

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, '../../..');
const canPackage = needs('dpkg-deb');

let dir = '';
let files: string[] = [];
beforeAll(async () => {
  if (!canPackage) return;
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-release-'));
  // Package the Node binary of this machine, so that the build makes no request to the registry.
  await run(process.execPath, ['.build/release.js', '--this-node', '--out', dir], { cwd: ROOT });
  files = await readdir(dir);
});
afterAll(async () => {
  if (dir !== '') await rm(dir, { recursive: true });
});

const named = (end: string) => join(dir, files.find((file) => file.endsWith(end)) ?? `no ${end}`);

test.runIf(canPackage && needs('tmux'))(
  'the release archive recovers a lost MetaStore with `guide` alone, without PATH or HOME',
  async () => {
    await run('tar', ['-xzf', named('.tar.gz'), '-C', dir, '--transform', 's,^[^/]*,moved,']);
    const link = join(dir, 'vlog-dr');
    await run('ln', ['-s', 'moved/bin/vlog-dr', link]);
    const env = { PATH: '', VLOG_DR_STATE_DIR: join(dir, 'state') };
    const { version } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
    expect((await run(link, ['--version'], { env })).stdout.trim()).toBe(version);
    // The sandbox servers load the compiled modules.
    const sandbox = ['--dir', join(dir, 'sandbox')];
    await run(link, ['sandbox', 'up', ...sandbox], { env });
    const config = ['--config', join(dir, 'sandbox/vlog-dr.yaml')];
    let terminal: TmuxTerminal | undefined;
    try {
      const loaded = await run(link, ['sandbox', 'load', '--log', '1', '--entries', '5', ...sandbox], {
        env,
      });
      expect(loaded.stdout).toMatch(/^5 of 5 entries/);
      await run(link, ['sandbox', 'lose-metastore', ...sandbox], { env });
      const line = [link, 'guide', ...config].join(' ');
      terminal = await TmuxTerminal.start(`PATH= HOME= ${line}`, {
        VLOG_DR_STATE_DIR: env.VLOG_DR_STATE_DIR,
      });
      await terminal.asks(/Begin\?/);
      await terminal.press('Enter');
      await terminal.asks(/to apply:/);
      await terminal.type('sandbox');
      expect(await terminal.shows(/^exit \d+$/m)).toContain('exit 0');
      const read = await run(link, ['log', 'tail', '1', ...config], { env });
      expect(read.stdout).toContain('5');
    } finally {
      await terminal?.close();
      await run(link, ['sandbox', 'down', '--delete', ...sandbox], { env });
    }
  },
);

test.runIf(canPackage)(
  'the Debian package contains the command, its manual, completions and systemd units',
  async () => {
    const root = join(dir, 'debian');
    await run('dpkg-deb', ['-x', named('.deb'), root]);
    expect(await readFile(join(root, 'usr/bin/vlog-dr'), 'utf8')).toContain('/usr/lib/vlog-dr/bin/vlog-dr');
    await access(join(root, 'usr/lib/vlog-dr/bin/vlog-dr'));
    await run('bash', ['-n', join(root, 'usr/share/bash-completion/completions/vlog-dr')]);
    for (const unit of ['backup', 'logserver', 'metastore'])
      await access(join(root, `usr/lib/systemd/system/vlog-dr-${unit}.service`));
    const manual = await readFile(join(root, 'usr/share/man/man1/vlog-dr.1'), 'utf8');
    expect(manual).toContain('vlog\\-dr rebuild\\-metastore');
  },
);

test.runIf(canPackage)(
  'both packages contain the deployment files, and Debian keeps their released paths',
  async () => {
    const tarball = await run('tar', ['-tzf', named('.tar.gz')]);
    const debian = await run('dpkg-deb', ['--contents', named('.deb')]);
    const deployed = await readdir(join(ROOT, 'deploy'), { recursive: true });
    expect(deployed).toContain('chart/templates/_helpers.tpl');
    for (const file of deployed.filter((name) => name !== 'README.md')) {
      expect(tarball.stdout).toContain(`/lib/vlog-dr/deploy/${file}`);
      expect(debian.stdout).toContain(`/usr/lib/vlog-dr/lib/vlog-dr/deploy/${file}`);
    }
  },
);

test.runIf(canPackage)(
  'the bill of materials lists the bundled components, but not the development tools',
  async () => {
    const bill = JSON.parse(await readFile(named('.cdx.json'), 'utf8')) as { components: { name: string }[] };
    const names = bill.components.map(({ name }) => name);
    for (const name of ['node', 'zod', 'fastify', '@node-rs/crc32', `@lmdb/lmdb-linux-${process.arch}`])
      expect(names).toContain(name);
    expect(names).not.toContain('vitest');
  },
);

test.runIf(canPackage)('every component in the bill of materials has its licence text', async () => {
  const bill = JSON.parse(await readFile(named('.cdx.json'), 'utf8'));
  const extract = ['-xzOf', named('.tar.gz'), '--wildcards', '*/dist/bundle/LICENSES.txt'];
  const { stdout } = await run('tar', extract, { maxBuffer: 2 ** 24 });
  const sections = stdout.split(`\n\n${'-'.repeat(80)}\n\n`).map((section) => {
    const [titles = '', ...text] = section.split('\n\n');
    return { titles: `\n${titles}`, text: text.join('\n\n') };
  });
  const hasText = ({ name, version }: { name: string; version: string }) =>
    sections.some(({ titles, text }) => titles.includes(`\n${name} ${version} (`) && text.length > 400);
  expect(bill.components.filter((one: never) => !hasText(one))).toMatchObject([{ name: 'node' }]);
  expect(stdout).toContain('The OpenLDAP Public License');
});
