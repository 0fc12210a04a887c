import type { NextCommand } from '../core/commandLine.ts';
import type { ExitCode } from '../core/errorCatalogue.ts';
import { DrError } from '../core/errors.ts';
import type { ClusterId } from '../core/ids.ts';
import type { AnyConfig, Config, RepositoryConfig, RestateConfig } from '../engines/config/config.ts';
import type { AnyConnection, Connection } from '../engines/connection.ts';
import type { MetaStoreAdmin, RegisterStoreAdmin } from '../engines/MetaStoreAdmin.ts';
import type { RegisterKeep, RestateCluster } from '../engines/restate/Cluster.ts';
import type { InventoryItem, LogServer, StoppedServer } from '../log/LogServer.ts';
import type { MetaStore } from '../log/MetaStore.ts';
import type { Repository } from '../repository/Repository.ts';
import type { Clock, ClockReading, Metric, Prompter, Random, Reporter } from '../system/ports.ts';
import { type Options, usageError } from './options.ts';
import type { Advice } from './text.ts';

/** Flags that every command takes. */
interface GlobalFlags {
  readonly json: boolean;
  readonly yes: boolean;
  readonly verbose: boolean;
}

/** Where a command's result goes: stdout, and nothing else goes there. */
export interface Output {
  /** Everything is told one by one, however much it is. */
  readonly isVerbose: boolean;
  /** Prints one JSON document with `--json`. Otherwise prints the first text that fits the screen, followed by `next`. */
  result(value: object, text: () => string | readonly string[], next?: Advice): void;
  /** One of many, for commands that follow: one JSON document per line, or one line of text. */
  line(value: object, text: string): void;
  /** One of many looks: a screen that is drawn over the last one where the terminal can do that, else as `line`. */
  update(
    value: object,
    text: { readonly line: string; readonly screen: string | readonly string[] },
    next: Advice,
  ): void;
  /** Bytes as they are; only for commands whose result is data. Resolves when the reader has taken them. */
  bytes(chunk: Uint8Array | string): Promise<void>;
  /** Columns of text, as wide as the terminal. */
  table(head: readonly string[], rows: readonly (readonly string[])[]): string;
}

/** A server started in this process, until it is stopped. */
export interface RunningServer {
  readonly url: string;
  /** What else to say about it once it listens. */
  readonly info: Readonly<Record<string, string>>;
  stop(): Promise<void>;
}

/** Where a server listens, and to whom. */
export interface ServingLaunch {
  readonly host: string;
  readonly port: number;
  /** A unix socket instead of these two. */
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
  /** The only cluster whose chains it takes; that of the first chain when absent. */
  readonly clusterId?: string;
}

interface MetricsLaunch {
  readonly host: string;
  readonly port: number;
  readonly metrics: () => readonly Metric[];
  readonly isHealthy: () => boolean;
}

/** The command line as it was typed: what is printed as the next command is for the same cluster, and can be pasted. */
export interface Typed {
  readonly command: NextCommand;
  /** Each flag that says which cluster is meant, with its value. */
  readonly cluster: readonly (readonly [flag: string, value: string])[];
  /** `--playbooks` with each directory: an own playbook may stand in the place of a shipped one. */
  readonly playbooks: readonly (readonly [flag: string, value: string])[];
  /** The directory of the sandbox that the command was about. */
  readonly sandbox?: string;
}

/** The terminal and the process. Every command gets these; `main` builds them, so that commands import no driver. */
export interface Cli {
  readonly flags: GlobalFlags;
  readonly out: Output;
  readonly reporter: Reporter;
  readonly prompter: Prompter;
  /** A step of a playbook: what comes next, also after a failure, is said by the playbook. */
  readonly isLed?: boolean;
  /** Absent in a step of a playbook. */
  readonly typed?: Typed;
  readonly clock: Clock;
  readonly random: Random;
  readonly version: string;
  /** Aborted on the first interrupt. */
  readonly signal: AbortSignal;
  readonly stdin: { readonly isTerminal: boolean; readonly chunks: AsyncIterable<Uint8Array> };
  /** Done when the command ends, however it ends; last registered first. */
  defer(cleanUp: () => Promise<void>): void;
}

/** Files on this machine. */
export interface Files {
  exists(path: string): Promise<boolean>;
  /** Throws `E_DISK` unless a file could be made in this directory now. */
  proveWritable(directory: string): Promise<void>;
  absolute(path: string): string;
  /** The file itself, or the files of a directory. */
  filesAt(path: string): Promise<string[]>;
  readText(file: string): Promise<string>;
  /** Creates the file; never overwrites one. */
  writeNewText(file: string, text: string | AsyncIterable<string>): Promise<void>;
  /** Writes a file that belongs to the caller alone, and makes its directory; over what was there. */
  writeLines(file: string, lines: AsyncIterable<string>): Promise<void>;
}

/** The configured cluster. */
export interface Clusters {
  /** Throws `E_USAGE` for a Restate cluster. */
  config(): Promise<Config>;
  anyConfig(): Promise<AnyConfig>;
  /** `create`: the command makes things, so a repository that nobody has used yet is given an identity. */
  connect(request?: { readonly create: boolean }): Promise<Connection>;
  /** For commands that work on every engine. */
  connectAny(request?: { readonly create: boolean }): Promise<AnyConnection>;
}

