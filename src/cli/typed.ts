import { NextCommand, shellText, shellWords } from '../core/commandLine.ts';
import { adviceText } from '../core/text.ts';
import type { Cli, Typed } from './app.ts';
import { GLOBAL_OPTIONS } from './program.ts';

/** The flags that select a cluster and the directory that records its runs. */
const NAMES_CLUSTER = new Set([
  '--config',
  '--cluster',
  '--state-dir',
  '--metastore',
  '--repository',
  '--token-file',
]);
const TAKES_VALUE = new Set([
  ...GLOBAL_OPTIONS.flatMap(([flags]) => (flags.includes('<') ? [flags.split(' ')[0]] : [])),
  ...['--plan-out', '--dir', '--playbooks'],
]);

export function typedIn(argv: readonly string[]): Typed {
  const words: string[] = [];
  const given: [flag: string, value: string][] = [];
  let verb: string | undefined;
  for (let index = 0; index < argv.length; index += 1) {
    const word = argv[index] ?? '';
    const [flag = ''] = word.split('=', 1);
    const isJoined = word.length > flag.length;
    const takesNext = !isJoined && TAKES_VALUE.has(flag);
    const value = isJoined ? word.slice(flag.length + 1) : (argv[index + 1] ?? '');
    if (takesNext) index += 1;
    if (verb === undefined && !word.startsWith('-')) {
      verb = word;
      continue;
    }
    // Drop `--plan-out`: the file already holds the plan, and is never overwritten.
    if (flag === '--plan-out') continue;
    words.push(...(takesNext ? [word, value] : [word]));
    given.push([flag, value]);
  }
  const command = new NextCommand(verb ?? '', words);
  const playbooks = given.filter(([flag]) => flag === '--playbooks');
  // In `sandbox up --metastore etcd`, the flag names a kind of MetaStore, not an address.
  if (verb !== 'sandbox')
    return { command, playbooks, cluster: given.filter(([flag]) => NAMES_CLUSTER.has(flag)) };
  const dir = given.findLast(([flag]) => flag === '--dir')?.[1];
  if (dir === undefined) return { command, playbooks, cluster: [] };
  const config = `${dir.replace(/\/$/, '')}/vlog-dr.yaml`;
  return { command, playbooks, cluster: [['--config', config]], sandbox: dir };
}

/**
 * Returns the typed command line with more arguments. Returns `undefined` in a playbook step, because the
 * playbook says what comes next.
 */
export function sameCommand(typed: Typed | undefined, ...args: readonly string[]): NextCommand | undefined {
  return typed && new NextCommand(typed.command.verb, [...typed.command.args, ...args]);
}

/** Returns the typed command line with another value for one flag. */
export function replaceValue(typed: Typed, flag: string, value: string): Typed {
  const args = typed.command.args.map((word, index, all) =>
    all[index - 1] === flag ? value : word.startsWith(`${flag}=`) ? `${flag}=${value}` : word,
  );
  return { ...typed, command: new NextCommand(typed.command.verb, args) };
}

type TypedFlags = Omit<Typed, 'command'>;

/**
 * The commands that do not address a configured cluster, and those that read playbooks. A word names a whole
 * group.
 */
const OF_NO_CLUSTER = ['serve', 'init', 'schema', 'completion', 'drill list', 'drill run'];
const TAKES_PLAYBOOKS = ['guide', 'playbook list', 'playbook show', 'playbook run', 'playbook resume'];

/** Returns the flags of this command line that a proposed command needs as well, and does not have yet. */
function listMissingFlags(words: readonly string[], { cluster, playbooks, sandbox }: TypedFlags): string[] {
  const is = (path: string): boolean => path.split(' ').every((word, index) => words[index] === word);
  if (words[0]?.startsWith('--') || words.includes('--help') || OF_NO_CLUSTER.some(is)) return [];
  const ofSandbox = sandbox === undefined ? [] : [['--dir', sandbox] as const];
  const needed = is('sandbox') ? ofSandbox : [...cluster, ...(TAKES_PLAYBOOKS.some(is) ? playbooks : [])];
  return needed.filter(([flag]) => !words.some((word) => word.split('=')[0] === flag)).flat();
}

/**
 * The markup of a command inside a message: backticks, or a `$` prompt on a line of its own. Messages are
 * plain strings because saved plans, journals and users' playbooks hold them in that form, and a plan that is
 * applied with another `--config` must print commands for that one. The sentence around a command is never
 * parsed, and `shellText` leaves no backtick or line break in a value.
 */
const MARKED_COMMAND = /(?<=`)vlog-dr [^`\n]+(?=`)|(?<=^\s*\$ )vlog-dr .+$/gm;

/**
 * Adds the flags of this command line to each command in the text, so that the command can be pasted
 * unchanged.
 */
export function pasteable(text: string, context: TypedFlags): string {
  if (context.cluster.length + context.playbooks.length === 0) return text;
  return text.replace(MARKED_COMMAND, (command) =>
    `${command} ${shellText(listMissingFlags(shellWords(command).slice(1), context))}`.trimEnd(),
  );
}

type Voices = Pick<Cli, 'out' | 'reporter' | 'prompter'>;

/**
 * Wraps the output, the reporter and the prompter, so that results, notes and questions all pass through
 * `pasteable`.
 */
export function sayingPasteable({ out, reporter, prompter }: Voices, typed: Typed): Voices {
  const format = (text: string) => pasteable(text, typed);
  const formatAll = (texts: string | readonly string[]) => [texts].flat().map(format);
  return {
    out: {
      ...out,
      result: (value, text, next) =>
        out.result(value, () => formatAll(text()), next && format(adviceText(next))),
      line: (value, text) => out.line(value, format(text)),
      update: (value, { line, screen }, next) =>
        out.update(value, { line: format(line), screen: formatAll(screen) }, format(adviceText(next))),
    },
    reporter: {
      ...reporter,
      note: (message) => reporter.note(format(message)),
      warn: (message) => reporter.warn(format(message)),
      text: (lines) => reporter.text(format(lines)),
    },
    prompter: {
      ...prompter,
      guided: ({ message, explanation, choices, ...question }) =>
        prompter.guided({
          ...question,
          message: format(message),
          explanation: format(explanation),
          ...(choices && {
            choices: choices.map(({ consequence, ...choice }) => ({
              ...choice,
              ...(consequence !== undefined && { consequence: format(consequence) }),
            })),
          }),
        }),
    },
  };
}
