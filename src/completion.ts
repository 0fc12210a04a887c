import type { Command, CommandSpec } from './cli/app.ts';
import { groupOptions } from './cli/optionGroups.ts';
import type { Options } from './cli/options.ts';
import { describeCommand, exitCodesText, GLOBAL_OPTIONS } from './cli/program.ts';
import type { App } from './commands/shared/app.ts';
import { ENVIRONMENT } from './config/config.ts';
import { EXIT } from './core/errorCatalogue.ts';
import { usageError } from './core/errors.ts';
import { logId } from './core/ids.ts';
import { listOf } from './core/text.ts';

interface Completions {
  /** The words that may follow `vlog-dr`, each with the verbs that may follow it. */
  readonly groups: Readonly<Record<string, readonly string[]>>;
  /** Long flags of each command, the global ones included. */
  readonly flags: Readonly<Record<string, readonly string[]>>;
  /**
   * The kind of name that each command takes as arguments. `vlog-dr completion names KIND` prints the names.
   */
  readonly kinds: Readonly<Record<string, string>>;
}

const SHELLS: Readonly<Record<string, (completions: Completions) => string>> = { bash, zsh, fish };

/**
 * Implements `completion bash|zsh|fish`, `completion man`, and `completion names KIND`, which the scripts
 * call.
 */
export const completionCommand: Command<App, 'completion'> = async (app, [what = '', kind = ''], options) => {
  await app.out.bytes(await textOf(app, what, kind, options));
  return EXIT.done;
};

async function textOf(app: App, what: string, kind: string, options: Options): Promise<string> {
  const { commands } = app.commandTable;
  if (what === 'man') return manPage(commands, app.version);
  if (what === 'names') return (await knownNames(app, kind, options)).map((name) => `${name}\n`).join('');
  const script = Object.hasOwn(SHELLS, what) ? SHELLS[what] : undefined;
  if (script === undefined)
    throw usageError(`There is no completion for ${what}. The supported shells are bash, zsh and fish.`);
  return script(completions(commands));
}

function completions(commands: readonly CommandSpec[]): Completions {
  const groups: Record<string, string[]> = {};
  const flags: Record<string, string[]> = {};
  const kinds: Record<string, string> = {};
  const globals = GLOBAL_OPTIONS.map(([text]) => longFlag(text));
  for (const spec of commands) {
    const { path, options } = spec;
    const [group = '', verb] = path.split(' ');
    groups[group] = listOf(...(groups[group] ?? []), verb);
    flags[path] = [...(options ?? []).map(([text]) => longFlag(text)), ...globals];
    const kind = kindOfArguments(spec);
    if (kind !== undefined) kinds[path] = kind;
  }
  return { groups, flags, kinds };
}

function longFlag(text: string): string {
  return /--[a-z-]+/.exec(text)?.[0] ?? text;
}

/** One line of a `case` over the first two words of the command line, each followed by a space. */
function caseLine(path: string, does: string, isPrefix = !path.includes(' ')): string {
  return `    "${path} "${isPrefix ? '*' : ''}) ${does} ;;`;
}

