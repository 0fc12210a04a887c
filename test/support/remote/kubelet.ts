import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import { createRequire } from 'node:module';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { CoreV1Api, type Informer, KubeConfig, makeInformer, type V1Pod } from '@kubernetes/client-node';
import { scriptText } from '../../../src/core/commandLine.ts';
import { serverProgram } from '../../../src/engines/restate/nodes/local.ts';
import type { ControlPlane } from './controlPlane.ts';
import { hasExited, startServer, stopServer } from './processes.ts';

interface WebSocket {
  send(data: Buffer): void;
  close(code: number): void;
  on(event: 'message' | 'close' | 'error', listener: (data: Buffer) => void): WebSocket;
}

/** `ws` is a dependency of the Kubernetes client. */
const { WebSocketServer } = createRequire(import.meta.resolve('@kubernetes/client-node'))('ws');

const NORMAL_CLOSURE = 1000;
const MACHINE = 'machine';
/** The machine has this taint, and its only image needs this secret. A pod without them never starts. */
export const TOLERATION = { key: 'dedicated', operator: 'Equal', value: 'restate', effect: 'NoSchedule' };
export const PULL_SECRET = { name: 'registry' };
export const IMAGE = 'restate:test';

interface Container {
  readonly pod: V1Pod;
  readonly ip: string;
  process: ChildProcess;
  stopped?: Promise<void>;
}

/**
 * Stands in for the scheduler and a kubelet. It runs the first container of each pod as a real process, in
 * its own root directory with the pod's volumes and host names, and serves logs and the exec and port-forward
 * streams. Like a kubelet, it restarts containers, and gives a deleted pod a terminal phase once
 * its process has exited.
 */
export class TestKubelet {
  /** The ports that were forwarded, as `pod:port`. */
  readonly forwarded = new Set<string>();
  /** Called before each exec. */
  beforeExec: (pod: string, command: readonly string[]) => void = () => {};
  /** If true, the machine is cut off: its containers keep running, and it reports nothing. */
  isPartitioned = false;
  /** The uids of pods whose containers are not restarted, as during a long back-off. */
  readonly backingOff = new Set<string>();
  readonly #plane: ControlPlane;
  readonly #core: CoreV1Api;
  readonly #informer: Informer<V1Pod> & { list(): readonly V1Pod[] };
  readonly #containers = new Map<string, Container>();
  readonly #busy = new Set<string>();
  readonly #subnet = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  readonly #ips = new Map<string, string>();
  readonly #server: Server;
  #program = '';
  #timer: NodeJS.Timeout | undefined;

