import { type Invocation, parseCommandLine, runInvocation } from './cli/program.ts';
import type { ProcessIo } from './cli/terminal/terminal.ts';
import { typedIn } from './cli/typed.ts';
import type { App } from './commands/shared/app.ts';
import { COMMAND_TABLE } from './commandTable.ts';
import { ERROR_CATALOGUE, EXIT, type ExitCode } from './core/errorCatalogue.ts';
import { claimProcess } from './system/ownProcess.ts';
import { readPackageVersion } from './system/packageFiles.ts';
import { orInterrupted } from './system/retry.ts';

/** Runs one command line and handles every error. It loads only the modules that the command uses. */
export async function main(argv: readonly string[], io: ProcessIo): Promise<ExitCode> {
  try {
    const version = readPackageVersion();
    const { printed, invocation } = parseCommandLine(COMMAND_TABLE, argv, {
      version,
      columns: io.stdout.columns ?? 100,
    });
    if (printed !== '') io.stdout.write(printed);
    return invocation === undefined ? EXIT.done : await run(invocation, { argv, version }, io);
  } catch (error) {
    return await reportFailure(error, argv, io);
  }
}

async function run(
  invocation: Invocation<App>,
  { argv, version }: { readonly argv: readonly string[]; readonly version: string },
  io: ProcessIo,
): Promise<ExitCode> {
  const { createApp } = await import('./app.ts');
  const typed = typedIn(argv);
  const { app, cleanUp } = await createApp(invocation.values, { version, typed }, io);
  try {
    const command = runCommand({ ...app, typed }, invocation);
    return await (invocation.spec.endsItself ? command : orInterrupted(io, command));
  } finally {
    await cleanUp();
  }
}

async function runCommand(app: App, invocation: Invocation<App>): Promise<ExitCode> {
  const { spec, values } = invocation;
  const isRecovery = !spec.changesOnlyRepository && spec.options?.some(([flags]) => flags === '--apply');
  if (!isRecovery) return await runInvocation(app, invocation);
  const { withUnusableServers } = await import('./commands/shared/unusableServers.ts');
  // Without --apply, `verify` prints a report instead of a plan, and names the unusable servers itself.
  const isPlanOnly = values.apply !== true && spec.path !== 'verify';
  return await withUnusableServers(app, runInvocation(app, invocation), isPlanOnly);
}

async function reportFailure(error: unknown, argv: readonly string[], io: ProcessIo): Promise<ExitCode> {
  const [
    { failureDocument, failureText, toDrError, withCaseHint, withHelpHint },
    { escapeControls, openTerminal },
  ] = await Promise.all([import('./cli/terminal/failure.ts'), import('./cli/terminal/terminal.ts')]);
  const failure = withHelpHint(commandIn(argv), withCaseHint(toDrError(error)));
  // Check argv directly, because the failure may be that the command line could not be parsed.
  if (argv.includes('--json')) {
    const { document } = await import('./cli/terminal/output.ts');
    // Consumers of `--follow` and `--watch` read one document per line.
    const follows = argv.includes('--follow') || argv.includes('--watch');
    io.stdout.write(
      escapeControls(document(failureDocument(failure), follows ? undefined : 2), { hasColour: false }),
    );
  } else if (failure.code !== 'E_INTERRUPTED' || !argv.includes('--watch')) {
    // An interrupt is the only way to end `--watch`, so that case is not reported as a failure.
    const options = { isVerbose: argv.includes('--verbose'), typed: typedIn(argv) };
    const terminal = openTerminal(io.stderr, io.env);
    terminal.write(failureText(failure, terminal, options));
  }
  return ERROR_CATALOGUE[failure.code].exit;
}

/** The command in `argv`, with a leading space. Empty if no command was recognized. */
function commandIn(argv: readonly string[]): string {
  const typed = `${argv.join(' ')} `;
  const [longest] = COMMAND_TABLE.commands
    .map(({ path }) => path)
    .filter((path) => typed.startsWith(`${path} `))
    .sort((a, b) => b.length - a.length);
  return longest === undefined ? '' : ` ${longest}`;
}

/** The Kafka client sets timers for times in the past. That is harmless, but Node 24 prints a warning about it. */
function hideTimerWarning(): void {
  const printers = process.listeners('warning');
  process.removeAllListeners('warning').on('warning', (warning) => {
    if (warning.name !== 'TimeoutNegativeWarning') for (const print of printers) print(warning);
  });
}

/** The entry point of `bin/vlog-dr.js`. It handles signals and sets the exit code. */
export async function runAsProcess(argv: readonly string[]): Promise<void> {
  claimProcess();
  hideTimerWarning();
  const interrupt = new AbortController();
  const onSignal = () => {
    // A second signal exits immediately.
    if (interrupt.signal.aborted) process.exit(EXIT.interrupted);
    interrupt.abort();
  };
  process.on('SIGINT', onSignal);
  process.on('SIGTERM', onSignal);
  // The reader of a pipe may leave: `vlog-dr log read 1 | head`.
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    process.exit(error.code === 'EPIPE' ? EXIT.done : EXIT.unexpected);
  });
  const { stdin, stdout, stderr, env } = process;
  const io: ProcessIo = { stdin, stdout, stderr, env, cwd: process.cwd(), signal: interrupt.signal };
  const exitCode = await main(argv, io);
  process.exitCode = exitCode;
  await new Promise<void>((flushed) => process.stdout.write('', () => flushed()));
  // An interrupted command may have left requests in flight that would keep the process alive.
  if (exitCode !== EXIT.done) process.exit(exitCode);
}