function bash({ groups, flags, kinds }: Completions): string {
  const groupCases = Object.entries(groups)
    .filter(([, verbs]) => verbs.length > 0)
    .map(([group, verbs]) => `    ${group}) words="${verbs.join(' ')}" ;;`);
  const flagCases = Object.entries(flags).map(([path, all]) => caseLine(path, `words="${all.join(' ')}"`));
  const kindCases = Object.entries(kinds).map(([path, kind]) => caseLine(path, `kind=${kind}`, true));
  return `# bash completion for vlog-dr: eval "$(vlog-dr completion bash)"
_vlog_dr() {
  # The line as it was typed: bash cuts words at colons, and names have some.
  local line="\${COMP_LINE:0:COMP_POINT}" words="" kind="" where=() i
  local typed=($line) current="\${line##* }"
  local place=$(( \${#typed[@]} - (\${#current} > 0) ))
  local command="\${typed[1]} \${typed[2]}" before="\${typed[place - 1]}"
  if [[ $before == --log || $before == --accept-loss || $before == --accept-unproven ]]; then
    kind=logs
  elif [[ $current == -* ]]; then
    case "$command " in
${flagCases.join('\n')}
    esac
  elif (( place == 1 )); then
    words="${Object.keys(groups).join(' ')}"
  else
    (( place == 2 )) && case "\${typed[1]}" in
${groupCases.join('\n')}
    esac
    [[ -z $words ]] && case "$command " in
${kindCases.join('\n')}
    esac
  fi
  if [[ -n $kind ]]; then
    for (( i = 1; i < place; i++ )); do
      [[ \${typed[i]} == --config || \${typed[i]} == --cluster ]] && where+=("\${typed[i]}" "\${typed[i + 1]}")
    done
    words="$("\${typed[0]}" completion names "$kind" "\${where[@]}" --request-timeout 1000 2>/dev/null)"
  fi
  [[ -n $words ]] || return
  COMPREPLY=($(compgen -W "$words" -- "$current"))
  [[ $current == *:* && $COMP_WORDBREAKS == *:* ]] && COMPREPLY=("\${COMPREPLY[@]#"\${current%"\${current##*:}"}"}")
}
complete -o default -F _vlog_dr vlog-dr
`;
}

function zsh(all: Completions): string {
  return `#compdef vlog-dr
# zsh completion for vlog-dr: eval "$(vlog-dr completion zsh)"
autoload -U +X bashcompinit && bashcompinit
${bash(all)}`;
}

function fish({ groups, flags, kinds }: Completions): string {
  const lines = ['# fish completion for vlog-dr: vlog-dr completion fish | source', 'complete -c vlog-dr -f'];
  for (const [group, verbs] of Object.entries(groups)) {
    lines.push(`complete -c vlog-dr -n __fish_use_subcommand -a ${group}`);
    for (const verb of verbs) {
      lines.push(`complete -c vlog-dr -n "__fish_seen_subcommand_from ${group}" -a ${verb}`);
    }
  }
  for (const [path, all] of Object.entries(flags)) {
    const seen = path
      .split(' ')
      .map((word) => `__fish_seen_subcommand_from ${word}`)
      .join('; and ');
    const kind = kinds[path];
    if (kind !== undefined)
      lines.push(`complete -c vlog-dr -n "${seen}" -a "(vlog-dr completion names ${kind} 2>/dev/null)"`);
    for (const flag of all) lines.push(`complete -c vlog-dr -n "${seen}" -l ${flag.slice(2)}`);
  }
  return `${lines.join('\n')}\n`;
}

/** Builds the man page from the same command specs as `--help`. */
function manPage(commands: readonly CommandSpec[], version: string): string {
  const page = [
    `.TH VLOG\\-DR 1 "" "vlog\\-dr ${version}"`,
    '.SH NAME',
    'vlog\\-dr \\- disaster recovery for logs built on Virtual Consensus',
    '.SH SYNOPSIS',
    '\\fBvlog\\-dr\\fR \\fICOMMAND\\fR [\\fIOPTIONS\\fR]',
    '.SH DESCRIPTION',
    '\\fBvlog\\-dr guide\\fR assesses the cluster, reports what is wrong, ' +
      'and walks you through the recovery.',
    'A recovery changes nothing until you have seen its plan and confirmed it.',
    '.SH COMMANDS',
    ...commands.flatMap(manSection),
    '.SH OPTIONS OF EVERY COMMAND',
    ...items(GLOBAL_OPTIONS),
    '.SH ENVIRONMENT',
    ...items(Object.values(ENVIRONMENT)),
    '.SH FILES',
    ...items([
      [
        './vlog-dr.yaml, ~/.config/vlog-dr/config.yaml, /etc/vlog-dr/vlog-dr.yaml',
        'the default configuration files',
      ],
    ]),
    '.SH EXIT STATUS',
    plain(exitCodesText()),
  ];
  return `${page.join('\n')}\n`;
}

