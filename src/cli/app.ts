import type { NextCommand } from '../core/commandLine.ts';
import type { CommandPath } from '../core/commandPaths.ts';
import type { ExitCode } from '../core/errorCatalogue.ts';
import { refusal, usageError } from '../core/errors.ts';
import type { Room } from '../core/native/logletState.ts';
import type { Advice } from '../core/text.ts';
import type { Clock, Prompter, Random, Reporter } from '../system/ports.ts';
import type { ListName, OptionGroup, OptionSpec } from './declarations.ts';
import type { Options } from './options.ts';

/** Writes a command's result to stdout. Nothing else is written to stdout. */
export interface Output {
  /** If true, every item is listed, however long the output becomes. */
  readonly isVerbose: boolean;
  /**
   * Prints one JSON document with `--json`. Otherwise prints the first text that fits the screen, followed by
   * `next`.
   */
  result(value: object, text: () => string | readonly string[], next?: Advice): void;
  /** Prints one record of a streaming command: a JSON document on one line, or one line of text. */
  line(value: object, text: string): void;
  /**
   * Prints one of a series of observations. Redraws the screen if the terminal supports it, and otherwise
   * acts like `line`.
   */
  update(
    value: object,
    text: { readonly line: string; readonly screen: string | readonly string[] },
    next: Advice,
  ): void;
  /**
   * Writes raw bytes, for commands whose result is data. Resolves when the reader has accepted them. On a
   * terminal, control characters are escaped, so a chunk must not end inside a character.
   */
  bytes(chunk: Uint8Array | string): Promise<void>;
  /** Formats rows as a table that fits the width of the terminal. */
  table(head: readonly string[], rows: readonly (readonly string[])[]): string;
}

/**
 * The command line as it was typed. Suggested commands reuse its flags, so that they can be pasted and
 * address the same cluster.
 */
export interface Typed {
  readonly command: NextCommand;
  /** Each flag that selects the cluster, with its value. */
  readonly cluster: readonly (readonly [flag: string, value: string])[];
  /** Each `--playbooks` flag with its directory. A user's playbook may override a shipped one. */
  readonly playbooks: readonly (readonly [flag: string, value: string])[];
  /** The directory of the sandbox that the command addresses. */
  readonly sandbox?: string;
}

/**
 * The terminal and the process. Every command gets these; `main` builds them, so that commands import no
 * driver.
 */
export interface Cli {
  /** Flags that every command takes. */
  readonly flags: { readonly json: boolean; readonly yes: boolean };
  readonly out: Output;
  readonly reporter: Reporter;
  readonly prompter: Prompter;
  /** True in a playbook step. The playbook then tells the operator what comes next, even after a failure. */
  readonly isLed?: boolean;
  /** True if the playbook has shown the plan that this command applies. */
  readonly isPlanShown?: boolean;
  /** True in a step of a playbook whose questions an operator answers, so that the command may ask an optional one. */
  readonly isAttended?: boolean;
  /** Absent in a step of a playbook. */
  readonly typed?: Typed;
  readonly clock: Clock;
  readonly random: Random;
  readonly version: string;
  /** Aborted on the first interrupt. */
  readonly signal: AbortSignal;
  /** `kind` is set if stdin is neither a file nor a pipe. */
  readonly stdin: { readonly kind: string | undefined; readonly chunks: AsyncIterable<Uint8Array> };
  /**
   * Registers a clean-up that runs when the command ends, even on failure. Clean-ups run in reverse order.
   */
  defer(cleanUp: () => Promise<void>): void;
}

/** Files on this machine. */
export interface Files {
  exists(path: string): Promise<boolean>;
  /** Throws `E_DISK` unless a file can be created in this directory now. Returns its free space, if low. */
  proveWritable(directory: string): Promise<Room | undefined>;
  absolute(path: string): string;
  /** Returns the path itself if it is a file, or the files in it if it is a directory. */
  filesAt(path: string): Promise<string[]>;
  /** Refuses a file that has more than `limit` bytes. */
  readText(file: string, limit?: number): Promise<string>;
  /** Reads a file of JSON, which may be very large. */
  readJsonText(file: string): Promise<string>;
  /** Creates the file; never overwrites one. */
  writeNewText(file: string, text: string | AsyncIterable<string>): Promise<void>;
  /**
   * Atomically and durably replaces a file that only the caller uses, and creates its directory. Throws
   * `E_DISK`.
   */
  writeLines(file: string, lines: AsyncIterable<string>): Promise<void>;
}

