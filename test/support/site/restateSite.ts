import { symlink } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { serverProgram } from '../../../src/engines/restate/nodes/local.ts';
import { type Host, until } from '../hosts/host.ts';
import { CHECKOUT, ROOT } from '../hosts/lab.ts';
import { restatectl } from '../restate/restatectl.ts';
import { PACKAGED_LIBRARY, PACKAGED_NODE, startService } from './application.ts';
import { MEMBERS, Site } from './site.ts';

export const NODES = ['n1', 'n2', 'n3'];
export const BASE_DIR = '/var/lib/restate';
const SERVICE_PORT = 9080;

/** Three Restate nodes that vlog-dr did not create, protected by the commands in docs/restate/setup.md. */
export class RestateSite extends Site {
  readonly #hasEtcd: boolean;
  #snapshots = '';

  constructor(metadata: 'etcd' | 'built-in') {
    super();
    this.#hasEtcd = metadata === 'etcd';
  }

  async start(): Promise<void> {
    await this.lab?.destroy();
    await this.provide(NODES, this.#hasEtcd ? 'etcd' : undefined);
    this.#snapshots = `s3://${await this.s3.newBucket()}/orders`;
    await this.on(NODES, (host) => this.#startNode(host));
    await this.operator.type('dpkg -i ~/vlog-dr_*.deb', {}, [0]);
    await this.#deploy();
    this.names.set('NODE', 'n1');
    // These members advertise no usable client address, so `init` cannot find the others through one of them.
    const etcd = this.#hasEtcd ? MEMBERS.map((name) => ` --etcd http://${name}:2379`).join('') : '';
    this.names.set(
      's3://restate-snapshots/orders',
      `${this.#snapshots} --repo-endpoint ${this.s3.endpoint}${etcd}`,
    );
    await this.operator.type((await this.readManual('restate/setup.md')).join(''), {}, [0]);
    await this.application.start(NODES.map((name) => `http://${name}:8080`).join());
    await this.untilFollowerIsHealthy();
  }

  /** `doctor` asks for `restate-server` on the admin machine. */
  async installServerProgram(): Promise<void> {
    await symlink(await findProgramOnHosts(), join(this.admin.ownUsr, 'local/bin/restate-server'));
  }

  /** Destroys the nodes' hosts, and starts empty nodes on new ones. */
  async replaceNodes(): Promise<void> {
    await this.replaceHosts(...NODES);
    await this.on(NODES, async (host) => {
      await this.#startNode(host);
      await until(`${host.name} to listen`, () => fetch(`http://${host.address}:5122/health`));
    });
  }

  async #deploy(): Promise<void> {
    const service = `${PACKAGED_NODE} ${PACKAGED_LIBRARY}/dist/bundle/restateService.js ${SERVICE_PORT}`;
    await startService(this.admin, 'bank', [`ExecStart=${service}`]);
    await until('a provisioned cluster', () =>
      restatectl(`http://${this.host('n1').address}:5122`, 'provision'),
    );
    const registration = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ uri: `http://127.0.0.1:${SERVICE_PORT}` }),
    };
    for (const name of NODES) {
      const url = `http://${this.host(name).address}:9070/deployments`;
      await until(`${name} to join`, async () => (await fetch(url, name === 'n1' ? registration : {})).ok);
    }
  }

  async #startNode(host: Host): Promise<void> {
    const roles = [
      'http-ingress',
      'admin',
      'worker',
      'log-server',
      ...(this.#hasEtcd ? [] : ['metadata-server']),
    ];
    const stores = this.#hasEtcd
      ? MEMBERS.map((name) => `${this.host(name).address}:2379`)
      : NODES.map((name) => `http://${this.host(name).address}:5122/`);
    const listen = (port: number) =>
      `bind-address = "${host.address}:${port}"\nadvertised-address = "http://${host.address}:${port}/"`;
    const settings = `roles = ${JSON.stringify(roles)}
      cluster-name = "orders"
      node-name = "${host.name}"
      auto-provision = false
      default-num-partitions = 2
      default-replication = 2
      base-dir = "${BASE_DIR}"
      listen-mode = "tcp"
      disable-telemetry = true
      rocksdb-total-memory-size = "96 MiB"
      ${listen(5122)}
      [admin]
      ${listen(9070)}
      [ingress]
      ${listen(8080)}
      [metadata-client]
      type = "${this.#hasEtcd ? 'etcd' : 'replicated'}"
      addresses = ${JSON.stringify(stores)}
      [worker.snapshots]
      destination = "${this.#snapshots}"
      aws-endpoint-url = "${this.s3.endpoint}"
      aws-allow-http = true`;
    await host.write('/etc/restate.toml', settings);
    await startService(host, 'restate-server', [
      `ExecStart=${await findProgramOnHosts()} -c /etc/restate.toml --no-logo`,
      `Environment=${this.credentials.join(' ')}`,
      ...['User=restate', 'StateDirectory=restate', 'Restart=always', 'RestartSec=2', 'TimeoutStopSec=20'],
    ]);
  }
}

async function findProgramOnHosts(): Promise<string> {
  return join(CHECKOUT, relative(ROOT, await serverProgram()));
}
