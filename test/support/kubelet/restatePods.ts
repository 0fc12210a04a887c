import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { METADATA_DIRECTORY } from '../../../src/engines/restate/nodes/dataLayout.ts';
import { HttpApi, type HttpRequest } from '../../../src/lab/sandbox/restate/http.ts';
import type { Outside } from '../containers/outside.ts';
import { realClock } from '../realClock.ts';
import { succeeds } from '../remote/processes.ts';
import { PODS, restateObjects } from '../remote/restateOnKubernetes.ts';
import { eventually } from '../restate.ts';
import { type RealCluster, TAG } from './node.ts';

export const KEYS = [...'abcdef'];

/**
 * A StatefulSet of three Restate pods with local volumes, and a counter service. The pods run as an
 * unprivileged user with a read-only root, and their namespace enforces the `restricted` standard.
 */
export class RestatePods {
  readonly namespace: string;
  readonly #cluster: RealCluster;
  readonly #outside: Outside;
  #turn = 0;

  constructor(namespace: string, cluster: RealCluster, outside: Outside) {
    this.namespace = namespace;
    this.#cluster = cluster;
    this.#outside = outside;
  }

  kubectl(...args: string[]): Promise<string> {
    return this.#cluster.plane.kubectl('-n', this.namespace, ...args);
  }

  /** Starts the nodes on new, empty volumes. They do not provision a cluster. */
  async startEmpty(): Promise<void> {
    await this.#cluster.plane.apply(restrictedNamespace(this.namespace));
    for (const pod of PODS) await this.#cluster.createVolume(this.namespace, `storage-${pod}`);
    await this.#cluster.plane.apply(...this.#listObjects());
    await this.awaitNodes();
  }

  async provision(): Promise<void> {
    await this.#restatectl('provision', '--yes', '--num-partitions=2', '--replication=2');
    await this.#ask(9070, { path: '/deployments', body: { uri: this.#outside.service, force: true } });
    await eventually('three members of the metadata store', async () => {
      await realClock.sleep(1_000);
      return (await this.#restatectl('metadata-server', 'list-servers')).match(/ Member /g)?.length === 3;
    });
  }

  /** Adds one to every counter, and returns the new values. */
  add(): Promise<number[]> {
    const idempotencyKey = String(this.#turn++);
    return Promise.all(
      KEYS.map((key) => this.#ask<number>(8080, { path: `/counter/${key}/add`, idempotencyKey })),
    );
  }

  /** Registers another release of the application, which needs a working metadata store. */
  async register(release: string): Promise<void> {
    await this.#ask(9070, { path: '/deployments', body: { uri: `${this.#outside.service}/${release}` } });
  }

  directory(pod: string): string {
    return join(this.#cluster.volume(this.namespace, `storage-${pod}`), pod);
  }

  /** Takes away the pods' copies of the metadata store, and kills the pods. The StatefulSet replaces them. */
  async loseMetadata(...pods: string[]): Promise<void> {
    for (const pod of pods)
      await rename(
        join(this.directory(pod), METADATA_DIRECTORY),
        join(this.#cluster.plane.dir, `${pod}.lost`),
      );
    await this.kubectl('delete', 'pod', '--now', ...pods);
    await this.awaitNodes();
  }

  /** Deletes the StatefulSet, its pods and all their volumes. */
  async loseEverything(): Promise<void> {
    await this.kubectl('delete', 'statefulset/restate', '--cascade=foreground');
    for (const pod of PODS) await this.#cluster.destroyVolume(this.namespace, `storage-${pod}`);
  }

  /** Lists each pod's name, phase and finalizers. */
  async listPods(): Promise<string[]> {
    const { items } = JSON.parse(await this.kubectl('get', 'pods', '-o', 'json'));
    return items.map(({ metadata, status }) =>
      [metadata.name, status.phase, ...(metadata.finalizers ?? [])].join(' '),
    );
  }

  async awaitNodes(): Promise<void> {
    await eventually('the Restate pods', async () => {
      await realClock.sleep(1_000);
      return await succeeds(
        this.kubectl('wait', '--for=condition=Ready', ...PODS.map((pod) => `pod/${pod}`)),
      );
    });
  }

  #restatectl(...args: string[]): Promise<string> {
    return this.kubectl('exec', 'restate-0', '--', 'restatectl', ...args);
  }

  /** A recreated pod has a new address, so the addresses are read for each request. */
  async #ask<T>(port: number, request: HttpRequest): Promise<T> {
    const addresses = await this.kubectl('get', 'pods', ...PODS, '-o', 'jsonpath={.items[*].status.podIP}');
    const api = new HttpApi(() => addresses.split(' ').map((ip) => `http://${ip}:${port}`), realClock);
    return await api.require<T>(request).finally(() => api.close());
  }

  #listObjects(): object[] {
    const { namespace } = this;
    const { store, credentials } = this.#outside;
    const snapshots = {
      ...credentials,
      DESTINATION: `s3://snapshots/${namespace}`,
      AWS_ENDPOINT_URL: store,
      AWS_ALLOW_HTTP: 'true',
      AWS_REGION: 'us-east-1',
    };
    const [, ...workload] = restateObjects(namespace, 'operator', {
      settings: {
        AWS_EC2_METADATA_DISABLED: 'true',
        RESTATE_LOG_FORMAT: 'compact',
        RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE: '256 MiB',
        ...Object.fromEntries(
          Object.entries(snapshots).map(([name, value]) => [`RESTATE_WORKER__SNAPSHOTS__${name}`, value]),
        ),
      },
      container: {
        image: `restate:${TAG}`,
        readinessProbe: { tcpSocket: { port: 5122 }, periodSeconds: 1 },
        securityContext: {
          allowPrivilegeEscalation: false,
          readOnlyRootFilesystem: true,
          capabilities: { drop: ['ALL'] },
        },
      },
      pod: {
        imagePullSecrets: [],
        securityContext: {
          runAsNonRoot: true,
          runAsUser: 1000,
          runAsGroup: 3000,
          fsGroup: 2000,
          seccompProfile: { type: 'RuntimeDefault' },
        },
      },
    });
    const headless = {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'restate-cluster', namespace },
      spec: {
        clusterIP: 'None',
        publishNotReadyAddresses: true,
        selector: { 'app.kubernetes.io/name': 'restate' },
        ports: [{ name: 'node', port: 5122 }],
      },
    };
    return [headless, ...workload];
  }
}

export function restrictedNamespace(name: string): object {
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } };
}
