import type {
  HooksControl,
  KubernetesControl,
  ProcessControl,
  SystemdControl,
} from '../../../config/config.ts';
import { shellText } from '../../../core/commandLine.ts';
import type { NodeLocation } from '../cluster.ts';
import { HELPER_SECONDS, HOLD_PATCH, kubectl, podName, RELEASE_PATCH } from './drivers/kubernetes/pods.ts';
import { GRACE_SECONDS } from './drivers/nodeDriver.ts';
import { nodeHost } from './drivers/runner.ts';
import { systemctl } from './drivers/systemd.ts';

/**
 * The shell commands, ready to paste, that an operator uses to stop a node, change its directory and start it
 * again.
 */
export interface NodeCommands {
  readonly where: string;
  /** Stops the node so that it stays stopped until `start`. */
  readonly stop: readonly string[];
  readonly start: readonly string[];
  /** Wraps a shell script so that it runs with access to the stopped node's directory. */
  offline(script: string): readonly string[];
}

export function commandsFor(control: ProcessControl, node: NodeLocation): NodeCommands {
  switch (control.kind) {
    case 'systemd':
      return withSystemd(control, node);
    case 'docker':
      return withDocker(node);
    case 'kubernetes':
      return withKubernetes(control, node);
    case 'hooks':
      return withHooks(control, node);
  }
}

/** The node's data directory if the configuration names none. */
export function defaultDataDir({ kind }: ProcessControl, nodeName: string): string {
  return `${kind === 'docker' || kind === 'kubernetes' ? '/restate-data' : '/var/lib/restate'}/${nodeName}`;
}

function withSystemd(control: SystemdControl, node: NodeLocation): NodeCommands {
  return {
    where: `On the host of ${node.name}`,
    stop: [shellText(systemctl(control, node, 'stop'))],
    start: [shellText(systemctl(control, node, 'start'))],
    offline: (script) => [script],
  };
}

function withDocker({ name, container = name }: NodeLocation): NodeCommands {
  const quoted = shellText([container]);
  const inspect = (field: string) => `"$(docker inspect --format '{{${field}}}' ${quoted})"`;
  const refusal = "echo 'Not stopped: a container that was started with --rm would be deleted.'";
  return {
    where: `On the host of ${name}`,
    stop: [
      `if [ ${inspect('.HostConfig.AutoRemove')} = true ]; then ${refusal}; ` +
        `else docker stop -t ${GRACE_SECONDS} ${quoted}; fi`,
    ],
    start: [`docker start ${quoted}`],
    // Use the node's own image, because another image might have to be pulled first.
    offline: (script) => [
      `docker run --rm --volumes-from ${quoted} --user ${inspect('.Config.User')} --entrypoint ` +
        `sh ${inspect('.Image')} ${shellText(['-c', script])}`,
    ],
  };
}

/** The same method as the Kubernetes driver's. It works for Restate's operator and for its Helm chart. */
function withKubernetes(control: KubernetesControl, node: NodeLocation): NodeCommands {
  const pod = podName(node);
  const helper = `${pod}-volume`;
  const command = (...words: string[]) => shellText([...kubectl(control), ...words]);
  const container = `"$(${command('get', 'pod', pod, '-o', 'jsonpath={.spec.containers[0].name}')})"`;
  const phase = `"$(${command('get', 'pod', pod, '-o', 'jsonpath={.status.phase}')})"`;
  return {
    where: `For pod ${pod}`,
    stop: [
      '# the finalizer keeps the StatefulSet from replacing the pod',
      `${command('patch', 'pod', pod, '-p', HOLD_PATCH)} && ${command('delete', 'pod', pod, '--wait=false')}`,
      `while [ ${phase} = Running ]; do sleep 1; done`,
    ],
    start: [command('patch', 'pod', pod, '-p', RELEASE_PATCH)],
    // The copy has the pod's image, volumes, tolerations and pull secrets, but not its labels or probes.
    offline: (script) => [
      `${command('debug', pod, `--copy-to=${helper}`, '--profile=baseline')} -c ` +
        `${container} -- sleep ${HELPER_SECONDS}`,
      command('wait', '--for=condition=Ready', '--timeout=5m', `pod/${helper}`),
      command('exec', helper, '--', 'sh', '-c', script),
      command('delete', 'pod', helper, '--now'),
    ],
  };
}

/**
 * The hooks run by themselves. These commands are printed only if the status hook cannot reach a node's host.
 */
function withHooks(control: HooksControl, node: NodeLocation): NodeCommands {
  const hook = (words: readonly string[]) =>
    shellText(['env', `VLOG_DR_NODE=${node.name}`, `VLOG_DR_NODE_HOST=${nodeHost(node)}`, ...words]);
  return {
    where: `In ${control.directory}, for ${node.name}`,
    stop: [hook(control.stop)],
    start: [hook(control.start)],
    offline: (script) => [`${shellText(['printf', '%s\\n', script])} | ${hook(control.shell)}`],
  };
}
