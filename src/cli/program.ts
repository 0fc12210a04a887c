import { Command, CommanderError, Option, type OutputConfiguration } from 'commander';
import { shellText } from '../core/commandLine.ts';
import { EXIT, type ExitCode } from '../core/errorCatalogue.ts';
import { DrError, usageError } from '../core/errors.ts';
import type { CommandSpec, CommandTable } from './app.ts';
import type { OptionSpec } from './declarations.ts';
import { groupOptions } from './optionGroups.ts';
import { Options, toFlag } from './options.ts';
import { type KnowsEngine, warnOfOtherEngine } from './otherEngine.ts';

/** Flags that every command accepts, before or after its name. */
export const GLOBAL_OPTIONS = [
  ['--config <FILE>', 'the configuration file (default: ./vlog-dr.yaml)'],
  ['--cluster <NAME>', 'the cluster to use, if the file describes several'],
  ['--state-dir <DIR>', 'the directory for run records, plans and locks'],
  ['--chain-cache <DIR>', 'the directory for cached chains, which allow appends while the MetaStore is down'],
  ['--repository <URL>', 'the backup repository: s3://, gs://, az:// or file:///'],
  ['--metastore <URL>', 'use this MetaStore instead of the configured one'],
  ['--request-timeout <MS>', 'the timeout for each request to a server'],
  ['--token-file <FILE>', 'the file with the bearer token for the servers'],
  ['--json', 'print the result as JSON'],
  ['--yes', 'skip the confirmation prompt; this never accepts a loss or another risk'],
  ['--no-input', 'never prompt; fail and name the missing flag instead'],
  ['--verbose', 'show more detail, including the causes and stacks of errors'],
] as const;

declare module '../core/commandPaths.ts' {
  interface Declarations {
    readonly global: { readonly options: typeof GLOBAL_OPTIONS };
  }
}

const QUANTITIES = 'Durations and sizes accept units: 90s, 1.5h, 30d, 1w; 512KiB, 50MB.';

export interface Invocation<A> {
  readonly spec: CommandSpec<A>;
  readonly args: readonly string[];
  readonly options: Options<never>;
  /** All option values as commander parsed them, including the global flags. */
  readonly values: Readonly<Record<string, unknown>>;
}

/** Texts that commander itself prints (help, version), and the command to run, if one was asked for. */
interface ParsedCommandLine<A> {
  readonly printed: string;
  readonly invocation?: Invocation<A>;
}

/** Throws `E_USAGE` for an invalid command line. Does not run the command. */
export function parseCommandLine<A>(
  table: CommandTable<A>,
  argv: readonly string[],
  about: { readonly version: string; readonly columns: number },
): ParsedCommandLine<A> {
  // No shell passes a NUL or a lone surrogate, and no path or URL may contain one.
  if (argv.some((word) => word.includes('\0') || /\p{Surrogate}/u.test(word)))
    throw new DrError('E_USAGE', {
      message: 'A command-line argument contains a NUL or an invalid Unicode character. Nothing was done.',
    });
  if (argv.length === 0) return { printed: table.start };
  let printed = '';
  let complaint = '';
  let invocation: Invocation<A> | undefined;
  const output = {
    writeOut: (text: string) => {
      printed += text;
    },
    writeErr: (text: string) => {
      complaint += text;
    },
    getOutHelpWidth: () => about.columns,
    getErrHelpWidth: () => about.columns,
  };
  const program = buildProgram(table, about.version, output, (found) => {
    invocation = found;
  });
  try {
    program.parse([...argv], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode !== 0) throw suggestCommand(table, program.args) ?? usageFrom(error, complaint);
  }
  return invocation === undefined ? { printed } : { printed, invocation };
}

export async function runInvocation<A extends KnowsEngine>(
  app: A,
  { spec, args, options, values }: Invocation<A>,
): Promise<ExitCode> {
  // This module loads the parser of the configuration, which `--help` does not need.
  const { assertKnownScheme } = await import('./schemes.ts');
  const declared = [...GLOBAL_OPTIONS, ...(spec.options ?? []), ...(spec.hiddenOptions ?? [])];
  for (const [flags] of declared)
    assertKnownScheme(flags, [values[new Option(flags).attributeName()]].flat());
  assertKnownScheme(spec.args ?? '', args);
  await warnOfOtherEngine(app, declared, values);
  const command = await spec.load();
  return await command(app, args, options);
}

