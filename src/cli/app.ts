import type { AnyConfig, Config, RepositoryConfig, RestateConfig } from '../config/config.ts';
import type { NextCommand } from '../core/commandLine.ts';
import type { CommandPath } from '../core/commandPaths.ts';
import type { ExitCode } from '../core/errorCatalogue.ts';
import { refusal, usageError } from '../core/errors.ts';
import type { ClusterId } from '../core/ids.ts';
import type { Advice } from '../core/text.ts';
import type { AnyConnection, Connection } from '../engines/connection.ts';
import type { MetaStoreAdmin, RegisterStoreAdmin } from '../engines/metastore/admin.ts';
import type { RegisterKeep, RestateCluster } from '../engines/restate/cluster.ts';
import type { Discovery, DiscoveryRequest } from '../engines/restate/nodes/discoverPods.ts';
import type { ThrowAwayRestate } from '../engines/restate/nodes/throwAway.ts';
import type { InventoryItem, LogServer, StoppedServer } from '../log/logServer.ts';
import type { MetaStore } from '../log/metaStore.ts';
import type { Repository } from '../repository/repository.ts';
import type { Clock, ClockReading, Metric, Prompter, Random, Reporter } from '../system/ports.ts';
import type { Exited } from '../system/subprocess.ts';
import type { ListName, OptionSpec } from './declarations.ts';
import { type Options } from './options.ts';

/** Flags that every command takes. */
interface GlobalFlags {
  readonly json: boolean;
  readonly yes: boolean;
}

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
  /** Writes raw bytes, for commands whose result is data. Resolves when the reader has accepted them. */
  bytes(chunk: Uint8Array | string): Promise<void>;
  /** Formats rows as a table that fits the width of the terminal. */
  table(head: readonly string[], rows: readonly (readonly string[])[]): string;
}

/** A server that runs in this process until it is stopped. */
export interface RunningServer {
  readonly url: string;
  /** Additional details to report once the server is listening. */
  readonly info: Readonly<Record<string, string>>;
  stop(): Promise<void>;
}

/** The address that a server listens on, and how it authenticates clients. */
export interface ServingLaunch {
  readonly host: string;
  readonly port: number;
  /** A Unix socket to use instead of `host` and `port`. */
  readonly socket?: string;
  readonly tokensFile?: string;
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly clientCaFile?: string };
}

export interface LogServerLaunch extends ServingLaunch {
  readonly dataDir: string;
  readonly serverId: string;
  readonly clusterId: string;
  readonly location: string;
  readonly format: boolean;
  readonly peersFile?: string;
}

export interface MetaStoreLaunch extends ServingLaunch {
  readonly dir: string;
  /** The only cluster whose chains the MetaStore accepts. Defaults to the cluster of the first chain. */
  readonly clusterId?: string;
}

interface MetricsLaunch {
  readonly host: string;
  readonly port: number;
  readonly metrics: () => readonly Metric[];
  readonly isHealthy: () => boolean;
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
  readonly flags: GlobalFlags;
  readonly out: Output;
  readonly reporter: Reporter;
  readonly prompter: Prompter;
  /** True in a playbook step. The playbook then tells the operator what comes next, even after a failure. */
  readonly isLed?: boolean;
  /** Absent in a step of a playbook. */
  readonly typed?: Typed;
  readonly clock: Clock;
  readonly random: Random;
  readonly version: string;
  /** Aborted on the first interrupt. */
  readonly signal: AbortSignal;
  readonly stdin: { readonly isTerminal: boolean; readonly chunks: AsyncIterable<Uint8Array> };
  /**
   * Registers a clean-up that runs when the command ends, even on failure. Clean-ups run in reverse order.
   */
  defer(cleanUp: () => Promise<void>): void;
}

/** Files on this machine. */
export interface Files {
  exists(path: string): Promise<boolean>;
  /** Throws `E_DISK` unless a file can be created in this directory now. */
  proveWritable(directory: string): Promise<void>;
  absolute(path: string): string;
  /** Returns the path itself if it is a file, or the files in it if it is a directory. */
  filesAt(path: string): Promise<string[]>;
  readText(file: string): Promise<string>;
  /** Creates the file; never overwrites one. */
  writeNewText(file: string, text: string | AsyncIterable<string>): Promise<void>;
  /**
   * Atomically and durably replaces a file that only the caller uses, and creates its directory. Throws
   * `E_DISK`.
   */
  writeLines(file: string, lines: AsyncIterable<string>): Promise<void>;
}

/** The configured cluster. */
export interface Clusters {
  /** Throws `E_USAGE` for a Restate cluster. */
  config(): Promise<Config>;
  anyConfig(): Promise<AnyConfig>;
  /**
   * With `create`, a repository that has never been used is given an identity. Commands that create things
   * set it.
   */
  connect(request?: { readonly create: boolean }): Promise<Connection>;
  /** For commands that work on every engine. */
  connectAny(request?: { readonly create: boolean }): Promise<AnyConnection>;
}

