import type { CommandSpec } from '../../../src/cli/app.ts';
import { describeCommand, GLOBAL_OPTIONS } from '../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../src/commands.ts';
import { anchor, code, codeBlock, page, table } from './markdown.ts';

const INTRODUCTION = `\`vlog-dr COMMAND --help\` prints the same text as this page. Results go to stdout, and progress and prompts go to stderr.
With \`--json\`, stdout holds only JSON, whose schema \`vlog-dr schema\` prints. See also [Errors and exit codes](../errors.md) and
[Configuration](../configuration.md).`;

export function commandsPage(): string {
  const commands = COMMAND_TABLE.commands.filter(({ hidden }) => !hidden);
  const index = commands.map(({ path, summary }) => [`[${code(path)}](#${anchor(path)})`, summary]);
  return page('Commands', 'src/commands.ts and the options.ts files', [
    INTRODUCTION,
    table(['Command', 'Purpose'], index),
    '## Global options',
    optionsTable(GLOBAL_OPTIONS),
    ...commands.flatMap(section),
  ]);
}

function section(spec: CommandSpec): string[] {
  const { path, args, options = [], examples = [] } = spec;
  return [
    `## ${path}`,
    `Usage: ${code([path, '[options]', args].filter(Boolean).join(' '))}`,
    describeCommand(spec),
    optionsTable(options),
    codeBlock('shell', examples),
  ];
}

function optionsTable(options: NonNullable<CommandSpec['options']>): string {
  return table(
    ['Option', 'Meaning'],
    options.map(([flags, text]) => [code(flags), text]),
  );
}
