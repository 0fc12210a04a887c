import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { eventually } from '../restate.ts';
import { freePort, output, REMOTE_BIN, startServer, stopServer, succeeds } from './processes.ts';

const CONTROLLERS = ['statefulset', 'deployment', 'replicaset', 'serviceaccount'];

/**
 * A real etcd, kube-apiserver and kube-controller-manager on loopback. It has no scheduler and no kubelet.
 */
export class ControlPlane {
  readonly dir: string;
  /** The administrator's kubeconfig. */
  readonly kubeconfig: string;
  /** The certificate and key of the API server and of the test's kubelet. */
  readonly tls: { readonly cert: string; readonly key: string };
  /** An environment in which kubectl, helm and vlog-dr can find no other cluster. */
  readonly env: Readonly<Record<string, string>>;
  readonly #port: number;
  readonly #servers: ChildProcess[] = [];

  private constructor(dir: string, port: number) {
    this.dir = dir;
    this.#port = port;
    this.kubeconfig = join(dir, 'admin.kubeconfig');
    this.tls = { cert: join(dir, 'tls.crt'), key: join(dir, 'tls.key') };
    this.env = { KUBECONFIG: this.kubeconfig, HOME: dir, PATH: `${REMOTE_BIN}:${process.env.PATH}` };
  }

  static async start(): Promise<ControlPlane> {
    const plane = new ControlPlane(await mkdtemp(join(tmpdir(), 'vlog-dr-kubernetes-')), await freePort());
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
      ...['-addext', 'subjectAltName=IP:127.0.0.1', '-out', cert, '-keyout', key],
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
      ...[`--etcd-servers=${etcd}`, '--bind-address=127.0.0.1', `--secure-port=${this.#port}`],
      ...[
        '--advertise-address=127.0.0.1',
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
      // Without its controller, the finalizer that this plugin adds would keep claims forever.
      '--disable-admission-plugins=StorageObjectInUseProtection',
      // The test's kubelet speaks WebSocket, so the API server must not translate exec streams to SPDY.
      '--feature-gates=TranslateStreamCloseWebsocketRequests=false',
    );
    await eventually('the API server', async () => {
      await new Promise((resolve) => setTimeout(resolve, 1_000));
      return await succeeds(this.kubectl('get', '--raw=/readyz'));
    });
    start(
      'controllers',
      join(REMOTE_BIN, 'kube-controller-manager'),
      ...[`--kubeconfig=${this.kubeconfig}`, '--secure-port=0', '--leader-elect=false'],
      `--controllers=${CONTROLLERS.join(',')}`,
    );
  }

  #writeKubeconfig(file: string, token: string): Promise<void> {
    const cluster = { server: `https://127.0.0.1:${this.#port}`, 'certificate-authority': this.tls.cert };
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