/** Stores that are opened directly, as evidence or to be rebuilt. */
export interface Stores {
  /** Returns the storage in which a run saves Restate's registers. */
  registerKeep(config: RestateConfig): RegisterKeep;
  /** Opens a MetaStore other than the configured one, given its address or directory. */
  openMetaStore(url: string, config: Config): Promise<MetaStore>;
  /** Manages the members of the configured MetaStore as processes with data directories. */
  openMetaStoreAdmin(config: Config): Promise<MetaStoreAdmin>;
  /**
   * Manages the etcd that holds Restate's registers. Returns `undefined` if Restate stores them in its own
   * nodes.
   */
  openRegisterStoreAdmin(config: RestateConfig): Promise<RegisterStoreAdmin | undefined>;
  /**
   * Lists the contents of a stopped LogServer's data directory. Writes nothing, and fails if a process has it
   * open.
   */
  readInventory(dataDir: string): AsyncIterable<InventoryItem>;
  /** Like `readInventory`, but can also read entries. The directory is closed when the command ends. */
  openDataDir(dataDir: string): Promise<StoppedServer>;
}

/** Services that are reached by their address alone. */
export interface Endpoints {
  /** Opens a Restate cluster from a single address, before a configuration exists. */
  openRestate(address: string, route?: Pick<RestateConfig, 'dial' | 'tls'>): Promise<RestateCluster>;
  /** Finds the Restate pods of a Kubernetes namespace, and opens their cluster through port-forwards. */
  openKubernetes(request: DiscoveryRequest): Promise<{ cluster: RestateCluster; discovery: Discovery }>;
  /** Opens a LogServer from its address, before a configuration exists. */
  openLogServer(url: string): Promise<LogServer>;
  /** Opens a repository from its address, before a configuration exists. Never creates one. */
  openRepository(request: RepositoryConfig): Promise<Repository>;
  /**
   * Measures how far each configured service's clock is ahead of ours. Services that report no time are
   * omitted.
   */
  clocks(config: Config): Promise<readonly ClockReading[]>;
  /** Sends an empty request to the URL, or posts a message to it. Throws if the request was not accepted. */
  ping(url: string, told?: { readonly message: object; readonly signal: AbortSignal }): Promise<void>;
}

/** Servers and helper processes that this process starts. */
export interface Servers {
  serveLogServer(launch: LogServerLaunch): Promise<RunningServer>;
  serveMetaStore(launch: MetaStoreLaunch): Promise<RunningServer>;
  /** Serves metrics for Prometheus. `metrics` is called on each scrape. */
  serveMetrics(launch: MetricsLaunch): Promise<RunningServer>;
  /** Opens an empty local MetaStore, which is deleted when the command ends. */
  openThrowAwayMetaStore(config: Config): Promise<MetaStore>;
  /** Starts an empty local LogServer that is not yet admitted. It is deleted when the command ends. */
  openThrowAwayLogServer(clusterId: ClusterId): Promise<{ readonly server: LogServer; readonly url: string }>;
  /** Starts an empty Restate node on loopback. It is deleted when the command ends. */
  openThrowAwayRestate(clusterName: string): Promise<ThrowAwayRestate>;
  /**
   * Starts a process that runs `command` if this process dies. Returns a function that stops the watchdog, or
   * `undefined` if it did not start.
   */
  startWatchdog(command: readonly string[]): Promise<(() => void) | undefined>;
  /** Runs a command of this program in another process, and discards its output. */
  runSelf(command: readonly string[], signal: AbortSignal): Promise<Exited>;
  /**
   * Runs an operator's shell command, whose output goes to stderr. The variables of this program and of
   * Restate's tools are replaced by `env`, so that the command does not address the live cluster by accident.
   */
  runShell(command: string, env: Readonly<Record<string, string>>): Promise<Exited>;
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
  /**
   * Full sentences that follow the summary in the command's own help. A test requires them unless the command
   * is hidden.
   */
  readonly description?: string;
  /** Complete command lines. The same test requires at least one. */
  readonly examples?: readonly string[];
  readonly options?: readonly OptionSpec[];
  /** Options of earlier releases. They are accepted, but left out of the help, the manual and completions. */
  readonly hiddenOptions?: readonly OptionSpec[];
  /** Hides the whole command, in the same way as `hiddenOptions`. */
  readonly hidden?: true;
  /** The command shuts itself down when it is interrupted, so `main` only signals it. */
  readonly endsItself?: true;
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
 * Stops waiting for `work` on an interrupt. Commands with `endsItself` use it for work that is safe to
 * abandon, because the next run resumes it.
 */
export async function orInterrupted<T>({ signal }: Pick<Cli, 'signal'>, work: Promise<T>): Promise<T> {
  let interrupt = () => {};
  const interrupted = new Promise<never>((_, reject) => {
    interrupt = () => reject(signal.reason);
    if (signal.aborted) interrupt();
    signal.addEventListener('abort', interrupt);
  });
  try {
    return await Promise.race([work, interrupted]);
  } finally {
    // A follower calls this repeatedly with the same signal, so listeners would accumulate.
    signal.removeEventListener('abort', interrupt);
  }
}

/**
 * Asks for confirmation before a plan is applied. `--yes` skips the prompt, but never accepts a loss or an
 * unproven verdict. Those have their own flags and are part of the plan.
 */
export async function confirmApply(
  app: Cli,
  { name }: { readonly name: string },
  what: string,
): Promise<'typed' | 'yes'> {
  if (app.flags.yes) return 'yes';
  const message = `${what} Type the cluster's name, ${name}, to apply:`;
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
