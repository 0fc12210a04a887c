import { basename } from 'node:path';
import type { DockerControl, KubernetesControl, SystemdControl } from '../../../config/config.ts';
import { scriptText } from '../../../core/commandLine.ts';
import { containerName } from '../../hosts/docker.ts';
import { defineHelper } from '../../hosts/dockerMember.ts';
import type { HostedServer } from '../../hosts/driver.ts';
import { podCommands } from '../../hosts/kubernetes/podCommands.ts';
import { unitCommand } from '../../hosts/systemd.ts';
import { type Guard, guardScript } from './guardScript.ts';
import { installScript } from './installScript.ts';
import { VOTERS_COMPARED } from './voterHosts.ts';

export type PrintedControl = SystemdControl | DockerControl | KubernetesControl;

/**
 * Returns the script with which an operator replaces a member. Plain commands cannot do that safely: vlog-dr has not
 * seen the host, so the checks must run there, and a shell continues with the next pasted line after a failed one.
 */
export async function operatorScript(
  control: PrintedControl,
  server: HostedServer,
  guard: Guard,
): Promise<string> {
  const { name, runId, data } = guard;
  // The checks and the installation are kept as text, because they may have to run in a helper container.
  const define = (script: string, commands: readonly string[]): string[] => [
    `print_${script}() { cat <<'END_${runId}'`,
    'set -e',
    ...commands,
    `END_${runId}`,
    '}',
    `${script}=$(print_${script})`,
  ];
  return [
    '#!/bin/sh',
    `# Gives ${name} its new data in run ${runId} of vlog-dr. It deletes no old data, and is safe to run again.`,
    'set -e',
    'set_aside=; compared=',
    'while [ $# -gt 0 ]; do case "$1 $2" in',
    `  '--set-aside ${name}') set_aside=${name}; shift 2;;`,
    `  '${VOTERS_COMPARED} '*) compared=yes; shift;;`,
    `  *) echo "usage: sh $0 [--set-aside ${name}] [${VOTERS_COMPARED}]" >&2; exit 2;;`,
    'esac; done',
    'cd "$(dirname "$0")"',
    '',
    '# These checks change nothing. They fail unless the host is as the plan has assumed.',
    ...define('checks', ['set_aside=$1', 'compared=$2', 'command_line=$3', ...guardScript(guard)]),
    '',
    '# This renames the old data of the stopped member, and puts the new data in its place.',
    ...define('installation', await installScript(guard)),
    '',
    '# The script starts here, and ends at the first command that fails.',
    ...listSteps(control, server, data.input),
    `echo "${name} has its new data, and is starting. Go back to vlog-dr."`,
    '',
  ].join('\n');
}

function listSteps(control: PrintedControl, server: HostedServer, input: string | undefined): string[] {
  if (control.kind === 'kubernetes') return withKubernetes(control, server, input);
  const copy = scriptText([input === undefined ? '/dev/null' : basename(input)]);
  return [
    `[ -r ${copy} ] || { echo Copy ${copy} into the directory of this script. >&2; exit 1; }`,
    ...(control.kind === 'systemd' ? withSystemd(control, server, copy) : withDocker(control, server, copy)),
  ];
}

function withSystemd(control: SystemdControl, server: HostedServer, input: string): string[] {
  const unit = unitCommand(control, server);
  return [
    `sh -c "$checks" sh "$set_aside" "$compared" <${input}`,
    unit('stop'),
    `sh -c "$installation" <${input}`,
    unit('enable'),
    '# A service that has failed repeatedly cannot be started until it is reset.',
    `${unit('start', '--no-block')} || { ${unit('reset-failed')}; ${unit('start', '--no-block')}; }`,
  ];
}

function withDocker(control: DockerControl, server: HostedServer, input: string): string[] {
  const container = scriptText([containerName(server)]);
  const inspect = (template: string): string => `docker container inspect -f '${template}' ${container}`;
  return [
    defineHelper(control, server),
    `removes=$(${inspect('{{.HostConfig.AutoRemove}}')})`,
    '[ "$removes" = false ] || { echo "stopping would delete this container (--rm)" >&2; exit 1; }',
    '# The other variables may hold secrets, which must not appear in a command line.',
    `paths=$(${inspect('{{range .Config.Env}}{{println .}}{{end}}')} | grep -E '^[A-Z_]*_(DIR|FILE|FORCE_NEW_CLUSTER)=' || :)`,
    `helper "$checks" "$set_aside" "$compared" "$(echo "$paths"; ${inspect('{{join .Args " "}}')})" <${input}`,
    `docker stop -t 0 ${container}`,
    `helper "$installation" <${input}`,
    `docker start ${container}`,
  ];
}

/** The helper pod shares the member's node, because most volumes can be attached to only one node. */
function withKubernetes(
  control: KubernetesControl,
  server: HostedServer,
  input: string | undefined,
): string[] {
  const pod = podCommands(control, server);
  return [
    scriptText(['trap', pod.deleteHelper, 'EXIT']),
    ...pod.createHelper('same node'),
    `${pod.runInHelper('"$checks"')} sh "$set_aside" "$compared" ${pod.commandLine}`,
    // `set -e` ignores a failure before `&&`.
    ...pod.stop.map((command) => `${command} || exit`),
    pod.runInHelper('"$installation"', input),
    pod.start,
  ];
}
