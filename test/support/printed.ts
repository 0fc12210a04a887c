import { parseCommandLine } from '../../src/cli/program.ts';
import { typedIn } from '../../src/cli/typed.ts';
import { COMMAND_TABLE } from '../../src/commandTable.ts';

/** Matches a placeholder that the reader must fill in, such as `LOG`, `NEW_DIRECTORY` or `ID…`. */
const PLACEHOLDER = /^(?:\w+=)?[A-Z][A-Z_]+…?$/;

/** Returns the commands in a text, either between backticks or on their own line after a prompt. */
export function commandsIn(text: string): string[] {
  const found = text.matchAll(/`(vlog-dr [^`]+)`|^\s*\$ (?:npx )?(vlog-dr .+?)(?: +# .*)?$/gm);
  return [...found].map(([, quoted, prompted]) => quoted ?? prompted ?? '');
}

/** Splits a command as a shell would, and returns the reason why the real parser rejects it, if it does. */
export function problemOf(command: string): string | undefined {
  if (problems.has(command)) return problems.get(command) ?? undefined;
  const problem = problemFound(command);
  problems.set(command, problem ?? null);
  return problem;
}

/** Caches the results, because most commands are printed many times. */
const problems = new Map<string, string | null>();

function problemFound(command: string): string | undefined {
  try {
    // The shell, not the program, reads `< FILE`.
    const args = shellWords(command).filter(
      (word, at, words) => at > 0 && word !== '<' && words[at - 1] !== '<',
    );
    const { invocation, printed } = parseCommandLine(COMMAND_TABLE, args, {
      version: '0.0.0',
      columns: 80,
    });
    return invocation === undefined && printed === '' ? 'it does nothing' : undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/**
 * Throws unless every printed command can be pasted into a shell. It must parse, contain no placeholder, and
 * select the cluster with the same flags as the command that printed it.
 */
export function mustBePasteable(args: readonly string[], printed: string): void {
  if (args.includes('--help') || args[0] === 'completion') return;
  const text = args.includes('--json') ? printed.replaceAll('\\n', '\n').replaceAll('\\"', '"') : printed;
  const [bare] = bareCommandsIn(text);
  if (bare !== undefined)
    throw new Error(`"${bare}", printed by vlog-dr ${args.join(' ')}: not in backticks`);
  const { cluster } = typedIn(args);
  for (const command of commandsIn(text)) {
    const words = shellWords(command);
    const problem =
      problemOf(command) ??
      (words.some((word) => PLACEHOLDER.test(word)) && !OPEN.has(words.slice(1).join(' '))
        ? 'the reader must fill something in'
        : undefined) ??
      (args.includes('--json') || OF_NO_CLUSTER.test(command)
        ? undefined
        : cluster
            .filter(([flag]) => !words.includes(flag))
            .map(([flag]) => `it has no ${flag}`)
            .at(0));
    if (problem !== undefined)
      throw new Error(`\`${command}\`, printed by vlog-dr ${args.join(' ')}: ${problem}`);
  }
}

/**
 * Returns the commands that are not in backticks. The flags that select the cluster are not added to such
 * commands.
 */
export function bareCommandsIn(text: string): string[] {
  return [...text.matchAll(/(?<![`"']|\$ |npx |Usage: )\bvlog-dr ([a-z-]+)\b.{0,40}/g)].flatMap(
    ([found, verb = '']) => (VERBS.has(verb) && !OF_NO_CLUSTER.test(found) ? [found] : []),
  );
}

const VERBS = new Set(COMMAND_TABLE.commands.map(({ path }) => path.split(' ')[0]));
const OF_NO_CLUSTER = /^vlog-dr (?:sandbox|serve|init|schema|completion|drill|.*--help$)/;
/** Commands that may contain a placeholder, because only the reader can know the value. */
const OPEN: ReadonlySet<string> = new Set(['COMMAND --help']);

/** Splits a line into words as a shell does, handling plain words and both kinds of quotes. */
function shellWords(line: string): string[] {
  const words = line.match(/(?:'[^']*'|"[^"]*"|\\.|[^\s'\\])+/g) ?? [];
  return words.map((word) => word.replace(/'([^']*)'|"([^"]*)"|\\(.)/g, '$1$2$3'));
}
