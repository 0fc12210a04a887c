import type { V1Container, V1Pod } from '@kubernetes/client-node';
import { PortError } from '../../../core/errors.ts';
import type { HostedServer, MemberDriver, Service, Streams } from '../driver.ts';
import { splitWords } from '../systemdService.ts';
import { KubernetesDriver, type KubernetesDriverOptions } from './driver.ts';
import * as pods from './pods.ts';

/** Controls the pods of a StatefulSet that runs etcd or ZooKeeper. */
export class KubernetesMemberDriver extends KubernetesDriver implements MemberDriver {
  readonly #helperImage: string | undefined;

  constructor(context: KubernetesDriverOptions, helperImage: string | undefined) {
    super(context);
    this.#helperImage = helperImage;
  }

  override runScript(server: HostedServer, script: string): Promise<string> {
    return this.#runInHelper(server, script, {});
  }

  async transfer(server: HostedServer, script: string, streams: Streams): Promise<void> {
    await this.#runInHelper(server, script, streams);
  }

  /** The next pod is made from the StatefulSet's template, which may differ from the pod that exists. */
  async describe(server: HostedServer): Promise<Service> {
    const name = pods.podName(server);
    const statefulSet = await this.findStatefulSet(name);
    const pod = pods.podFromTemplate(statefulSet, name);
    const container = this.chooseContainer(pod);
    if (statefulSet.spec?.podManagementPolicy !== 'Parallel' && container.readinessProbe !== undefined)
      throw new PortError('conflict', {
        subject: `pod ${name}`,
        message:
          'its StatefulSet starts a pod only when the previous one is ready, and a member is ready only ' +
          'when a majority runs. It needs `podManagementPolicy: Parallel`',
      });
    const env = pods.readVariables(pod, container);
    // The command is often a shell script in a single word.
    const args = [...(container.command ?? []), ...(container.args ?? [])]
      .flatMap((word) => splitWords(word.replaceAll('\\\n', ' ')))
      .map((word) => word.replace(/\$[({]?(\w+)[)}]?/g, (reference, variable) => env[variable] ?? reference));
    return {
      label: `the pod ${name}`,
      configured: [{ args, env, cwd: container.workingDir ?? '/' }],
      running: [],
    };
  }

  /** A StatefulSet always replaces its pods, so there is nothing to enable. */
  enable(server: HostedServer): Promise<void> {
    return this.start(server);
  }

  protected override chooseContainer(pod: V1Pod): V1Container {
    const named = pod.spec?.containers.find(({ name }) => name === 'etcd' || name === 'zookeeper');
    return named ?? super.chooseContainer(pod);
  }

  /**
   * A member's own container is of no use here: without a majority it may exit at any moment, and etcd's
   * official image has no shell.
   */
  async #runInHelper(server: HostedServer, script: string, streams: Streams): Promise<string> {
    const { pod, container } = await this.findPod(pods.podName(server));
    const image = this.#helperImage === undefined ? {} : { image: this.#helperImage };
    const helper = pods.helperPod(pod, { ...container, ...image }, { hasConfigMaps: true });
    return await this.runInHelper(helper, script, streams);
  }
}
