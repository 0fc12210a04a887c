import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { realClock } from '../realClock.ts';
import { API_ADDRESS, ControlPlane } from '../remote/controlPlane.ts';
import { hasExited, output, REMOTE_BIN, startServer, stopServer, succeeds } from '../remote/processes.ts';
import { eventually } from '../restate.ts';

/** The directory in which .ci/install-kubelet puts its programs. */
const PROGRAMS = join(REMOTE_BIN, '../../kubelet');
const SCRIPT = new URL('node.sh', import.meta.url).pathname;
const NODE_NAME = 'node-1';
const DNS_ADDRESS = '10.0.0.10';
const BRIDGE = 'pods0';

/** The node has the images `vlog-dr` and `restate` under this tag. With `latest`, it would try to pull them. */
export const TAG = 'test';

/**
 * A Kubernetes cluster with one real node: a kubelet, containerd, a bridge for the pods, and CoreDNS. It runs
 * only under `.ci/with-docker`, whose images and private network it uses. No kube-proxy runs, so only
 * headless Services work, and nothing enforces network policies.
 */
export class RealCluster {
  readonly plane: ControlPlane;
  readonly #dir: string;
  #node: ChildProcess | undefined;
  #coreDns: ChildProcess | undefined;

  private constructor(plane: ControlPlane) {
    this.plane = plane;
    this.#dir = join(plane.dir, NODE_NAME);
  }

