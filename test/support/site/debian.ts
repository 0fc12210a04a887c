import { appendFile, mkdir, readFile, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Host } from '../hosts/host.ts';
import { ROOT } from '../hosts/lab.ts';
import { output, REMOTE_BIN } from '../remote/processes.ts';

let built: Promise<string> | undefined;

/** Builds the Debian package once, and returns its path. `SITE_PACKAGE` names one that is already built. */
export function buildPackage(): Promise<string> {
  built ??= process.env.SITE_PACKAGE ? Promise.resolve(process.env.SITE_PACKAGE) : packageCheckout(ROOT);
  return built;
}

/** Returns the path of the Debian package of a built checkout. */
export async function packageCheckout(root: string): Promise<string> {
  const args = [join(root, '.build/release.js'), '--this-node', '--out', join(root, '.cache/site')];
  const files = await output(process.execPath, args);
  return files.split('\n').filter((file) => file.endsWith('.deb'))[0];
}

/** Turns a new host into a Debian system that knows the other hosts by name, and has never seen vlog-dr. */
export async function prepareDebian(host: Host, all: readonly Host[]): Promise<void> {
  await mkdir(join(host.ownUsr, 'local/bin'), { recursive: true });
  await symlink(join(REMOTE_BIN, 'ssh'), join(host.ownUsr, 'local/bin/ssh'));
  for (const file of ['/etc/passwd', '/etc/group', '/etc/shadow'])
    await host.write(file, (await readFile(host.path(file), 'utf8')).replace(/^vlog-dr:.*\n/m, ''));
  for (const file of ['/etc/login.defs', '/etc/ssl/openssl.cnf'])
    await host.write(file, await readFile(file));
  const others = all.filter((one) => one !== host);
  await appendFile(
    host.path('/etc/hosts'),
    others.map(({ name, address }) => `${address} ${name}\n`).join(''),
  );
  await output('chown', ['1000:1000', host.path('/home/ops')]);

  const installed = ['libc6', 'libgcc-s1', 'libstdc++6', 'passwd'];
  const status = await output('dpkg-query', ['--status', ...installed]);
  await host.write('/var/lib/dpkg/status', status.replace(/^Multi-Arch:.*\n/gm, ''));
  for (const name of installed) await host.write(`/var/lib/dpkg/info/${name}.list`, '');
  await mkdir(host.path('/var/lib/dpkg/updates'));
  await host.write('/etc/dpkg/dpkg.cfg', 'force-unsafe-io\n');
  // The hosts share one network, so no server may listen on all addresses.
  await host.write(
    '/etc/systemd/system/vlog-dr-logserver.service.d/lab.conf',
    `[Service]\nEnvironment=LISTEN_HOST=${host.address}\n`,
  );
}
