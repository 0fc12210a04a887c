import type { HooksControl, KubernetesControl, ProcessControl, SystemdControl } from '../../config/config.ts';
import { scriptText, shellText } from '../../core/commandLine.ts';
import { GRACE_SECONDS, type HostedServer } from './driver.ts';
import { podCommands } from './kubernetes/podCommands.ts';
import { podName } from './kubernetes/pods.ts';
import { serverHost } from './runner.ts';
import { unitCommand } from './systemd.ts';

/**
 * The shell commands, ready to paste, that an operator uses to stop a server, change its directory and start it
 * again.
 */
export interface HostCommands {
  readonly where: string;
  /** Stops the server so that it stays stopped until `start`. */
  readonly stop: readonly string[];
  readonly start: readonly string[];
  /** Wraps a shell script so that it runs with access to the stopped server's directory. */
  offline(script: string): readonly string[];
  /** Shows the server's last errors. */
  readonly log?: string;
}

export function commandsFor(control: ProcessControl, server: HostedServer): HostCommands {
  switch (control.kind) {
    case 'systemd':
      return withSystemd(control, server);
    case 'docker':
      return withDocker(server);
    case 'kubernetes':
      return withKubernetes(control, server);
    case 'hooks':
      return withHooks(control, server);
  }
}

function withSystemd(control: SystemdControl, server: HostedServer): HostCommands {
  const systemctl = unitCommand(control, server);
  const scope = control.userUnit ? ['--user'] : [];
  return {
    where: `On the host of ${server.name}`,
    stop: [systemctl('stop')],
    start: [systemctl('start')],
    offline: (script) => [script],
    log: shellText(['journalctl', ...scope, '-n', '20', '-u', server.unit ?? control.unit]),
  };
}

function withDocker({ name, container = name }: HostedServer): HostCommands {
  const quoted = scriptText([container]);
  const inspect = (field: string) => `"$(docker inspect --format '{{${field}}}' ${quoted})"`;
  const refusal = "echo 'Not stopped: a container that was started with --rm would be deleted.'";
  return {
    where: `On the host of ${name}`,
    stop: [
      `if [ ${inspect('.HostConfig.AutoRemove')} = true ]; then ${refusal}; ` +
        `else docker stop -t ${GRACE_SECONDS} ${quoted}; fi`,
    ],
    start: [`docker start ${quoted}`],
    log: shellText(['docker', 'logs', '--tail', '20', container]),
    // Use the server's own image, because another image might have to be pulled first.
    offline: (script) => [
      `docker run --rm --volumes-from ${quoted} --user ${inspect('.Config.User')} --entrypoint ` +
        `sh ${inspect('.Image')} ${scriptText(['-c', script])}`,
    ],
  };
}

/** The same method as the Kubernetes driver's. It works for Restate's operator and for its Helm chart. */
function withKubernetes(control: KubernetesControl, server: HostedServer): HostCommands {
  const pod = podCommands(control, server);
  return {
    where: `For pod ${podName(server)}`,
    stop: ['# the finalizer keeps the StatefulSet from replacing the pod', ...pod.stop],
    start: [pod.start],
    offline: (script) => [...pod.createHelper(), pod.runInHelper(scriptText([script])), pod.deleteHelper],
    log: pod.log,
  };
}

/**
 * The hooks run by themselves. These commands are printed only if the status hook cannot reach a server's host.
 */
function withHooks(control: HooksControl, server: HostedServer): HostCommands {
  const hook = (words: readonly string[]) =>
    scriptText(['env', `VLOG_DR_NODE=${server.name}`, `VLOG_DR_NODE_HOST=${serverHost(server)}`, ...words]);
  return {
    where: `In ${control.directory}, for ${server.name}`,
    stop: [hook(control.stop)],
    start: [hook(control.start)],
    offline: (script) => [`${scriptText(['printf', '%s\\n', script])} | ${hook(control.shell)}`],
  };
}