  static async start(): Promise<RealCluster> {
    if (!process.env.TEST_DOCKER_HOST_ADDRESS) throw new Error('The node runs only under .ci/with-docker.');
    for (const address of [API_ADDRESS, DNS_ADDRESS])
      await output('ip', ['address', 'replace', `${address}/32`, 'dev', 'lo']);
    // The Docker engine drops all forwarded packets except its own.
    await output('iptables', ['--insert', 'FORWARD', '--in-interface', BRIDGE, '--jump', 'ACCEPT']);
    const cluster = new RealCluster(await ControlPlane.start({ hasRealNodes: true }));
    try {
      await cluster.#start();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** The directory of the volume that `createVolume` has made for a claim. */
  volume(namespace: string, claim: string): string {
    return join(this.#dir, 'volumes', `${namespace}-${claim}`);
  }

  /**
   * Creates a claim with an empty local volume, and waits until they are bound. If the scheduler sees a pod
   * before that, it may not try the pod again for minutes.
   */
  async createVolume(namespace: string, claim: string): Promise<void> {
    const path = this.volume(namespace, claim);
    await mkdir(path);
    const isOnNode = { key: 'kubernetes.io/hostname', operator: 'In', values: [NODE_NAME] };
    await this.plane.apply({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name: `${namespace}-${claim}` },
      spec: {
        capacity: { storage: '1Gi' },
        accessModes: ['ReadWriteOnce'],
        claimRef: { namespace, name: claim },
        local: { path },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [isOnNode] }] } },
      },
    });
    await this.plane.apply({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: claim, namespace },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
    });
    const isBound = '--for=jsonpath={.status.phase}=Bound';
    await this.plane.kubectl('-n', namespace, 'wait', isBound, '--timeout=2m', `pvc/${claim}`);
  }

  /** Deletes a claim, its volume and its files. It waits until no pod uses the claim. */
  async destroyVolume(namespace: string, claim: string): Promise<void> {
    await this.plane.kubectl('-n', namespace, 'delete', `pvc/${claim}`, `pv/${namespace}-${claim}`);
    await rm(this.volume(namespace, claim), { recursive: true });
  }

  async stop(): Promise<void> {
    if (this.#node !== undefined) await stopNamespace(this.#node);
    if (this.#coreDns !== undefined) await stopServer(this.#coreDns);
    await this.plane.stop();
    // The bridge exists only if a pod has started.
    await succeeds(output('ip', ['link', 'delete', BRIDGE]));
  }

  async #start(): Promise<void> {
    for (const name of ['cni', 'volumes']) await mkdir(join(this.#dir, name), { recursive: true });
    await this.#exportImages();
    await this.#configure();
    const { env } = this.plane;
    const log = join(this.#dir, 'kubelet.log');
    const node = startServer([SCRIPT, this.#dir], log, { ...process.env, ...env, NODE_NAME });
    const coreDns = [join(PROGRAMS, 'conda/bin/coredns'), '-conf', join(this.#dir, 'Corefile')];
    this.#node = node;
    this.#coreDns = startServer(coreDns, join(this.#dir, 'coredns.log'), env);
    await eventually('a ready node', async () => {
      await realClock.sleep(1_000);
      if (hasExited(node))
        throw new Error(`The node has ended:\n${(await readFile(log, 'utf8')).slice(-3_000)}`);
      return await succeeds(this.plane.kubectl('wait', '--for=condition=Ready', `node/${NODE_NAME}`));
    });
  }

  async #exportImages(): Promise<void> {
    const pause = 'FROM debian:12-slim\nENTRYPOINT ["sleep", "infinity"]';
    await output('docker', ['build', '--quiet', '--tag', 'pause', '-'], process.env, pause);
    const names = ['pause', 'restate', 'vlog-dr'];
    for (const name of names) await output('docker', ['tag', name, `${name}:${TAG}`]);
    const file = join(this.#dir, 'images.tar');
    await output('docker', ['save', '--output', file, ...names.map((name) => `${name}:${TAG}`)]);
  }

  async #configure(): Promise<void> {
    const dir = this.#dir;
    const ipam = { type: 'host-local', subnet: '10.88.0.0/24' };
    const bridge = { type: 'bridge', bridge: BRIDGE, isDefaultGateway: true, hairpinMode: true, ipam };
    const files = {
      'cni/pods.conflist': JSON.stringify({ cniVersion: '0.4.0', name: 'pods', plugins: [bridge] }),
      'containerd.toml': `version = 2
root = "${dir}/containerd"
state = "/run/cri"
disabled_plugins = ["io.containerd.internal.v1.opt"]
grpc = { address = "/run/cri.sock" }
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:${TAG}"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "${PROGRAMS}/usr/lib/cni", conf_dir = "${dir}/cni" }
`,
      'kubelet.yaml': stringify({
        apiVersion: 'kubelet.config.k8s.io/v1beta1',
        kind: 'KubeletConfiguration',
        containerRuntimeEndpoint: 'unix:///run/cri.sock',
        cgroupDriver: 'cgroupfs',
        // The kubelet would otherwise change the kernel settings of this machine.
        protectKernelDefaults: true,
        oomScoreAdj: 0,
        failSwapOn: false,
        makeIPTablesUtilChains: false,
        volumePluginDir: join(dir, 'volume-plugins'),
        clusterDNS: [DNS_ADDRESS],
        clusterDomain: 'cluster.local',
        resolvConf: '',
        // The images cannot be pulled again, and the disk is shared with other tests.
        imageGCHighThresholdPercent: 100,
        evictionHard: {},
        authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
        authorization: { mode: 'AlwaysAllow' },
      }),
      Corefile: `. {
  bind ${DNS_ADDRESS}
  errors
  kubernetes cluster.local {
    kubeconfig ${this.plane.kubeconfig} test
  }
}
`,
    };
    for (const [name, text] of Object.entries(files)) await writeFile(join(dir, name), text);
  }
}

/** Kills the first process of the namespace. `unshare` then exits only after every pod has ended. */
async function stopNamespace(unshare: ChildProcess): Promise<void> {
  if (hasExited(unshare)) return;
  const exited = once(unshare, 'exit');
  process.kill(Number.parseInt(await output('pgrep', ['--parent', String(unshare.pid)]), 10), 'SIGKILL');
  await exited;
}
