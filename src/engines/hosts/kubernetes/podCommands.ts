import type { KubernetesControl } from '../../../config/config.ts';
import { scriptText } from '../../../core/commandLine.ts';
import type { HostedServer } from '../driver.ts';
import { HELPER_SECONDS, HOLD_PATCH, kubectl, podName, RELEASE_PATCH } from './pods.ts';

type HelperPlacement = 'any node' | 'same node';

/** The `kubectl` commands for one pod, as an operator pastes them into a shell. */
export interface PodCommands {
  readonly stop: readonly string[];
  readonly start: string;
  readonly log: string;
  /** A shell word that expands to the command and the arguments of the pod's container. */
  readonly commandLine: string;
  /** The helper is a copy of the pod and its first container, without the labels and probes. */
  createHelper(placement?: HelperPlacement): readonly string[];
  /** `script` is a shell word. */
  runInHelper(script: string, inputFile?: string): string;
  readonly deleteHelper: string;
}

export function podCommands(control: KubernetesControl, server: HostedServer): PodCommands {
  const pod = podName(server);
  const helper = `${pod}-volume`;
  const command = (...words: string[]): string => scriptText([...kubectl(control), ...words]);
  const read = (template: string): string =>
    `"$(${command('get', 'pod', pod, '-o', `jsonpath=${template}`)})"`;
  return {
    stop: [
      `${command('patch', 'pod', pod, '-p', HOLD_PATCH)} && ${command('delete', 'pod', pod, '--wait=false')}`,
      `while [ ${read('{.status.phase}')} = Running ]; do sleep 1; done`,
    ],
    start: command('patch', 'pod', pod, '-p', RELEASE_PATCH),
    log: command('logs', '--tail=20', pod),
    commandLine: read('{.spec.containers[0].command[*]} {.spec.containers[0].args[*]}'),
    createHelper: (placement = 'any node') => [
      [
        command('get', 'pod', pod, '-o', 'json'),
        command(
          'patch',
          '--local',
          '-f',
          '-',
          '-o',
          'json',
          '--type=json',
          '-p',
          helperPatch(helper, placement, control.helperImage),
        ),
        command('create', '-f', '-'),
      ].join(' | '),
      command('wait', '--for=condition=Ready', '--timeout=5m', `pod/${helper}`),
    ],
    runInHelper: (script, inputFile) =>
      inputFile === undefined
        ? `${command('exec', helper, '--', 'sh', '-c')} ${script}`
        : `${command('exec', '-i', helper, '--', 'sh', '-c')} ${script} < ${scriptText([inputFile])}`,
    deleteHelper: command('delete', 'pod', helper, '--now'),
  };
}

/**
 * The JSON patch that turns a pod into its helper. `kubectl debug` cannot make this copy, because it replaces
 * the container's security context. The helper would run as another user, or be refused by the namespace.
 */
function helperPatch(name: string, placement: HelperPlacement, image: string | undefined): string {
  const container = '/spec/containers/0';
  // Unlike `remove`, adding null does not fail if the field is absent.
  const set = (path: string, value: unknown): object => ({ op: 'add', path, value });
  return JSON.stringify([
    set('/metadata', { name }),
    set('/spec/ephemeralContainers', null),
    ...(placement === 'same node' ? [] : [set('/spec/nodeName', null)]),
    { op: 'move', from: container, path: '/first' },
    set('/spec/containers', []),
    { op: 'move', from: '/first', path: container },
    set(`${container}/command`, ['sleep', String(HELPER_SECONDS)]),
    ...['args', 'startupProbe', 'readinessProbe', 'livenessProbe'].map((field) =>
      set(`${container}/${field}`, null),
    ),
    ...(image === undefined ? [] : [set(`${container}/image`, image)]),
  ]);
}