function buildProgram<A>(
  table: CommandTable<A>,
  version: string,
  output: OutputConfiguration,
  found: (invocation: Invocation<A>) => void,
): Command {
  const program = new Command('vlog-dr')
    .description('disaster recovery for logs built on Virtual Consensus')
    .version(version, '--version', 'print the version')
    .configureHelp({ showGlobalOptions: true })
    .exitOverride()
    .configureOutput(output)
    .addHelpText('after', `\n${QUANTITIES}\n\nExit codes: ${exitCodesText()}`);
  for (const [flags, text] of GLOBAL_OPTIONS) program.option(flags, text);
  const groups = new Map<string, Command>();
  const order = table.tasks.flatMap(([, commands]) => commands);
  const rank = ({ path }: CommandSpec<A>) => order.indexOf(path.split(' ')[0] ?? '');
  for (const spec of table.commands.toSorted((a, b) => rank(a) - rank(b))) {
    const [first = '', verb] = spec.path.split(' ');
    const [task = 'Commands'] = table.tasks.find(([, commands]) => commands.includes(first)) ?? [];
    program.commandsGroup(`${task}:`);
    if (verb !== undefined && !groups.has(first))
      groups.set(first, program.command(first).description(table.groups[first] ?? ''));
    declare(groups.get(first) ?? program, spec, found);
  }
  // Declaring `help` explicitly lists it under the last heading.
  return program.helpCommand(true);
}

/** Commander suggests only similar spellings, and would report `backup list` as an excess argument. */
function suggestCommand<A>({ suggestions }: CommandTable<A>, words: readonly string[]): DrError | undefined {
  const typed = [words.slice(0, 2).join(' '), words[0] ?? ''].find((one) => suggestions.has(one));
  if (typed === undefined) return undefined;
  const problem = `There is no command "${typed}".`;
  return new DrError('E_USAGE', {
    message: `${problem} Nothing was done.`,
    hint: `Did you mean \`vlog-dr ${shellText(suggestions.get(typed)?.split(' ') ?? [])}\`?`,
    context: { problem },
  });
}

function declare<A>(parent: Command, spec: CommandSpec<A>, found: (invocation: Invocation<A>) => void): void {
  const name = spec.path.split(' ').at(-1) ?? spec.path;
  const command = parent.command(spec.args === undefined ? name : `${name} ${spec.args}`);
  command.summary(spec.summary).description(describeCommand(spec));
  if (spec.examples !== undefined)
    command.addHelpText('after', ['\nExamples:', ...spec.examples].join('\n  '));
  for (const { heading = 'Options', options } of groupOptions(spec))
    for (const option of options) command.addOption(createOption(option).helpGroup(`${heading}:`));
  for (const option of spec.hiddenOptions ?? []) command.addOption(createOption(option).hideHelp());
  command.action(() => {
    const values = command.optsWithGlobals<Record<string, unknown>>();
    // Without this check, `--snapshot "$FILE"` with an empty variable would mean the current directory.
    for (const [name, value] of Object.entries(values))
      if ([value].flat().includes('')) throw usageError(`${toFlag(name)} needs a value.`);
    const args = command.processedArgs.flat().filter((arg): arg is string => typeof arg === 'string');
    found({ spec, args, options: new Options(values), values });
  });
}

function createOption([flags, text, repeat]: OptionSpec): Option {
  const option = new Option(flags, text);
  if (repeat === 'repeat')
    option.argParser((value: string, all: string[] | undefined) => [...(all ?? []), value]);
  return option;
}

/** The summary as a sentence, followed by the description. */
export function describeCommand({ summary, description }: CommandSpec): string {
  const sentence = `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`;
  return description === undefined ? sentence : `${sentence} ${description}`;
}

function usageFrom(error: CommanderError, complaint: string): DrError {
  const message = complaint
    .split('\n')
    .map((line) => line.replace(/^error: /, '').trim())
    .filter((line) => line !== '')
    .join(' ');
  // For a group without a verb, commander prints the group's help as an error. That help is the most useful
  // message.
  if (error.code === 'commander.help') return new DrError('E_USAGE', { message: complaint.trimEnd() });
  return usageError((message || error.message).replace(/[.]?$/, '.'));
}

export function exitCodesText(): string {
  return [
    `${EXIT.done} done`,
    `${EXIT.unexpected} unexpected failure`,
    `${EXIT.usage} usage or configuration`,
    `${EXIT.attention} done, attention needed`,
    `${EXIT.refused} refused for safety`,
    `${EXIT.unreachable} too few servers reachable`,
    `${EXIT.locked} locked by another run`,
    `${EXIT.interrupted} interrupted`,
  ].join(' · ');
}