/**
 * The handler of a parsed command line. `A` is the part of the application that it needs. A handler that
 * reads options names its command in `Path`.
 */
export type Command<A, Path extends CommandPath = CommandPath> = (
  app: A,
  args: readonly string[],
  options: Options<Path>,
) => Promise<ExitCode>;

/**
 * Describes one command for `--help`, and how to load its implementation. A spec does not load the command's
 * dependencies.
 */
export interface CommandSpec<A = never> {
  /** The command as it is typed, such as `backups list`. */
  readonly path: string;
  /** The arguments in commander's syntax: `<LOG>`, `[ID]`, `<ID...>`. */
  readonly args?: string;
  /** One line for lists of commands, in lower case and without a full stop. */
  readonly summary: string;
  /** Full sentences that follow the summary in the command's own help. A test requires them. */
  readonly description?: string;
  /** Complete command lines. The same test requires at least one. */
  readonly examples?: readonly string[];
  readonly options?: readonly OptionSpec[];
  /** Divides a long list of options by job or engine. */
  readonly optionGroups?: readonly OptionGroup[];
  /** Options that only vlog-dr itself passes. They are left out of the help, the manual and completions. */
  readonly hiddenOptions?: readonly OptionSpec[];
  /** The command shuts itself down when it is interrupted, so `main` only signals it. */
  readonly endsItself?: true;
  /** The command's `--apply` changes only the repository, so it is not a recovery of servers. */
  readonly changesOnlyRepository?: true;
  readonly load: () => Promise<Command<A, never>>;
}

/** A declared command whose handler reads the options of that command, and not those of another. */
export type Handled<A> = CommandSpec<A> &
  {
    [Path in CommandPath]: { readonly path: Path; readonly load: () => Promise<Command<A, Path>> };
  }[CommandPath];

/** The options of every command that plans before it acts. */
export const PLAN_OPTIONS = [
  ['--plan-out <FILE>', 'save the plan to a new file, for `vlog-dr apply FILE`'],
  ['--apply', 'apply the plan, after showing it and asking for confirmation'],
] as const;

/**
 * All commands. A command that lists or runs other commands receives this table, so that it does not have to
 * import them.
 */
export interface CommandTable<A = never> {
  /** In the order of the manual. */
  readonly commands: readonly CommandSpec<A>[];
  /** Titles of the commands that only group others. */
  readonly groups: Readonly<Record<string, string>>;
  /** The headings of `--help`, each with the first words of its commands. */
  readonly tasks: readonly (readonly [task: string, commands: readonly string[]])[];
  /** Commands that people expect from other tools, each with the command that does the job here. */
  readonly suggestions: ReadonlyMap<string, string>;
  /** The text that the program prints when it is run without arguments. */
  readonly start: string;
}

/**
 * Asks for confirmation before a plan is applied. `--yes` skips the prompt, but never accepts a loss or an
 * unproven verdict. Those have their own flags and are part of the plan.
 */
export async function confirmApply(
  app: Cli,
  { name }: { readonly name: string },
  what?: string,
): Promise<'typed' | 'yes'> {
  if (app.flags.yes) return 'yes';
  const message = `${what === undefined ? '' : `${what} `}Type the cluster's name, ${name}, to apply:`;
  if (await app.prompter.typed({ message, word: name, flag: '--yes' })) return 'typed';
  throw refusal('E_CONSENT_MISSING', {
    message: `The name of the cluster was not typed.`,
    hint: `Run it again and type ${name}, or pass --yes.`,
  });
}

/** Returns the value of an option, and prompts for it if it was omitted. */
export async function optionOrAnswer<Path extends CommandPath>(
  app: Cli,
  options: Options<Path>,
  { name, message }: { readonly name: ListName<Path>; readonly message: string },
): Promise<string> {
  const value = options.texts(name)[0] ?? (await app.prompter.text({ message, flag: `--${name}` }));
  if (value === '') throw usageError(`--${name} is required.`);
  return value;
}
