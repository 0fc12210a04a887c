import { basename, join } from 'node:path';
import { shellText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { listOf } from '../../../core/text.ts';
import { replaceFileAt } from '../../../system/files.ts';
import type { Reporter } from '../../../system/ports.ts';
import { containerName } from '../../hosts/docker.ts';
import type { HostedServer } from '../../hosts/driver.ts';
import { podName } from '../../hosts/kubernetes/pods.ts';
import { commandsFor } from '../../hosts/printedCommands.ts';
import { serverHost } from '../../hosts/runner.ts';
import { unitCommand } from '../../hosts/systemd.ts';
import type { Expectation, MemberHost } from '../admin.ts';
import type { Guard } from './guardScript.ts';
import { checkInput, checkMounts, guessOwner } from './installScript.ts';
import { findExpectation, findMember, type HostRun, type MemberHosts } from './memberHosts.ts';
import { operatorScript, type PrintedControl } from './operatorScript.ts';
import type { MemberProduct, NewData } from './product.ts';

/** The operator needs time to read the instructions, reach the hosts and copy files. */
const PATIENCE_MS = 60 * 60_000;

/** Writes a script that replaces a member, and asks the operator to run it. The caller waits for its effect. */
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
      isByHand: true,
    };
    const script = join(run.dir, `replace-${name}-${runId}.sh`);
    await replaceFileAt(script, await operatorScript(control, server, installation));
    // `kubectl` runs on this machine.
    const copies = control.kind === 'kubernetes' ? [] : listOf(script, data.input);
    const remarks = listOf(
      `The script checks the host, stops ${name}, renames its old data to *.old,`,
      `installs the new data, and starts ${name}. It is safe to run it again.`,
      ...data.remarks,
      copies.length > 0 && 'First, copy from this machine to the current directory on that host:',
      ...copies.map((path) => `  ${shellText([path])}`),
    );
    const account = control.kind === 'systemd' && !control.userUnit ? ', as root' : '';
    this.#reporter.note(
      [
        `${commandsFor(control, server).where} (${server.address})${account}:`,
        ...remarks.map((remark) => `# ${remark}`),
        shellText(['sh', copies.length > 0 ? basename(script) : script]),
      ].join('\n    '),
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
    const checkCopy = control.kind !== 'kubernetes' && input !== undefined && (await checkInput(input, '&0'));
    return control.kind === 'systemd'
      ? listOf(...describeUnit(unitCommand(control, product.locate(member))('show')), ...checks, checkCopy)
      : listOf(...DESCRIBE_CONTAINER, ...checks, ...CHECK_VOLUMES, checkCopy);
  }

  patience(name: string): ReturnType<MemberHosts['patience']> {
    const { log } = commandsFor(this.#control, this.#product.locate(findMember(this.#members, name)));
    return {
      forMs: PATIENCE_MS,
      advice: `If you have run the script for ${name}, \`${log}\` shows its errors.`,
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
