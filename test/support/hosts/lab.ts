import { randomInt, randomUUID } from 'node:crypto';
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { networkInterfaces, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { findRemotePrograms, output, REMOTE_BIN } from '../remote/processes.ts';
import { Host } from './host.ts';

/** The unpacked Debian package `zookeeperd`, which .ci/install-remote provides. */
export const ZOOKEEPERD = join(REMOTE_BIN, '../../zookeeperd');
/** This checkout. The benchmarks run a compiled copy of this file, so its own path would not show that. */
export const ROOT = process.cwd();
/** The hosts' paths of this checkout, and of the Node that runs the tests. */
export const CHECKOUT = '/opt/vlog-dr';
export const NODE = '/opt/node';

/** The accounts of every host. `ops` logs in over ssh and may use sudo. `svc` is a site's own service user. */
export const USERS = {
  root: 0,
  ops: 1000,
  svc: 1001,
  etcd: 901,
  zookeeper: 902,
  restate: 903,
  'vlog-dr': 904,
  sshd: 905,
};

/** The hosts listen on fixed ports, so they need a network of their own, as `.ci/offline` provides. */
export function findHostPrograms(): string | undefined {
  const isOffline = Object.values(networkInterfaces()).every((list) =>
    list?.every(({ internal }) => internal),
  );
  const isInstalled = [ZOOKEEPERD, '/usr/bin/systemd-nspawn', '/usr/bin/sudo'].every((path) =>
    existsSync(path),
  );
  return isOffline && isInstalled ? findRemotePrograms() : undefined;
}

/** A set of hosts that an operator reaches over ssh from this machine. */
export class Lab {
  readonly dir: string;
  /** The operator's ssh configuration. It knows the hosts of this lab and no others. */
  readonly sshConfig: string;
  readonly env = { PATH: `${REMOTE_BIN}:${process.env.PATH}` };
  readonly #hosts: Host[] = [];
  readonly #subnet = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;

  private constructor(dir: string) {
    this.dir = dir;
    this.sshConfig = join(dir, 'ssh_config');
  }

  static async create(): Promise<Lab> {
    const lab = new Lab(await mkdtemp(join(tmpdir(), 'vlog-dr-hosts-')));
    const file = (name: string) => join(lab.dir, name);
    for (const key of ['host_key', 'user_key'])
      await output(join(REMOTE_BIN, 'ssh-keygen'), ['-q', '-t', 'ed25519', '-N', '', '-f', file(key)]);
    await writeFile(file('known_hosts'), `${lab.#subnet}.* ${await readFile(file('host_key.pub'), 'utf8')}`);
    const settings = [
      ...['User ops', `IdentityFile ${file('user_key')}`, 'IdentitiesOnly yes', 'IdentityAgent none'],
      ...[`UserKnownHostsFile ${file('known_hosts')}`, 'GlobalKnownHostsFile /dev/null'],
    ];
    await writeFile(lab.sshConfig, `${settings.join('\n')}\n`);
    return lab;
  }

  /** Adds hosts with the base system. They are not booted yet. */
  async add(...names: string[]): Promise<Host[]> {
    const java = readdirSync('/etc').flatMap((name) => (/^java-/.test(name) ? `/etc/${name}` : []));
    const shared = [
      ...['/usr', '/etc/alternatives', '/etc/ssl/certs', ...java, dirname(REMOTE_BIN)],
      ...[`${ROOT}:${CHECKOUT}`, `${realpathSync(process.execPath)}:${NODE}`],
    ];
    const added = names.map((name, index) => {
      const address = `${this.#subnet}.${this.#hosts.length + index + 1}`;
      return new Host(join(this.dir, name), address, shared, (host) => this.#install(host));
    });
    this.#hosts.push(...added);
    await Promise.all(added.map((host) => host.replace()));
    return added;
  }

  /** Creates a certificate for all hosts and clients. It is its own CA, and has no common name. */
  async makeCertificate(): Promise<{ cert: string; key: string }> {
    const [cert, key] = [join(this.dir, 'cert.pem'), join(this.dir, 'key.pem')];
    const addresses = ['127.0.0.1', ...Array.from({ length: 9 }, (_, n) => `${this.#subnet}.${n + 1}`)];
    await output('openssl', [
      ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '2'],
      ...['-subj', '/O=lab', '-addext', `subjectAltName=${addresses.map((ip) => `IP:${ip}`)}`],
      ...['-keyout', key, '-out', cert],
    ]);
    return { cert, key };
  }

  async destroy(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.crash()));
    await rm(this.dir, { recursive: true, force: true });
  }

  async #install(host: Host): Promise<void> {
    for (const dir of ['/usr', '/root', '/home/ops', '/var/empty', '/var/lib', '/var/log', '/etc/rc2.d'])
      await mkdir(host.path(dir), { recursive: true });
    for (const dir of ['bin', 'sbin', 'lib', 'lib64']) await symlink(`usr/${dir}`, host.path(dir));
    await chmod(host.path('/root'), 0o711);
    const accounts = (line: (name: string, id: number) => string) =>
      Object.entries(USERS)
        .map(([name, id]) => `${line(name, id)}\n`)
        .join('');
    const copy = (path: string) => readFile(path);
    const files = {
      '/usr/lib/os-release': await copy('/etc/os-release'),
      '/etc/ld.so.cache': await copy('/etc/ld.so.cache'),
      '/etc/machine-id': `${randomUUID().replaceAll('-', '')}\n`,
      '/etc/resolv.conf': 'nameserver 127.0.0.1\n',
      '/etc/hostname': `${host.name}\n`,
      '/etc/hosts': `127.0.0.1 localhost\n${host.address} ${host.name}\n`,
      '/etc/passwd': accounts(
        (name, id) => `${name}:x:${id}:${id}::${id === 0 ? '' : '/home'}/${name}:/bin/bash`,
      ),
      '/etc/group': accounts((name, id) => `${name}:x:${id}:`),
      '/etc/shadow': accounts((name) => `${name}:*:20000::::::`),
      '/etc/sudoers':
        'Defaults env_reset, use_pty, secure_path=/usr/sbin:/usr/bin\nops ALL=(ALL) NOPASSWD: ALL\n',
      '/etc/pam.d/other': ['auth', 'account', 'session']
        .map((kind) => `${kind} required pam_permit.so\n`)
        .join(''),
      '/etc/ssh/authorized_keys': await copy(join(this.dir, 'user_key.pub')),
      '/etc/ssh/sshd_config': [
        ...[
          `ListenAddress ${host.address}`,
          'HostKey /etc/ssh/host_key',
          'AuthorizedKeysFile /etc/ssh/authorized_keys',
        ],
        ...['AuthenticationMethods publickey', 'StrictModes no', 'PidFile none', 'PerSourcePenalties no', ''],
      ].join('\n'),
      // Start-up files that print something are common, and must not confuse a driver.
      '/home/ops/.bashrc': '[ "$BASH_EXECUTION_STRING" != sh ] || echo "Welcome. ActiveState=inactive"\n',
      '/etc/systemd/system/ssh.service': `[Service]\nType=notify\nExecStart=${REMOTE_BIN}/sshd -D -e -f /etc/ssh/sshd_config\nKillMode=process\n`,
      '/etc/systemd/system/multi-user.target.d/ssh.conf': '[Unit]\nWants=ssh.service\n',
    };
    for (const [path, content] of Object.entries(files)) await host.write(path, content);
    await host.write('/etc/ssh/host_key', await copy(join(this.dir, 'host_key')), 0o600);
    // A host needs none of these, and boots faster without them.
    for (const unit of UNNEEDED) await symlink('/dev/null', host.path(`/etc/systemd/system/${unit}`));
  }
}

const UNNEEDED = [
  ...['console-getty', 'systemd-logind', 'dbus', 'ldconfig', 'systemd-sysusers', 'systemd-firstboot']
    .concat('systemd-journal-catalog-update', 'systemd-update-utmp', 'systemd-update-utmp-runlevel')
    .map((name) => `${name}.service`),
  'dbus.socket',
];