function manSection(spec: CommandSpec): string[] {
  const { path, args = '', examples = [] } = spec;
  return [
    `.SS ${plain(`vlog-dr ${path} ${args}`.trim())}`,
    plain(describeCommand(spec)),
    ...groupOptions(spec).flatMap(({ heading, options }) =>
      heading === undefined ? items(options) : [`.PP\n\\fI${plain(heading)}:\\fR`, ...items(options)],
    ),
    '.PP\nExamples:\n.RS\n.nf',
    ...examples.map(plain),
    '.fi\n.RE',
  ];
}

function items(pairs: readonly (readonly [what: string, says: string, ...rest: unknown[]])[]): string[] {
  return pairs.map(([what, says]) => `.TP\n\\fB${plain(what)}\\fR\n${plain(says)}`);
}

/** Escapes text for roff, so that dashes can be copied and no line is parsed as a roff request. */
function plain(text: string): string {
  const escaped = text.replaceAll('\\', '\\e').replaceAll('-', '\\-').replaceAll('`', '');
  return escaped.replace(/^([.'])/gm, '\\&$1');
}

/**
 * Looks up names for shell completion in the cluster or on this machine, by kind. Each lookup sends as few
 * requests as possible, and loads only its own modules, because the user is waiting at the prompt.
 */
const KNOWN: Readonly<Record<string, (app: App, options: Options) => Promise<readonly string[]>>> = {
  logs,
  backups,
  servers: async (app) => {
    const { logServers, zookeeper } = await app.config();
    return [...logServers, ...(zookeeper ? [zookeeper] : [])].map(({ id }) => id);
  },
  runs: async (app) => (await app.runs(await app.anyConfig()).list()).map(({ runId }) => runId),
  'playbook-runs': async (app) =>
    (await app.playbookRuns(await app.anyConfig()).list()).map(({ runId }) => runId),
  playbooks: async (app, options) => {
    const { loadPlaybooks } = await import('./guide/library.ts');
    return (await loadPlaybooks(app, options.forCommand('playbook list'))).map(({ playbook }) => playbook.id);
  },
  scenarios: async () => (await import('./lab/drill/scenarios.ts')).SCENARIOS.map(({ name }) => name),
};

/**
 * Returns no names if the kind is unknown or the lookup fails, because completion must not print errors into
 * the line being typed.
 */
async function knownNames(app: App, kind: string, options: Options): Promise<readonly string[]> {
  if (!Object.hasOwn(KNOWN, kind)) return [];
  return (await KNOWN[kind]?.(app, options).catch(() => [])) ?? [];
}

/** Returns the kind of name that a command takes as arguments. */
function kindOfArguments({ path, args = '' }: CommandSpec): string | undefined {
  if (args.includes('LOG')) return 'logs';
  if (args.includes('SERVER')) return 'servers';
  if (args.includes('SCENARIO')) return 'scenarios';
  if (path.startsWith('backups ') && args !== '') return 'backups';
  if (path === 'playbook show' || path === 'playbook run') return 'playbooks';
  if (!args.includes('ID')) return undefined;
  return { playbook: 'playbook-runs', runs: 'runs' }[path.split(' ')[0] ?? ''];
}

/** Works even if the MetaStore is lost, because this machine caches the chains that it has read. */
async function logs(app: App): Promise<readonly string[]> {
  // Opening the repository would take longer than everything else.
  const { repository: _, ...config } = await app.config();
  const { cluster, chainCache } = await app.connectWith(config);
  const found = await Promise.allSettled([cluster.metaStore.list(), chainCache.list()]);
  return [...new Set(found.flatMap((one) => (one.status === 'fulfilled' ? one.value : [])))].sort();
}

async function backups(app: App): Promise<readonly string[]> {
  const { formatId } = await import('./engines/native/backup/snapshots.ts');
  const { snapshots } = (await app.connect()).cluster;
  const ids: string[] = [];
  for await (const log of snapshots?.listLogs() ?? [])
    for await (const { ref } of snapshots?.list(logId(log)) ?? []) ids.push(formatId(ref));
  return ids;
}
