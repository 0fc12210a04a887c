import type { V1Container, V1Pod, V1StatefulSet } from '@kubernetes/client-node';
import type { KubernetesTarget } from '../../../config/config.ts';
import { scriptText } from '../../../core/commandLine.ts';
import { ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { Runtime } from '../../../system/ports.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { Diagnosis, HostDriver, HostedServer, ServerState, StopMode, Streams } from '../driver.ts';
import { requireSuccess } from '../program.ts';
import type { KubernetesApi } from './api.ts';
import * as pods from './pods.ts';

export interface KubernetesDriverOptions extends Runtime {
  readonly api: KubernetesApi;
  readonly target: KubernetesTarget;
}

/** The kubelet updates a pod's status at any time, which makes our own update fail with a conflict. */
const UPDATING = { forMs: 60_000, everyMs: 100 };
const HELPER_STARTING = { forMs: 3 * 60_000, everyMs: 250 };
/**
 * The scheduler may only be waiting for a volume to be created or bound, so a stuck helper gets a little
 * time.
 */
const HELPER_STUCK_MS = 20_000;
const HELPER_ENDING = { forMs: 60_000, everyMs: 250 };
const SCALING = { forMs: 60 * 60_000, everyMs: 1_000 };

/**
 * The client opens exec and port-forward streams with GET. Newer API servers also require `create` for them.
 */
const PERMISSIONS = [
  ...['get', 'list', 'create', 'patch', 'delete'].map((verb) => [verb, 'pods'] as const),
  ['get', 'pods/exec'],
  ['create', 'pods/exec'],
  ['list', 'statefulsets'],
] as const;

/** Controls the pods of a StatefulSet, without changing the StatefulSet. `HOLD` in pods.ts explains how. */
export class KubernetesDriver implements HostDriver {
  readonly name = 'Kubernetes';
  readonly #context: KubernetesDriverOptions;
  readonly #api: KubernetesApi;
  #permitted: Promise<void> | undefined;

  constructor(context: KubernetesDriverOptions) {
    this.#context = context;
    this.#api = context.api;
  }

  async state(server: HostedServer): Promise<ServerState> {
    const name = pods.podName(server);
    const pod = await this.#api.pod(name);
    if (pod !== undefined) return pods.isStopped(pod) ? 'stopped' : 'running';
    return (await this.#isScaledAway(name)) ? 'stopped' : 'running';
  }

  async stop(server: HostedServer, how: StopMode): Promise<void> {
    await this.check(server);
    const name = pods.podName(server);
    await this.#update(async () => {
      const pod = await this.#api.pod(name);
      if (pod === undefined && (await this.#isScaledAway(name))) return;
      // A finalizer cannot be added to a deleted pod, so wait for its replacement.
      if (pod === undefined || (pod.metadata?.deletionTimestamp !== undefined && !pods.isHeld(pod)))
        throw problem(name, 'it is being replaced; if its machine is lost, delete the Node object');
      if (!pods.isHeld(pod))
        await this.#api.setFinalizers(pod, [...(pod.metadata?.finalizers ?? []), pods.HOLD]);
      // A grace period of zero would not wait for the kubelet to confirm that the containers have exited.
      await this.#api.deletePod(pod, how === 'at once' ? 1 : undefined);
    });
  }

  async start(server: HostedServer): Promise<void> {
    const { clock, reporter } = this.#context;
    const name = pods.podName(server);
    await this.#removeHelpers(name);
    await this.#update(async () => {
      const pod = await this.#api.pod(name);
      if (pod === undefined || !pods.isHeld(pod)) return;
      const others = (pod.metadata?.finalizers ?? []).filter((finalizer) => finalizer !== pods.HOLD);
      await this.#api.setFinalizers(pod, others);
    });
    if (!(await this.#isScaledAway(name))) return;
    reporter.note(
      `The StatefulSet of ${name} has too few replicas to run it. Raise its replicas (for Restate, ` +
        '`spec.compute.replicas` of the RestateCluster, or `replicaCount` of the Helm release). ' +
        'The run continues when you have.',
    );
    if (!(await pollUntil(clock, SCALING, async () => !(await this.#isScaledAway(name)))))
      throw problem(name, 'its StatefulSet was not scaled up within an hour');
  }

  async runScript(server: HostedServer, script: string): Promise<string> {
    const name = pods.podName(server);
    const { pod, container } = await this.findPod(name);
    if (!pods.isRunning(pod, container))
      return await this.runInHelper(pods.helperPod(pod, container), script);
    return requireSuccess(
      `sh in pod ${name}`,
      await this.#api.exec(name, container.name, ['sh', '-c', script]),
    );
  }

  /** A StatefulSet never gives up on a pod, so the server is never permanently down. */
  async diagnose(server: HostedServer): Promise<Diagnosis> {
    const name = pods.podName(server);
    const { pod, container } = await this.findPod(name);
    const log = await ignorePortError(() => this.#api.readLog(name, container.name));
    return { isDown: false, log: log ?? (pods.isRunning(pod, container) ? '' : pods.describeWaiting(pod)) };
  }

  async check(server: HostedServer): Promise<void> {
    this.#permitted ??= this.#assertPermitted();
    await this.#permitted;
    const name = pods.podName(server);
    await this.findStatefulSet(name);
    const { pod, container } = await this.findPod(name);
    const mounts = pods.listPersistentMounts(pod, container);
    const lost = server.lastingDirs?.find((path) => !mounts.some((mount) => pods.isWithin(path, mount)));
    if (lost !== undefined)
      throw problem(name, `${lost} is not on a persistent volume, so stopping the pod would delete it`);
  }

  explainStart(server: HostedServer): string {
    const command = [...pods.kubectl(this.#context.target), 'patch', 'pod', pods.podName(server)];
    return (
      'Its pod stays Terminating until a run starts it, or until you run: ' +
      `${scriptText([...command, '-p', pods.RELEASE_PATCH])}`
    );
  }

  async #assertPermitted(): Promise<void> {
    const answers = await Promise.all(PERMISSIONS.map(([verb, path]) => this.#api.isAllowed(verb, path)));
    const missing = PERMISSIONS.filter((_, index) => !answers[index]).map((pair) => pair.join(' '));
    if (missing.length > 0)
      throw new PortError('denied', {
        subject: `namespace ${this.#api.namespace}`,
        message: `these permissions are missing: ${missing.join(', ')}`,
      });
  }

  protected async runInHelper(template: V1Pod, script: string, streams: Streams = {}): Promise<string> {
    const container = this.chooseContainer(template);
    const helper = await this.#api.createPod(template);
    try {
      const name = await this.#awaitRunning(helper, container);
      const outcome = await this.#api.exec(name, container.name, ['sh', '-c', script], streams);
      return requireSuccess(`sh in pod ${name}`, outcome);
    } finally {
      // If this fails, `start` removes the helper.
      await ignorePortError(() => this.#api.deletePod(helper));
    }
  }

  protected async findPod(name: string): Promise<{ pod: V1Pod; container: V1Container }> {
    const pod = (await this.#api.pod(name)) ?? pods.podFromTemplate(await this.findStatefulSet(name), name);
    return { pod, container: this.chooseContainer(pod) };
  }

  protected chooseContainer(pod: V1Pod): V1Container {
    const container = pods.findRestateContainer(pod) ?? pod.spec?.containers[0];
    if (container === undefined) throw problem(pod.metadata?.name ?? '', 'it has no container');
    return container;
  }

  /** A pod without a StatefulSet is refused, because nothing would create it again. */
  protected async findStatefulSet(pod: string): Promise<V1StatefulSet> {
    const found = pods.findStatefulSet(await this.#api.statefulSets(), pod);
    if (found !== undefined) return found;
    const message = `no StatefulSet in namespace ${this.#api.namespace} has such a pod`;
    throw new PortError('notFound', { subject: `pod ${pod}`, message });
  }

  async #isScaledAway(pod: string): Promise<boolean> {
    return !pods.listPodNames(await this.findStatefulSet(pod)).includes(pod);
  }

  async #awaitRunning({ metadata }: V1Pod, container: V1Container): Promise<string> {
    const name = metadata?.name ?? '';
    const { clock, reporter } = this.#context;
    const stuckAt = clock.now() + HELPER_STUCK_MS;
    let isReported = false;
    const isDecided = (found: V1Pod | undefined): boolean => {
      if (found === undefined || pods.isRunning(found, container) || pods.hasEnded(found)) return true;
      if (clock.now() < stuckAt) return false;
      if (pods.isVolumeOutOfReach(found)) return true;
      if (!isReported) reporter.note(`Waiting for the helper pod ${name}: ${pods.describeWaiting(found)}`);
      isReported = true;
      return false;
    };
    const pod = await pollUntil(clock, HELPER_STARTING, () => this.#api.pod(name), isDecided);
    if (pod !== undefined && pods.isRunning(pod, container)) return name;
    throw problem(name, `the helper did not start: ${pod ? pods.describeWaiting(pod) : 'it was deleted'}`);
  }

  /** A helper of a killed run would keep the volume attached to its machine. */
  async #removeHelpers(pod: string): Promise<void> {
    const list = () => this.#api.pods(`${pods.HELPER_LABEL}=${pod}`);
    for (const helper of await list()) await this.#api.deletePod(helper);
    await pollUntil(this.#context.clock, HELPER_ENDING, list, (helpers) => helpers.every(pods.hasEnded));
  }

  #update(act: () => Promise<void>): Promise<void> {
    return retry(this.#context.clock, UPDATING, act, (error) =>
      isPortError(error, 'conflict', 'outcomeUnknown'),
    );
  }
}

function problem(pod: string, message: string): PortError {
  return new PortError('conflict', { subject: `pod ${pod}`, message });
}