/** Stores that are opened directly, as evidence or to be rebuilt. */
export interface Stores {
  /** Where a run keeps registers of Restate. */
  registerKeep(config: RestateConfig): RegisterKeep;
  /** Another MetaStore than the configured one: an address, or a directory. */
  openMetaStore(url: string, config: Config): Promise<MetaStore>;
  /** The members of the configured MetaStore as processes with data directories. */
  openMetaStoreAdmin(config: Config): Promise<MetaStoreAdmin>;
  /** The same of the etcd that Restate keeps its registers in; `undefined` where they are in its own nodes. */
  openRegisterStoreAdmin(config: RestateConfig): Promise<RegisterStoreAdmin | undefined>;
  /** What the data directory of a stopped LogServer holds. Writes nothing; refused while a process has it open. */
  readInventory(dataDir: string): AsyncIterable<InventoryItem>;
  /** The same directory, for its entries too; closed when the command ends. */
  openDataDir(dataDir: string): Promise<StoppedServer>;
}

/** Services that are reached by their address alone. */
export interface Endpoints {
  /** A Restate cluster by one address alone, before there is a configuration. */
  openRestate(address: string): Promise<RestateCluster>;
  /** A LogServer by its address alone, before there is a configuration. */
  openLogServer(url: string): Promise<LogServer>;
  /** A repository by its address alone, before there is a configuration. Never makes one. */
  openRepository(request: RepositoryConfig): Promise<Repository>;
  /** How far the clocks of all that the configuration names are ahead of ours; those that say nothing are left out. */
  clocks(config: Config): Promise<readonly ClockReading[]>;
  /** Asks an address for nothing but to be asked, or posts a message to it; throws when it was not taken. */
  ping(url: string, told?: { readonly message: object; readonly signal: AbortSignal }): Promise<void>;
}

/** Servers and helper processes that this process starts. */
export interface Servers {
  serveLogServer(launch: LogServerLaunch): Promise<RunningServer>;
  serveMetaStore(launch: MetaStoreLaunch): Promise<RunningServer>;
  /** For Prometheus. `metrics` is asked at each scrape. */
  serveMetrics(launch: MetricsLaunch): Promise<RunningServer>;
  /** An empty MetaStore of this machine, deleted when the command ends. */
  openThrowAwayMetaStore(config: Config): Promise<MetaStore>;
  /** An empty LogServer of this machine, not admitted yet; deleted when the command ends. */
  openThrowAwayLogServer(clusterId: ClusterId): Promise<LogServer>;
  /** Another process, with this command, that acts should this one die. What it answers ends it; `undefined`: it did not start. */
  startWatchdog(command: readonly string[]): Promise<(() => void) | undefined>;
}

/** What a command does once its line is parsed. `A` is the part of the application that it needs. */
export type Command<A> = (app: A, args: readonly string[], options: Options) => Promise<ExitCode>;

/** One command: what `--help` needs to know, and where the rest is. Nothing here loads what a command uses. */
export interface CommandSpec<A = never> {
  /** As typed: `backups list`. */
  readonly path: string;
  /** As commander writes them: `<LOG>`, `[ID]`, `<ID...>`. */
  readonly args?: string;
  /** One line for lists of commands, in lower case and without a full stop. */
  readonly summary: string;
  /** Full sentences that follow the summary in the command's own help. A test requires them unless the command is hidden. */
  readonly description?: string;
  /** Complete command lines. The same test requires at least one. */
  readonly examples?: readonly string[];
  /** flags, description, and `repeat` for an option that may be given several times. */
  readonly options?: readonly (readonly [flags: string, text: string, repeat?: 'repeat'])[];
  /** Options of earlier releases. They are accepted, but left out of the help, the manual and completions. */
  readonly hiddenOptions?: CommandSpec['options'];
  /** The same for a whole command. */
  readonly hidden?: true;
  /** It ends by itself when interrupted, in its own order: main only tells it. */
  readonly endsItself?: true;
  readonly load: () => Promise<Command<A>>;
}

/** Of every command that plans before it acts. */
export const PLAN_OPTIONS: NonNullable<CommandSpec['options']> = [
  ['--plan-out <FILE>', 'save the plan to a new file, for `vlog-dr apply FILE`'],
  ['--apply', 'apply the plan, after showing it and asking for confirmation'],
];

/** Every command there is. Commands that list or run others are given it: none imports another by way of it. */
export interface CommandTable<A = never> {
  /** In the order of `--help`. */
  readonly commands: readonly CommandSpec<A>[];
  /** Titles of the commands that only group others. */
  readonly groups: Readonly<Record<string, string>>;
  /** What the program says without arguments. */
  readonly start: string;
}

/** For commands that end themselves, in work that may be left where it is: the next run goes on from there. */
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
    // A follower asks again and again, with the same signal.
    signal.removeEventListener('abort', interrupt);
  }
}

/**
 * The ordinary question before anything is applied. `--yes` answers it; it never stands for accepting loss or an
 * unproven verdict: those have flags of their own, and are part of the plan.
 */
export async function confirmApply(
  app: Cli,
  { name }: { readonly name: string },
  what: string,
): Promise<'typed' | 'yes'> {
  if (app.flags.yes) return 'yes';
  const message = `${what} Type the cluster's name, ${name}, to apply:`;
  if (await app.prompter.typed({ message, word: name, flag: '--yes' })) return 'typed';
  throw new DrError('E_CONSENT_MISSING', {
    message: `The name of the cluster was not typed. Nothing was changed.`,
    hint: `Run it again and type ${name}, or give --yes.`,
  });
}

/** An option, or the answer of the person who left it out. */
export async function optionOrAnswer(
  app: Cli,
  options: Options,
  { name, message }: { readonly name: string; readonly message: string },
): Promise<string> {
  const value = options.text(name) ?? (await app.prompter.text({ message, flag: `--${name}` }));
  if (value === '') throw usageError(`--${name} is needed.`);
  return value;
}
