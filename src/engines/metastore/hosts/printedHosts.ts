import type { DockerControl, KubernetesControl, SystemdControl } from '../../../config/config.ts';
import { scriptText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { listOf } from '../../../core/text.ts';
import type { Reporter } from '../../../system/ports.ts';
import { containerName } from '../../hosts/docker.ts';
import { defineHelper } from '../../hosts/dockerMember.ts';
import type { HostedServer } from '../../hosts/driver.ts';
import { podCommands } from '../../hosts/kubernetes/podCommands.ts';
import { podName } from '../../hosts/kubernetes/pods.ts';
import { commandsFor } from '../../hosts/printedCommands.ts';
import { serverHost } from '../../hosts/runner.ts';
import { unitCommand } from '../../hosts/systemd.ts';
import type { Expectation, MemberHost } from '../admin.ts';
import { type Guard, guardScript } from './guardScript.ts';
import { checkInput, checkMounts, guessOwner, installScript } from './installScript.ts';
import { findExpectation, findMember, type HostRun, type MemberHosts } from './memberHosts.ts';
import type { MemberProduct, NewData } from './product.ts';

/** The operator needs time to read the instructions, reach the hosts and copy files. */
const PATIENCE_MS = 60 * 60_000;

type PrintedControl = SystemdControl | DockerControl | KubernetesControl;

/** Prints the commands that replace a member. The caller waits until it sees their effect. */
export class PrintedHosts<Member extends { readonly name: string }> implements MemberHosts {
  readonly controlledBy = 'operator';
  readonly #control: PrintedControl;
  readonly #product: MemberProduct<Member>;
  readonly #members: readonly Member[];
  readonly #reporter: Reporter;

  constructor(
    control: PrintedControl,
    product: MemberProduct<Member>,
    members: readonly Member[],
    reporter: Reporter,
  ) {
    this.#control = control;
    this.#product = product;
    this.#members = members;
    this.#reporter = reporter;
  }

  async inspect(): Promise<readonly MemberHost[]> {
    const control = this.#control;
    return this.#members.map((member) => {
      const server = this.#product.locate(member);
      const { dataDir, logDir } = this.#product.assumeLayout(member);
      const head = { name: member.name, host: serverHost(server), service: nameService(control, server) };
      return { ...head, state: 'unchecked', ...omitUndefined({ dataDir, logDir }) };
    });
  }

  async replace(name: string, data: NewData, run: HostRun): Promise<undefined> {
    const { runId } = run;
    const [control, product] = [this.#control, this.#product];
    const member = findMember(this.#members, name);
    const server = product.locate(member);
    const user =
      control.kind === 'systemd'
        ? `"$(${unitCommand(control, server)('show', '-p', 'User', '--value')})"`
        : '""';
    const installation: Guard = {
      product,
      name,
      runId,
      data,
      layout: product.assumeLayout(member),
      directories: product.findDirectories(member),
      owner: guessOwner(user, product.account),
      expected: findExpectation(run, name),
      checks: await this.#listChecks(member, data, findExpectation(run, name)),
      isPasted: true,
    };
    const script = await installScript(installation);
    const remarks = [
      `Stop ${name}, rename its old data to ${product.stateDir}.${runId}.old, install the new data, and start it.`,
      ...data.remarks,
      // Without line editing, a terminal cuts a line off after 4,095 characters.
      'Use bash, because the line is long. It is safe to run these commands again.',
    ].map((remark) => `# ${remark}`);
    const lines =
      control.kind === 'systemd'
        ? withSystemd(control, server, script, installation)
        : control.kind === 'docker'
          ? withDocker(control, server, script, installation)
          : withKubernetes(control, server, script, installation);
    const where = control.kind === 'systemd' && !control.userUnit ? ', as root' : '';
    this.#reporter.note(
      [`${commandsFor(control, server).where} (${server.address})${where}:`, ...remarks, ...lines].join(
        '\n    ',
      ),
    );
  }

  async #listChecks(
    member: Member,
    { input }: NewData,
    { otherVoters: others }: Expectation,
  ): Promise<string[]> {
    const [control, product] = [this.#control, this.#product];
    const checks = [
      'PATH=$PATH:/usr/local/bin',
      ...product.checkSettings(member, others && { members: this.#members, others }),
      checkMounts(product.stateDir),
      ...(input === undefined ? [] : product.toolChecks),
    ];
    if (control.kind !== 'systemd')
      return listOf(
        ...DESCRIBE_CONTAINER,
        ...checks,
        ...CHECK_VOLUMES,
        control.kind === 'docker' && input !== undefined && (await checkInput(input.path, '&0')),
      );
    return [
      ...describeUnit(unitCommand(control, product.locate(member))('show')),
      ...checks,
      ...(input === undefined ? [] : [await checkInput(input.path, input.copiedTo)]),
    ];
  }

  patience(name: string): ReturnType<MemberHosts['patience']> {
    const { log } = commandsFor(this.#control, this.#product.locate(findMember(this.#members, name)));
    return {
      forMs: PATIENCE_MS,
      advice: `If you have run the commands for ${name}, \`${log}\` shows its errors.`,
    };
  }
}

function nameService(control: PrintedControl, server: HostedServer): string {
  if (control.kind === 'systemd') return `the unit ${server.unit ?? control.unit}`;
  return control.kind === 'docker' ? `the container ${containerName(server)}` : `the pod ${podName(server)}`;
}

/** A unit that starts a script or a container instead of the program shows no reliable settings. */
function describeUnit(show: string): string[] {
  const files = 'cat /dev/null $(show EnvironmentFiles | cut -d" " -f1) 2>/dev/null || :';
  return [
    `show() { ${show} 2>/dev/null | sed -n "s/^$1=//p"; }`,
    'command_line=$(show ExecStart)',
    'settings() { echo "$command_line" | grep -q "path=[^ ]*/$1 " || return 0; ' +
      `show Environment; ${files}; echo "$command_line"; }`,
  ];
}

/** A helper gets the member's command line as an argument, and a helper pod also has its variables. */
const DESCRIBE_CONTAINER = ['settings() { env | grep -i "^$1"_ || :; echo "$command_line"; }'];

/** Files outside a volume would disappear with the helper. */
const CHECK_VOLUMES = [
  `for dir in "$data" \${logs:+"$logs"}; do mount=$(readlink -f "$dir" || echo "$dir")`,
  'until grep -qF " $mount " /proc/mounts; do mount=$(dirname "$mount")',
  `[ \${#mount} -gt 1 ] || fail "$dir is not on a volume; set the directories of this member, and plan again"`,
  'done',
  'done',
];

/** A shell continues with the next pasted line after an error, so the commands form a single line. */
function withSystemd(
  control: SystemdControl,
  server: HostedServer,
  script: string,
  installation: Guard,
): string[] {
  const { input } = installation.data;
  const unit = unitCommand(control, server);
  const install = scriptText(['sh', '-ec', script]) + (input === undefined ? '' : ` <${input.copiedTo}`);
  // A service that has failed repeatedly cannot be started until it is reset.
  const start = `{ ${unit('start', '--no-block')} || { ${unit('reset-failed')} && ${unit('start', '--no-block')}; }; }`;
  const guard = scriptText(['sh', '-ec', guardScript(installation)]);
  const commands = [guard, unit('stop'), install, unit('enable'), start].join(' && ');
  return input === undefined ? [commands] : [`# First, ${input.instruction}.`, commands];
}

function withDocker(control: DockerControl, server: HostedServer, script: string, guard: Guard): string[] {
  const { input } = guard.data;
  const file = input?.copiedTo ?? '/dev/null';
  const container = scriptText([containerName(server)]);
  const inspect = (template: string): string => `docker container inspect -f '${template}' ${container}`;
  // The other variables may hold secrets, which must not appear in a command line.
  const paths = `${inspect('{{range .Config.Env}}{{println .}}{{end}}')} | grep -E '^[A-Z_]*_(DIR|FILE|FORCE_NEW_CLUSTER)='`;
  const checks = [
    ...(guard.checks ?? []),
    '[ "$3" = false ] || fail "stopping would delete this container (--rm)"',
  ];
  const check = `set -e; command_line=$1; SET_ASIDE=$2; ${guardScript({ ...guard, checks })}`;
  const commands = [
    `${scriptText(['helper', check])} "$(${paths}; ${inspect('{{join .Args " "}}')})" "$SET_ASIDE" ` +
      `"$(${inspect('{{.HostConfig.AutoRemove}}')})" <${file}`,
    `docker stop -t 0 ${container}`,
    `${scriptText(['helper', `set -e; ${script}`])} <${file}`,
    `docker start ${container}`,
  ];
  const line = `(${defineHelper(control, server)}; ${commands.join(' && ')})`;
  return input === undefined ? [line] : [`# First, ${input.instruction}.`, line];
}

/** The helper pod shares the member's node, because most volumes can be attached to only one node. */
function withKubernetes(
  control: KubernetesControl,
  server: HostedServer,
  script: string,
  guard: Guard,
): string[] {
  const pod = podCommands(control, server);
  const check = `set -e; command_line=$1; SET_ASIDE=$2; ${guardScript(guard)}`;
  const commands = [
    ...pod.createHelper('same node'),
    `${pod.runInHelper(check)} sh ${pod.commandLine} "$SET_ASIDE"`,
    ...pod.stop,
    pod.runInHelper(`set -e; ${script}`, guard.data.input?.path),
    pod.start,
  ];
  return [`(${scriptText(['trap', pod.deleteHelper, 'EXIT'])}; ${commands.join(' && ')})`];
}
