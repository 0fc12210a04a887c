import type { CommandSpec } from '../../../src/cli/app.ts';
import type { OptionSpec } from '../../../src/cli/declarations.ts';
import { groupOptions } from '../../../src/cli/optionGroups.ts';
import { describeCommand, GLOBAL_OPTIONS } from '../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { anchor, code, codeBlock, list, page } from './markdown.ts';

const INTRODUCTION = `\`vlog-dr COMMAND --help\` prints the same text as this page. Results go to stdout, and progress and prompts go to stderr.
With \`--json\`, stdout holds only JSON, whose schema \`vlog-dr schema\` prints. See also [Errors and exit codes](errors.md) and
[Configuration](configuration.md).`;

const PLAN_ONLY = ' Without --apply, it only prints the plan.';

const commands = COMMAND_TABLE.commands;

export function commandsPage(): string {
  const shared = findSharedOptions();
  return page('Commands', 'src/commandTable.ts and the options.ts files', [
    INTRODUCTION,
    listCommands(),
    '## Global options',
    list(GLOBAL_OPTIONS.map(describeOption)),
    '## Shared options',
    'Each command lists the shared options that it accepts. If those include `--apply`, the command only prints its plan without that flag.',
    list([...shared.values()]),
    ...commands.flatMap((command) => section(command, shared)),
  ]);
}

/** Links to every command, with one line for the single commands and one for each group. */
function listCommands(): string {
  const groups = new Map<string, string[]>([['', []]]);
  for (const { path } of commands) {
    const [name = path, group = ''] = path.split(' ').reverse();
    groups.set(group, [...(groups.get(group) ?? []), `[${code(name)}](#${anchor(path)})`]);
  }
  return list([...groups].map(([group, links]) => (group ? `${code(group)}: ` : '') + links.join(', ')));
}

function describeOption([flags, text]: OptionSpec): string {
  return `${code(flags)}: ${text}`;
}

/**
 * Maps the options that several commands share to their description. If a flag has several meanings, only
 * the most common one is shared, so that its name identifies it.
 */
function findSharedOptions(): Map<string, string> {
  const options = commands.flatMap((command) => command.options ?? []);
  const described = options.map(describeOption);
  const uses = (option: OptionSpec) => described.filter((other) => other === describeOption(option)).length;
  const shared = new Map<string, string>();
  for (const option of options.toSorted((a, b) => uses(b) - uses(a)))
    if (uses(option) > 2 && !shared.has(option[0])) shared.set(option[0], describeOption(option));
  return shared;
}

function listOptions(options: readonly OptionSpec[], isShared: (option: OptionSpec) => boolean): string {
  const sharedFlags = options.filter(isShared).map(([flags]) => code(flags));
  return list([
    ...options.filter((option) => !isShared(option)).map(describeOption),
    ...(sharedFlags.length > 0 ? [`[Shared](#shared-options): ${sharedFlags.join(', ')}`] : []),
  ]);
}

function section(spec: CommandSpec, shared: ReadonlyMap<string, string>): string[] {
  const { path, args, options = [], examples = [] } = spec;
  const isShared = (option: OptionSpec) => shared.get(option[0]) === describeOption(option);
  const sharedFlags = options.filter(isShared).map(([flags]) => code(flags));
  const description = describeCommand(spec);
  return [
    `## ${path}`,
    args ? `Usage: ${code(`${path} ${args}`)}` : '',
    sharedFlags.includes(code('--apply')) ? description.replace(PLAN_ONLY, '') : description,
    ...groupOptions(spec).flatMap((group) => [
      group.heading === undefined ? '' : `**${group.heading}**`,
      listOptions(group.options, isShared),
    ]),
    codeBlock('shell', examples),
  ];
}
