import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { eventually } from '../restate.ts';
import { freePort, output, REMOTE_BIN, startServer, stopServer, succeeds } from './processes.ts';

const CONTROLLERS = ['statefulset', 'deployment', 'replicaset', 'serviceaccount'];
const FOR_TEST_KUBELET = [
  // Without its controller, the finalizer that this plugin adds would keep claims forever.
  '--disable-admission-plugins=StorageObjectInUseProtection',
  // The test's kubelet speaks WebSocket, so the API server must not translate exec streams to SPDY.
  '--feature-gates=TranslateStreamCloseWebsocketRequests=false',
];

/** The first address of the services' range, at which pods look for the API server. */
export const API_ADDRESS = '10.0.0.1';

interface Options {
  /**
   * Adds the scheduler and all default controllers, and listens on port 443 of `API_ADDRESS`, so that pods
   * need no kube-proxy. The caller must have that address, in a private network namespace.
   */
  readonly hasRealNodes?: boolean;
}

/** A real etcd, kube-apiserver and kube-controller-manager on loopback. It has no kubelet. */
export class ControlPlane {
  readonly dir: string;
  /** The administrator's kubeconfig. */
  readonly kubeconfig: string;
  /** The certificate and key of the API server and of the test's kubelet. */
  readonly tls: { readonly cert: string; readonly key: string };
  /** An environment in which kubectl, helm and vlog-dr can find no other cluster. */
  readonly env: Readonly<Record<string, string>>;
  readonly #hasRealNodes: boolean;
  readonly #host: string;
  readonly #port: number;
  readonly #servers: ChildProcess[] = [];

  private constructor(dir: string, port: number, hasRealNodes: boolean) {
    this.dir = dir;
    this.#hasRealNodes = hasRealNodes;
    this.#host = hasRealNodes ? API_ADDRESS : '127.0.0.1';
    this.#port = port;
    this.kubeconfig = join(dir, 'admin.kubeconfig');
    this.tls = { cert: join(dir, 'tls.crt'), key: join(dir, 'tls.key') };
    this.env = { KUBECONFIG: this.kubeconfig, HOME: dir, PATH: `${REMOTE_BIN}:${process.env.PATH}` };
  }

  static async start({ hasRealNodes = false }: Options = {}): Promise<ControlPlane> {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-kubernetes-'));
    const plane = new ControlPlane(dir, hasRealNodes ? 443 : await freePort(), hasRealNodes);
    try {
      await plane.#start();
    } catch (error) {
      await plane.stop();
      throw error;
    }
    return plane;
  }

  kubectl(...args: string[]): Promise<string> {
    return output(join(REMOTE_BIN, 'kubectl'), args, this.env);
  }

  helm(...args: string[]): Promise<string> {
    return output(join(REMOTE_BIN, 'helm'), args, this.env);
  }

  async apply(...objects: object[]): Promise<void> {
    const file = join(this.dir, `${randomUUID()}.json`);
    await writeFile(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }));
    await this.kubectl('apply', '-f', file);
  }

  /** Writes a kubeconfig with the credentials of a service account, and returns its path. */
  async kubeconfigFor(namespace: string, account: string): Promise<string> {
    const file = join(this.dir, `${namespace}-${account}.kubeconfig`);
    await this.#writeKubeconfig(
      file,
      (await this.kubectl('-n', namespace, 'create', 'token', account)).trim(),
    );
    return file;
  }

  async stop(): Promise<void> {
    for (const server of this.#servers) await stopServer(server);
    await rm(this.dir, { recursive: true, force: true });
  }

  async #start(): Promise<void> {
    const file = (name: string) => join(this.dir, name);
    const start = (name: string, program: string, ...args: string[]) =>
      this.#servers.unshift(startServer([program, ...args], file(`${name}.log`), this.env));
    const { cert, key } = this.tls;
    await output('openssl', [
      ...['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '1', '-subj', '/CN=test'],
      ...['-addext', `subjectAltName=IP:${this.#host}`, '-out', cert, '-keyout', key],
    ]);
    const token = randomUUID();
    await writeFile(file('tokens.csv'), `${token},admin,admin,system:masters\n`);
    await this.#writeKubeconfig(this.kubeconfig, token);
    const [etcd, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    start(
      'etcd',
      'etcd',
      ...[`--data-dir=${file('etcd')}`, `--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`],
      ...[
        `--listen-peer-urls=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
        `--initial-cluster=default=${peer}`,
      ],
    );
    start(
      'apiserver',
      join(REMOTE_BIN, 'kube-apiserver'),
      ...[`--etcd-servers=${etcd}`, `--bind-address=${this.#host}`, `--secure-port=${this.#port}`],
      ...[
        `--advertise-address=${this.#host}`,
        '--endpoint-reconciler-type=none',
        '--service-cluster-ip-range=10.0.0.0/24',
      ],
      ...[
        `--tls-cert-file=${cert}`,
        `--tls-private-key-file=${key}`,
        `--token-auth-file=${file('tokens.csv')}`,
      ],
      ...[`--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`],
      ...['--service-account-issuer=test', '--authorization-mode=RBAC'],
      ...(this.#hasRealNodes ? ['--kubelet-preferred-address-types=InternalIP'] : FOR_TEST_KUBELET),
    );
    await eventually('the API server', async () => {
      await new Promise((resolve) => setTimeout(resolve, 1_000));
      return await succeeds(this.kubectl('get', '--raw=/readyz'));
    });
    const common = [`--kubeconfig=${this.kubeconfig}`, '--secure-port=0', '--leader-elect=false'];
    start(
      'controllers',
      join(REMOTE_BIN, 'kube-controller-manager'),
      ...common,
      this.#hasRealNodes ? `--root-ca-file=${cert}` : `--controllers=${CONTROLLERS.join(',')}`,
      `--flex-volume-plugin-dir=${file('volume-plugins')}`,
    );
    if (this.#hasRealNodes) start('scheduler', join(REMOTE_BIN, 'kube-scheduler'), ...common);
  }

  #writeKubeconfig(file: string, token: string): Promise<void> {
    const cluster = { server: `https://${this.#host}:${this.#port}`, 'certificate-authority': this.tls.cert };
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    return writeFile(file, stringify(config), { mode: 0o600 });
  }
}