  constructor(plane: ControlPlane) {
    this.#plane = plane;
    const config = new KubeConfig();
    config.loadFromFile(plane.kubeconfig);
    this.#core = config.makeApiClient(CoreV1Api);
    this.#informer = makeInformer(config, '/api/v1/pods', () => this.#core.listPodForAllNamespaces());
    this.#server = createServer({ cert: readFileSync(plane.tls.cert), key: readFileSync(plane.tls.key) });
    this.#server.on('request', ({ url = '' }, response) => {
      const [, , namespace = '', pod = ''] = url.split('/');
      response.end(readFileSync(this.log(namespace, pod), { flag: 'a+' }));
    });
  }

  async start(): Promise<void> {
    this.#program = await serverProgram();
    writeFileSync(this.#hostsFile, '127.0.0.1 localhost\n');
    new WebSocketServer({ server: this.#server }).on('connection', (socket: WebSocket, { url = '' }) =>
      this.#serve(socket, new URL(url, 'https://kubelet')),
    );
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    const status = {
      addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
      daemonEndpoints: { kubeletEndpoint: { Port: (this.#server.address() as AddressInfo).port } },
    };
    await this.#core.createNode({ body: { metadata: { name: MACHINE }, status } });
    this.#informer.on('error', () => void (this.#timer && this.#informer.start().catch(() => {})));
    await this.#informer.start();
    this.#timer = setInterval(() => {
      if (!this.isPartitioned) for (const pod of this.#informer.list()) void this.#sync(pod);
    }, 200);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    this.#timer = undefined;
    await this.#informer.stop();
    await Promise.all([...this.#containers.values()].map(({ process }) => stopServer(process)));
    this.#server.close().closeAllConnections();
  }

  /** Each pod name has a fixed loopback address. */
  ip(namespace: string, pod: string): string {
    const key = `${namespace}/${pod}`;
    if (!this.#ips.has(key)) this.#ips.set(key, `${this.#subnet}.${this.#ips.size + 1}`);
    return this.#ips.get(key) ?? '';
  }

  volume(namespace: string, claim: string): string {
    return join(this.#plane.dir, 'volumes', namespace, claim);
  }

  log(namespace: string, pod: string): string {
    return join(this.#plane.dir, `${namespace}-${pod}.log`);
  }

  /** Kills the containers of these pods, and calls `meanwhile` before they are restarted. */
  async crash(namespace: string, pods: readonly string[], meanwhile: () => Promise<void>): Promise<void> {
    this.isPartitioned = true;
    await Promise.all(
      pods.flatMap((pod) => this.#find(namespace, pod) ?? []).map(({ process }) => stopServer(process)),
    );
    await meanwhile();
    this.isPartitioned = false;
  }

  get #hostsFile(): string {
    return join(this.#plane.dir, 'hosts');
  }

  #find(namespace: string, name: string): Container | undefined {
    return [...this.#containers.values()].find(
      ({ pod: { metadata }, process }) =>
        metadata?.namespace === namespace && metadata.name === name && !hasExited(process),
    );
  }

  async #sync(pod: V1Pod): Promise<void> {
    const uid = pod.metadata?.uid ?? '';
    if (this.#busy.has(uid)) return;
    this.#busy.add(uid);
    // The informer's copy may be out of date, and the next round repeats a request that failed.
    await this.#reconcile(pod, uid).catch(() => {});
    this.#busy.delete(uid);
  }

  async #reconcile(pod: V1Pod, uid: string): Promise<void> {
    const {
      name = '',
      namespace = '',
      deletionTimestamp,
      deletionGracePeriodSeconds = 0,
    } = pod.metadata ?? {};
    const container = this.#containers.get(uid);
    if (deletionTimestamp !== undefined) {
      if (container !== undefined)
        container.stopped ??= stopServer(container.process, deletionGracePeriodSeconds * 1_000);
      await container?.stopped;
      if (pod.spec?.nodeName === undefined) return;
      if (pod.status?.phase !== 'Failed') return await this.#report(pod, 'Failed');
      const body = { gracePeriodSeconds: 0, preconditions: { uid } };
      if (deletionGracePeriodSeconds > 0) await this.#core.deleteNamespacedPod({ namespace, name, body });
    } else if (pod.spec?.nodeName === undefined) {
      if (!pod.spec?.tolerations?.some(({ key }) => key === TOLERATION.key)) return;
      const body = { metadata: { name }, target: { kind: 'Node', name: MACHINE } };
      await this.#core.createNamespacedPodBinding({ namespace, name, body });
    } else if (
      pod.spec.containers[0]?.image === IMAGE &&
      pod.spec.imagePullSecrets?.[0]?.name === PULL_SECRET.name
    ) {
      if (this.backingOff.has(uid)) return;
      if (container === undefined || hasExited(container.process)) this.#run(pod, uid);
      if (pod.status?.phase !== 'Running') await this.#report(pod, 'Running');
    }
  }

  #run(pod: V1Pod, uid: string): void {
    const { name = '', namespace = '' } = pod.metadata ?? {};
    const ip = this.ip(namespace, name);
    const host = `${ip} ${name}.${pod.spec?.subdomain} ${pod.spec?.subdomain}\n`;
    if (pod.spec?.subdomain && !readFileSync(this.#hostsFile, 'utf8').includes(host))
      writeFileSync(this.#hostsFile, host, { flag: 'a' });
    const { command = ['/restate-server', '--no-logo'] } = pod.spec?.containers[0] ?? {};
    const process = startServer(
      this.#inContainer(pod, command),
      this.log(namespace, name),
      this.#environment(pod, ip),
    );
    this.#containers.set(uid, { pod, ip, process });
  }

  /** All pods share one network, so each must bind its own address. */
  #environment({ metadata, spec }: V1Pod, ip: string): NodeJS.ProcessEnv {
    const inherited = Object.entries(process.env).filter(([name]) => name.startsWith('RESTATE_'));
    const env: NodeJS.ProcessEnv = {
      ...Object.fromEntries(inherited),
      PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
    };
    for (const { name, value } of spec?.containers[0]?.env ?? [])
      env[name] = value?.replace(/\$\((\w+)\)/g, (_, other) => env[other] ?? '') ?? metadata?.name;
    return { ...env, RESTATE_BIND_IP: ip, RESTATE_ADVERTISED_HOST: ip };
  }

  /** The mounts are private to the process, so they disappear with it. */
  #inContainer({ metadata, spec }: V1Pod, command: readonly string[]): string[] {
    const root = join(this.#plane.dir, 'roots', metadata?.uid ?? '');
    const mounts = (spec?.containers[0]?.volumeMounts ?? []).flatMap(({ name, mountPath }) => {
      const claim = spec?.volumes?.find((volume) => volume.name === name)?.persistentVolumeClaim?.claimName;
      return claim === undefined ? [] : [[this.volume(metadata?.namespace ?? '', claim), mountPath] as const];
    });
    const system = ['/bin', '/lib', '/lib64', '/usr', '/etc/ssl', '/dev', '/proc'].map(
      (path) => [path, path] as const,
    );
    for (const [source] of mounts) mkdirSync(source, { recursive: true });
    for (const path of ['/etc', '/tmp', ...[...system, ...mounts].map(([, target]) => target)])
      mkdirSync(join(root, path), { recursive: true });
    const files = [[this.#hostsFile, '/etc/hosts'] as const, [this.#program, '/restate-server'] as const];
    for (const [, target] of files) writeFileSync(join(root, target), '', { flag: 'a' });
    const script = [...system, ...mounts, ...files]
      .map(([source, target]) => scriptText(['mount', '--rbind', source, join(root, target)]))
      .concat(`exec ${scriptText(['chroot', root, ...command])}`);
    return ['unshare', '--mount', 'sh', '-ec', script.join('\n')];
  }

  async #report(pod: V1Pod, phase: 'Running' | 'Failed'): Promise<void> {
    const { name = '', namespace = '' } = pod.metadata ?? {};
    const ready = phase === 'Running';
    const ip = this.ip(namespace, name);
    const container = {
      name: pod.spec?.containers[0]?.name ?? '',
      image: IMAGE,
      imageID: '',
      restartCount: 0,
    };
    const status = {
      phase,
      podIP: ip,
      podIPs: [{ ip }],
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False' }],
      containerStatuses: [
        { ...container, ready, state: ready ? { running: {} } : { terminated: { exitCode: 137 } } },
      ],
    };
    const body = [
      { op: 'test', path: '/metadata/resourceVersion', value: pod.metadata?.resourceVersion },
      { op: 'add', path: '/status', value: status },
    ];
    await this.#core.patchNamespacedPodStatus({ namespace, name, body });
  }

  /** The first byte of each message is the number of its stream. */
  #serve(socket: WebSocket, { pathname, searchParams }: URL): void {
    const [, kind, namespace = '', name = ''] = pathname.split('/');
    const send = (stream: number, data: Buffer | string) =>
      socket.send(Buffer.concat([Buffer.of(stream), Buffer.from(data)]));
    socket.on('error', () => socket.close(NORMAL_CLOSURE));
    const container = this.#find(namespace, name);
    if (container === undefined) {
      socket.close(NORMAL_CLOSURE);
      return;
    }
    if (kind === 'exec') {
      const command = searchParams.getAll('command');
      this.beforeExec(name, command);
      const [program = '', ...args] = this.#inContainer(container.pod, command);
      const child = spawn(program, args, { env: this.#environment(container.pod, container.ip) });
      child.stdin.on('error', () => {});
      socket.on('message', (data) => void (data[0] === 0 && child.stdin.write(data.subarray(1))));
      child.stdout.on('data', (data) => send(1, data));
      child.stderr.on('data', (data) => send(2, data));
      child.once('close', (code) => {
        const details = { causes: [{ reason: 'ExitCode', message: String(code) }] };
        send(
          3,
          JSON.stringify(
            code === 0 ? { status: 'Success' } : { status: 'Failure', reason: 'NonZeroExitCode', details },
          ),
        );
        socket.close(NORMAL_CLOSURE);
      });
      return;
    }
    const port = Number(searchParams.get('port'));
    this.forwarded.add(`${name}:${port}`);
    for (const stream of [0, 1]) send(stream, Buffer.of(port & 0xff, port >> 8));
    const target = connect({ port, host: container.ip, noDelay: true });
    target.on('data', (data) => send(0, data));
    target.on('error', (error) => send(1, error.message)).on('close', () => socket.close(NORMAL_CLOSURE));
    socket.on('message', (data) => target.write(data.subarray(1))).on('close', () => target.destroy());
  }
}
