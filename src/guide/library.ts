import type { CommandSpec, CommandTable } from '../cli/app.ts';
import type { Declaring } from '../cli/declarations.ts';
import type { Options } from '../cli/options.ts';
import { GLOBAL_OPTIONS, parseCommandLine } from '../cli/program.ts';
import type { App } from '../commands/shared/app.ts';
import type { AnyConfig } from '../config/config.ts';
import { shellText } from '../core/commandLine.ts';
import { DrError, ignoreDrError } from '../core/errors.ts';
import { INPUT_LIMITS } from '../core/limits.ts';
import { listOf } from '../core/text.ts';
import { listAddressedCodes } from './choose.ts';
import type { Playbook } from './format.ts';
import { badFile, type Commands, type Parsed, parsePlaybook } from './parse.ts';

interface KnownPlaybook {
  readonly playbook: Playbook;
  readonly file: string;
  readonly isShipped: boolean;
}

/**
 * Loads the shipped playbooks, and the user's playbooks from `--playbooks DIR` and the configuration. A
 * user's playbook overrides a shipped one with the same id. An invalid user playbook is skipped with a
 * warning, so that it cannot block a recovery.
 */
export async function loadPlaybooks(
  app: App,
  options: Options<Declaring<'playbooks'>>,
): Promise<KnownPlaybook[]> {
  const known = new Map<string, KnownPlaybook>();
  for (const file of await yamlFiles(app, app.shippedPlaybooks)) {
    const { playbook, problems } = await readPlaybook(app, file);
    if (playbook === undefined) throw badFile('E_BAD_PLAYBOOK', file, problems);
    known.set(playbook.id, { playbook, file, isShipped: true });
  }
  // The directories of `--playbooks` come last, and therefore take precedence.
  const configured = (await configIfAny(app))?.playbooksDir;
  for (const directory of listOf(configured, ...options.texts('playbooks').map(app.absolute))) {
    for (const file of await yamlFiles(app, directory)) {
      // The file may be invalid, unreadable or too large.
      const playbook = (await ignoreDrError(() => readPlaybook(app, file)))?.playbook;
      if (playbook !== undefined) known.set(playbook.id, { playbook, file, isShipped: false });
      else
        app.reporter.warn(
          `${file} was skipped. \`vlog-dr playbook lint ${shellText([file])}\` shows its problems.`,
        );
    }
  }
  return [...known.values()];
}

/** Throws `E_USAGE`, with a list of the known playbooks, if none has this id. */
export function findPlaybook(known: readonly KnownPlaybook[], id: string): KnownPlaybook {
  const found = known.find(({ playbook }) => playbook.id === id);
  if (found !== undefined) return found;
  const forFinding = known.filter(({ playbook }) => listAddressedCodes(playbook).includes(id));
  if (forFinding.length > 0)
    throw new DrError('E_USAGE', {
      message:
        `${id} is a finding. These playbooks address it: ` +
        `${forFinding.map(({ playbook }) => playbook.id).join(', ')}. Nothing was done.`,
      hint: 'Name one of them, or let `vlog-dr guide` choose the one that fits the cluster.',
    });
  throw new DrError('E_USAGE', {
    message:
      `There is no playbook ${id}. ` +
      `The playbooks are ${known.map(({ playbook }) => playbook.id).join(', ')}. Nothing was done.`,
    hint: '`vlog-dr playbook list` lists the playbooks, and `vlog-dr guide` chooses one.',
  });
}

export async function yamlFiles(app: App, path: string): Promise<string[]> {
  const files = await app.filesAt(path);
  return files.filter((file) => file === path || /\.ya?ml$/.test(file));
}

export async function readPlaybook(app: App, file: string): Promise<Parsed> {
  return parsePlaybook(await app.readText(file, INPUT_LIMITS.yamlBytes), playbookCommands(app.commandTable));
}

export function configIfAny(app: App): Promise<AnyConfig | undefined> {
  return ignoreDrError(() => app.anyConfig(), 'E_CONFIG');
}

/** Commands that only an operator may start, that never end, or that do not concern this cluster. */
const NOT_IN_PLAYBOOKS =
  /^(sandbox|drill|serve|playbook|guide|schema|completion|apply|init|log create|log append|runs)\b/;
/**
 * The flags that a step may not pass. A step must work on the cluster that the operator chose, so it may pass
 * only harmless global options, and cannot name another cluster or a file of secrets. The remaining flags are
 * passed by the engine itself after asking, would keep a command from ending, or would run a shell command.
 */
const NOT_GIVEN = [
  ...GLOBAL_OPTIONS.map(([flags]) => flags.split(' ')[0] ?? '').filter(
    (flag) => !['--request-timeout', '--no-input', '--verbose'].includes(flag),
  ),
  ...['--plan-out', '--watch', '--follow', '--into', '--from-metastore', '--heartbeat-url', '--webhook-file'],
  '--ca-file',
  '--check',
];

/**
 * Validates commands with commander itself, so that a playbook accepts exactly what the command line accepts.
 */
export function playbookCommands(table: CommandTable<App>): Commands {
  const takes: Commands['takes'] = (command, flag) =>
    (findSpec(table, command)?.options ?? []).some(([flags]) => flags.split(' ')[0] === flag);
  const plans: Commands['plans'] = (command) => takes(command, '--plan-out');
  const findProblem: Commands['findProblem'] = (command) => {
    const spec = findSpec(table, command);
    if (spec === undefined) return 'a command of vlog-dr';
    if (NOT_IN_PLAYBOOKS.test(spec.path)) return 'a command that a playbook may run';
    const given = NOT_GIVEN.filter((flag) =>
      command.some((word) => word === flag || word.startsWith(`${flag}=`)),
    );
    if (given.length > 0) return `a command without ${given.join(' ')}`;
    if (command.some((word) => word.includes('://'))) return 'a command without an address';
    if (plans(command) && command.includes('--apply'))
      return 'a command without --apply (the playbook asks before it applies a plan)';
    return notUnderstood(table, command);
  };
  return { findProblem, plans, takes };
}

/** Finds the command whose path is the longest prefix of this command line. */
function findSpec({ commands }: CommandTable<App>, command: readonly string[]): CommandSpec<App> | undefined {
  const [first = '', second = ''] = command;
  return (
    commands.find(({ path }) => path === `${first} ${second}`) ?? commands.find(({ path }) => path === first)
  );
}

function notUnderstood(table: CommandTable<App>, command: readonly string[]): string | undefined {
  try {
    const { invocation } = parseCommandLine(table, command, { version: '', columns: 80 });
    return invocation === undefined ? 'a command to run' : undefined;
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    return `a valid command line (${error.context.problem ?? error.message})`;
  }
}
