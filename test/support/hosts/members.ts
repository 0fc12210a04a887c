import { existsSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { stringify } from 'yaml';
import { readServerStatus } from '../../../src/log/zookeeper/serverStatus.ts';
import { ZooKeeperSession } from '../../../src/log/zookeeper/session.ts';
import { output, REMOTE_BIN, succeeds } from '../remote/processes.ts';
import type { SeededRandom } from '../seededRandom.ts';
import type { Host } from './host.ts';
import { ZOOKEEPERD } from './lab.ts';

/** The programs of etcd 3.5, which .ci/install-etcd provides. */
export const NEWER_ETCD = join(REMOTE_BIN, '../../etcd-forky/usr/bin');
const LOGIN = { name: 'dr', password: 'example' };

/** How one site has installed etcd or ZooKeeper. */
export interface Site {
  readonly user: string;
  readonly unit: string;
  /** The source of the service's settings. ZooKeeper has Debian's init script, or a unit of the site's own. */
  readonly settings: 'environment file' | 'flags' | 'configuration file' | 'init script' | 'own unit';
  readonly dataDir: string;
  readonly logDir: string | undefined;
  /** Whether the data directory and the log directory are on disks of their own. */
  readonly hasDisks: boolean;
  readonly hasTls: boolean;
  /** Whether clients log in, once `createLogins` has been called. */
  readonly hasLogins?: boolean;
  /** The default is the version of this machine. */
  readonly etcdVersion?: '3.4' | '3.5';
  /** How far a replacement was set up: only packages and settings, also its directories, or also started. */
  readonly replacement: 'bare' | 'prepared' | 'started';
  /** What happens to the survivor after the other hosts are lost. */
  readonly survivor: 'runs' | 'crashes' | 'is stopped';
}

/** An installation of etcd or ZooKeeper on three hosts, which vlog-dr did not create. */
export interface Members {
  readonly site: Site;
  readonly hosts: readonly Host[];
  /** The `metaStore` section. `isComplete` adds the details that a driver would read from the hosts. */
  config(isComplete: boolean): object;
  /** Writes the settings of a host that is not booted. */
  install(host: Host): Promise<void>;
  /** Creates the directories of a booted host. */
  prepare(host: Host): Promise<void>;
  serves(host: Host): Promise<boolean>;
  createLogins(): Promise<void>;
  access(host: Host): Access;
  /** Writes and reads a key of another application. */
  put(host: Host, key: string, value: string): Promise<void>;
  get(host: Host, key: string): Promise<string | undefined>;
}

export type Certificate = { readonly cert: string; readonly key: string };

/** How a client reaches one member. */
export interface Access {
  readonly url: string;
  readonly tls?: Certificate | undefined;
  readonly login?: typeof LOGIN | undefined;
}

function toAccess(url: string, { hasTls, hasLogins }: Site, tls: Certificate): Access {
  return { url, ...(hasTls && { tls }), ...(hasLogins && { login: LOGIN }) };
}

export function etcdctl({ url, tls, login }: Access, ...args: string[]): Promise<string> {
  const flags = [
    ...(tls ? ['--cacert', tls.cert, '--cert', tls.cert, '--key', tls.key] : []),
    ...(login ? ['--user', `${login.name}:${login.password}`, '--dial-timeout=5s'] : []),
  ];
  return output('etcdctl', ['--endpoints', url, ...flags, ...args], {
    PATH: process.env.PATH,
    ETCDCTL_API: '3',
  });
}

/** Installs the MetaStore on a new host, and boots it. */
export async function setUpHost(members: Members, host: Host, stage: Site['replacement']): Promise<void> {
  const { unit, settings, user } = members.site;
  await members.install(host);
  await host.boot();
  // Only an init script's own variables name its user, so the site's user must own the directory.
  if (stage !== 'bare' || (settings === 'init script' && user === 'svc')) await members.prepare(host);
  if (stage === 'started') await host.run(`systemctl enable ${unit}; systemctl start --no-block ${unit}`);
}

export function drawSite(product: 'etcd' | 'zookeeper', random: SeededRandom): Site {
  const pick = <T>(...choices: T[]): T => choices[random.below(choices.length)];
  // The first numbers of neighbouring seeds are alike.
  for (let skipped = 0; skipped < 5; skipped += 1) pick(0);
  const isEtcd = product === 'etcd';
  const settings = isEtcd
    ? pick<Site['settings']>('environment file', 'flags', 'configuration file')
    : pick<Site['settings']>('init script', 'own unit');
  return {
    settings,
    user: pick(product, 'svc'),
    unit: settings === 'init script' ? product : pick(product, 'metastore'),
    dataDir: pick(isEtcd ? '/var/lib/etcd/default' : '/var/lib/zookeeper', '/srv/meta/data'),
    logDir: pick(undefined, '/srv/fast/log'),
    hasDisks: pick(false, true),
    hasTls: pick(false, true),
    // Two empty ZooKeeper servers form an ensemble with the survivor, which then needs no new cluster.
    replacement: isEtcd ? pick('bare', 'prepared', 'started') : pick('bare', 'prepared'),
    survivor: pick('runs', 'crashes', 'is stopped'),
  };
}

async function addDisks(host: Host, { hasDisks, dataDir, logDir }: Site): Promise<void> {
  if (!hasDisks) return;
  await host.addDisk(dataDir);
  // etcd renames its log directory when it creates it, so that cannot be a mount point.
  if (logDir !== undefined) await host.addDisk(dirname(logDir));
}

function createDirectories(host: Host, { user, dataDir, logDir }: Site): Promise<string> {
  const dirs = [dataDir, ...(logDir === undefined ? [] : [dirname(logDir), logDir])];
  return host.run(
    `mkdir -p ${dirs.join(' ')}; chown ${user}: ${dirs.join(' ')}; chmod 700 ${dirs.join(' ')}`,
  );
}

export function etcdMembers(hosts: readonly Host[], site: Site, { cert, key }: Certificate): Members {
  const url = ({ address }: Host, port: number) => `${site.hasTls ? 'https' : 'http'}://${address}:${port}`;
  const access = (host: Host) => toAccess(url(host, 2379), site, { cert, key });
  const passwordFile = join(dirname(cert), 'password');
  return {
    site,
    hosts,
    access,
    async createLogins() {
      if (!site.hasLogins) return;
      await writeFile(passwordFile, LOGIN.password, { mode: 0o600 });
      const users = ['root', LOGIN.name].flatMap((name) => [
        `user add ${name}:${LOGIN.password}`,
        `user grant-role ${name} root`,
      ]);
      for (const line of ['role add root', ...users, 'auth enable'])
        await etcdctl(access(hosts[0]), ...line.split(' '));
    },
    config: (isComplete) => ({
      kind: 'etcd',
      endpoints: hosts.map((host) => url(host, 2379)),
      ...(site.hasTls && { caFile: cert, certFile: cert, keyFile: key }),
      ...(site.hasLogins && { username: LOGIN.name, passwordFile }),
      members: hosts.map((host) => ({
        name: host.name,
        clientUrl: url(host, 2379),
        peerUrl: url(host, 2380),
        ...(isComplete && { dataDir: site.dataDir, walDir: site.logDir }),
      })),
    }),
    async install(host) {
      await addDisks(host, site);
      if (site.etcdVersion === '3.5') await cp(NEWER_ETCD, join(host.ownUsr, 'bin'), { recursive: true });
      await host.write('/etc/etcd/cert.pem', await readFile(cert));
      await host.write('/etc/etcd/key.pem', await readFile(key));
      const settings = {
        name: host.name,
        'data-dir': site.dataDir,
        ...(site.logDir && { 'wal-dir': site.logDir }),
        'listen-client-urls': url(host, 2379),
        'advertise-client-urls': url(host, 2379),
        'listen-peer-urls': url(host, 2380),
        'initial-advertise-peer-urls': url(host, 2380),
        'initial-cluster': hosts.map((one) => `${one.name}=${url(one, 2380)}`).join(','),
        'initial-cluster-state': 'new',
        'initial-cluster-token': 'site',
        ...(site.hasLogins && { 'bcrypt-cost': 4 }),
      };
      await writeEtcdService(host, site, settings);
    },
    prepare: async (host) => void (await createDirectories(host, site)),
    serves: (host) =>
      etcdctl(access(host), 'get', 'probe').then(
        () => true,
        () => false,
      ),
    put: async (host, name, value) => void (await etcdctl(access(host), 'put', name, value)),
    get: async (host, name) =>
      (await etcdctl(access(host), 'get', name, '--print-value-only')).trim() || undefined,
  };
}

/** The unit is Debian's, under its own name or the site's, and with a drop-in for what the site changes. */
async function writeEtcdService(
  host: Host,
  site: Site,
  settings: Record<string, string | number>,
): Promise<void> {
  const { unit, user, hasTls } = site;
  const security = {
    'cert-file': '/etc/etcd/cert.pem',
    'key-file': '/etc/etcd/key.pem',
    'trusted-ca-file': '/etc/etcd/cert.pem',
    'client-cert-auth': true,
  };
  const secured = Object.entries(security).flatMap(([name, value]) => [
    [name, value],
    [`peer-${name}`, value],
  ]);
  const flat = [...Object.entries(settings), ...(hasTls ? secured : [])];
  const dropIn = ['[Service]', `User=${user}`];
  if (site.settings === 'environment file') {
    const lines = flat.map(
      ([name, value]) => `ETCD_${String(name).toUpperCase().replaceAll('-', '_')}="${value}"\n`,
    );
    await host.write(`/etc/default/${unit}`, `# ETCD_DATA_DIR="/unused"\n${lines.join('')}`, 0o600);
  } else if (site.settings === 'flags') {
    const flags = flat.map(([name, value]) => (value === true ? `--${name}` : `--${name} ${value}`));
    dropIn.push(
      'Environment=',
      'ExecStart=',
      `ExecStart=/usr/bin/etcd ${flags.join(' \\\n  ')}`,
      'Restart=always',
    );
  } else {
    const tls = { 'client-transport-security': security, 'peer-transport-security': { ...security } };
    await host.write(
      '/etc/etcd/etcd.yml',
      stringify({ ...settings, ...(hasTls && tls), 'enable-grpc-gateway': true }),
    );
    await host.write(`/etc/default/${unit}`, 'DAEMON_ARGS=--config-file /etc/etcd/etcd.yml\n');
  }
  await host.write(`/etc/systemd/system/${unit}.service.d/site.conf`, `${dropIn.join('\n')}\n`);
  if (unit === 'etcd') return;
  const debian = await readFile('/lib/systemd/system/etcd.service', 'utf8');
  await host.write(`/etc/systemd/system/${unit}.service`, debian.replace(/^Alias=.*$/m, ''));
}

const JARS = ['zookeeper', 'slf4j-simple', 'netty-codec', 'netty-resolver'].map(
  (name) => `/usr/share/java/${name}.jar`,
);
const JAVA_OPTIONS = '-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true';

export function zooConfigFile({ settings }: Site): string {
  return settings === 'init script' ? '/etc/zookeeper/conf/zoo.cfg' : '/etc/meta/server.cfg';
}

export function zooKeeperMembers(hosts: readonly Host[], site: Site, { cert, key }: Certificate): Members {
  const isDebian = site.settings === 'init script';
  const configFile = zooConfigFile(site);
  const passwordFile = join(dirname(cert), 'password');
  const login = site.hasLogins && { auth: { username: LOGIN.name, password: LOGIN.password } };
  const port = site.hasTls ? 2281 : 2181;
  async function withSession<T>(
    { address }: Host,
    use: (session: ZooKeeperSession) => Promise<T>,
  ): Promise<T> {
    const tls = {
      ca: await readFile(cert, 'utf8'),
      cert: await readFile(cert, 'utf8'),
      key: await readFile(key, 'utf8'),
    };
    const url = `${site.hasTls ? 'zks' : 'zk'}://${address}:${port}`;
    const session = new ZooKeeperSession({ url, tls, timeoutMs: 20_000, ...login });
    return await use(session).finally(() => session.close());
  }
  return {
    site,
    hosts,
    access: ({ address }) =>
      toAccess(`${site.hasTls ? 'zks' : 'zk'}://${address}:${port}`, site, { cert, key }),
    createLogins: () => writeFile(passwordFile, LOGIN.password, { mode: 0o600 }),
    config: (isComplete) => ({
      kind: 'zookeeper',
      url: `${site.hasTls ? 'zks' : 'zk'}://${hosts.map(({ address }) => `${address}:${port}`)}/orders`,
      ...(site.hasTls && { caFile: cert, certFile: cert, keyFile: key }),
      ...(site.hasLogins && { username: LOGIN.name, passwordFile }),
      members: hosts.map(({ name, address }) => ({
        name,
        address: `${address}:${port}`,
        ...(isComplete && !isDebian && { configFile }),
      })),
    }),
    async install(host) {
      await addDisks(host, site);
      await host.write('/etc/meta/trust.pem', await readFile(cert));
      await host.write('/etc/meta/keys.pem', Buffer.concat([await readFile(key), await readFile(cert)]));
      const tls = [
        ...[`secureClientPortAddress=${host.address}`, `secureClientPort=${port}`],
        ...['ssl.keyStore.location=/etc/meta/keys.pem', 'ssl.trustStore.location=/etc/meta/trust.pem'],
        'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
      ];
      const settings = [
        ...[
          'tickTime=500',
          'initLimit=60',
          'syncLimit=20',
          'maxSessionTimeout=60000',
          'admin.enableServer=false',
        ],
        ...[`clientPortAddress=${host.address}`, 'clientPort=2181', `dataDir=${site.dataDir}`],
        site.logDir === undefined ? '#dataLogDir=/unused' : `dataLogDir=${site.logDir}`,
        ...(site.hasTls ? tls : []),
        ...hosts.map(({ address }, index) => `server.${index + 1}=${address}:2888:3888`),
      ];
      await host.write(configFile, `${settings.join('\n')}\n`);
      if (isDebian) return await writeInitScript(host, site);
      const command = `/usr/bin/java ${JAVA_OPTIONS} -cp ${JARS.join(':')} org.apache.zookeeper.server.quorum.QuorumPeerMain`;
      const service = [`User=${site.user}`, `ExecStart=${command} ${configFile}`, 'Restart=on-failure'];
      const unit = ['[Service]', ...service, '[Install]', 'WantedBy=multi-user.target', ''];
      await host.write(`/etc/systemd/system/${site.unit}.service`, unit.join('\n'));
    },
    async prepare(host) {
      await createDirectories(host, site);
      await host.write(`${site.dataDir}/myid`, `${hosts.indexOf(host) + 1}\n`);
    },
    // A new JVM needs seconds for its first TLS handshake, so a member is ready only after a real session.
    async serves(host) {
      const { state } = await readServerStatus({ host: host.address, port: 2181 }, { timeoutMs: 2_000 });
      return (
        state === 'serving' && (await succeeds(withSession(host, (session) => session.stat('/zookeeper'))))
      );
    },
    put: (host, name, value) =>
      withSession(host, async (session) => {
        await session.ensurePath(name);
        await session.set(name, Buffer.from(value));
      }),
    get: (host, name) => withSession(host, async (session) => (await session.get(name))?.data.toString()),
  };
}

/** Debian's service is an init script, and the `myid` of a new installation holds no id. */
async function writeInitScript(host: Host, { user, dataDir, hasDisks }: Site): Promise<void> {
  await host.write('/etc/init.d/zookeeper', await readFile(join(ZOOKEEPERD, 'etc/init.d/zookeeper')), 0o755);
  await host.write(
    '/etc/zookeeper/conf/environment',
    await readFile('/etc/zookeeper/conf_example/environment'),
  );
  const defaults = [
    `USER=${user}`,
    `GROUP=${user}`,
    `JAVA_OPTS="${JAVA_OPTIONS}"`,
    `CLASSPATH=${JARS.join(':')}`,
  ];
  await host.write('/etc/default/zookeeper', `${defaults.join('\n')}\n`);
  if (!hasDisks && !existsSync(host.path(dataDir)))
    await host.write(`${dataDir}/myid`, await readFile('/etc/zookeeper/conf_example/myid'));
}
