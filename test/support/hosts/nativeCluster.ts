import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { connectTo } from '../../../src/engines/restate/nodes/localEvidence.ts';
import { output } from '../remote/processes.ts';
import { SeededRandom } from '../seededRandom.ts';
import { type Host, until } from './host.ts';
import { CHECKOUT, type Lab, NODE, ROOT } from './lab.ts';
import {
  type Certificate,
  drawSite,
  etcdMembers,
  type Members,
  type Site,
  setUpHost,
  zooKeeperMembers,
} from './members.ts';

export type Product = 'etcd' | 'zookeeper';

/** A native cluster on six hosts: three for the MetaStore, and three that run our shipped LogServer unit. */
export class NativeCluster {
  readonly lab: Lab;
  readonly members: Members;
  readonly servers: readonly Host[];
  readonly configFile: string;
  readonly #id = randomUUID();
  readonly #certificate: Certificate;

  private constructor(lab: Lab, members: Members, servers: readonly Host[], certificate: Certificate) {
    this.lab = lab;
    this.members = members;
    this.servers = servers;
    this.configFile = join(lab.dir, 'vlog-dr.yaml');
    this.#certificate = certificate;
  }

  /** Starts a cluster with the log `1`. `fixed` overrides what the seed has drawn. */
  static async start(
    lab: Lab,
    product: Product,
    seed: number,
    fixed: Partial<Site> = {},
  ): Promise<NativeCluster> {
    const site = { ...drawSite(product, new SeededRandom(seed)), ...fixed };
    const certificate = await lab.makeCertificate();
    const hosts = await lab.add('m1', 'm2', 'm3');
    const members = (product === 'etcd' ? etcdMembers : zooKeeperMembers)(hosts, site, certificate);
    const cluster = new NativeCluster(lab, members, await lab.add('s1', 's2', 's3'), certificate);
    await writeFile(join(lab.dir, 'token'), randomUUID(), { mode: 0o600 });
    await cluster.configure('driver');
    await Promise.all([
      ...hosts.map((host) => cluster.setUp(host, 'started')),
      ...cluster.servers.map((host) => cluster.#startLogServer(host)),
    ]);
    await cluster.untilServing();
    for (const { name } of cluster.servers) await cluster.must('admit', name, '--apply', '--yes');
    await cluster.must('log', 'create', '1');
    return cluster;
  }

  /** Writes the operator's configuration. With a driver, it names nothing that vlog-dr can read from the hosts. */
  async configure(control: 'driver' | 'printed' | object): Promise<void> {
    const { unit } = this.members.site;
    const ssh = { automatic: true, sudo: true, ssh: { configFile: this.lab.sshConfig } };
    const processControl =
      typeof control === 'object' ? control : { kind: 'systemd', unit, ...(control === 'driver' && ssh) };
    const metaStore = { ...this.members.config(control !== 'driver'), processControl };
    const config = {
      ...this.#sharedConfig(metaStore, join(this.lab.dir, 'token'), this.#certificate.cert),
      repository: { url: `file://${this.lab.dir}/repository` },
      stateDir: join(this.lab.dir, 'state'),
    };
    await writeFile(this.configFile, stringify(config));
  }

  /** Installs the MetaStore on a new host, and boots it. */
  setUp(host: Host, stage: Site['replacement']): Promise<void> {
    return setUpHost(this.members, host, stage);
  }

  async untilServing(): Promise<void> {
    for (const host of this.members.hosts)
      await until(`${host.name} to serve`, () => this.members.serves(host));
    for (const { name, address } of this.servers)
      await until(
        `${name} to listen`,
        async () => (await connectTo(`https://${address}:7070`)) === 'accepted',
      );
  }

  /** Runs a command that must succeed, and returns its output. */
  must(...args: string[]): Promise<string> {
    const command = [join(ROOT, 'bin/vlog-dr.js'), ...args, '--config', this.configFile];
    return output(process.execPath, command, { ...process.env, ...this.lab.env });
  }

  #sharedConfig(metaStore: object, tokenFile: string, caFile: string): object {
    const logServers = this.servers.map(({ name, address }) => ({
      id: name,
      url: `https://${address}:7070`,
      location: `eu/${name}/r1`,
    }));
    return { cluster: { name: 'orders', id: this.#id }, metaStore, logServers, tokenFile, caFile };
  }

  /** Follows docs/native/setup.md. The unit is changed only where hosts that share /usr and a network need it. */
  async #startLogServer(host: Host): Promise<void> {
    const program = `${NODE} ${CHECKOUT}/bin/vlog-dr.js`;
    const shipped = await readFile(join(ROOT, 'deploy/vlog-dr-logserver.service'), 'utf8');
    const token = await readFile(join(this.lab.dir, 'token'), 'utf8');
    const identity = { CLUSTER_ID: this.#id, SERVER_ID: host.name, LOCATION: `eu/${host.name}/r1` };
    const files = {
      'server.env': Object.entries(identity)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
      'server.pem': await readFile(this.#certificate.cert),
      'server.key': await readFile(this.#certificate.key),
      token,
      tokens: `operate ${token} admin\n`,
      'vlog-dr.yaml': stringify(this.#sharedConfig(this.members.config(false), 'token', 'server.pem')),
    };
    for (const [name, content] of Object.entries(files))
      await host.write(`/etc/vlog-dr/${name}`, content, 0o600);
    const unit = shipped.replace('/usr/bin/vlog-dr', program).replace('0.0.0.0', host.address);
    await host.write('/etc/systemd/system/vlog-dr-logserver.service', unit);
    await host.boot();
    await host.run(`chown -R vlog-dr: /etc/vlog-dr
      install -d -o vlog-dr -g vlog-dr -m 700 /var/lib/vlog-dr-logserver
      setpriv --reuid vlog-dr --regid vlog-dr --clear-groups ${program} serve logserver --format --port 0 \\
        --data-dir /var/lib/vlog-dr-logserver --cluster-id ${this.#id} --server-id ${host.name} \\
        --location ${identity.LOCATION} >formatting 2>&1 &
      until grep -q 127.0.0.1 formatting; do kill -0 $! || { cat formatting; exit 1; }; sleep 0.1; done
      kill $!; wait
      systemctl enable --now vlog-dr-logserver`);
  }
}
