import type { CommandPath } from './commandPaths.ts';

/** Joins words into a command line, quoted so that a shell parses them back unchanged. */
export function shellText(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(' ');
}

/** The inverse of `shellText`. */
export function shellWords(line: string): string[] {
  const words = line.match(/(?:'[^']*'|\\.|[^\s'\\])+/g) ?? [];
  return words.map((word) => word.replace(/'([^']*)'|\\(.)/g, (_, quoted, escaped) => quoted ?? escaped));
}

/** A command that the program proposes. Code inspects `verb` and `args`; the text is only for output, including JSON. */
export class NextCommand {
  /** The path in the command table, such as `backups verify`. */
  readonly verb: string;
  readonly args: readonly string[];

  constructor(verb: string, args: readonly string[]) {
    this.verb = verb;
    this.args = args;
  }

  toString(): string {
    return `vlog-dr ${this.verb} ${shellText(this.args)}`.trimEnd();
  }

  toJSON(): string {
    return this.toString();
  }
}

export function nextCommand(verb: CommandPath, ...args: readonly string[]): NextCommand {
  return new NextCommand(verb, args);
}

/** Formats a command for use inside a sentence. The backticks mark it for `pasteable`. */
export function inlineCommand(verb: CommandPath, ...args: readonly string[]): string {
  return `\`${new NextCommand(verb, args)}\``;
}

/** The largest number of logs that a suggested command names individually. */
const MOST_TYPED = 4;

/**
 * Builds a `reconfigure` or `seal` command for these logs. For many logs it uses `--all`, which selects every log that
 * needs it.
 */
export function commandOn(verb: 'reconfigure' | 'seal', logs: readonly string[]): NextCommand {
  return new NextCommand(verb, logs.length > MOST_TYPED ? ['--all'] : logs);
}

/** Returns one flag for each risk, and collapses many `--accept-loss LOG` flags into `--accept-loss all`. */
export function consentFlags(needs: readonly string[]): string[] {
  // Guesses about a whole Restate cluster are a separate risk, which `all` does not cover.
  const isOfLog = (need: string) => /^--accept-(loss|unproven) (?!cluster$)/.test(need);
  const flagOf = (need: string) => need.split(' ')[0] ?? '';
  const count = (flag: string) => new Set(needs.filter((one) => isOfLog(one) && flagOf(one) === flag)).size;
  const flags = needs.map((need) =>
    isOfLog(need) && count(flagOf(need)) > MOST_TYPED ? `${flagOf(need)} all` : need,
  );
  return [...new Set(flags)];
}

/** Like `consentFlags`, but split into command arguments. A plan stores each flag and its value in one string. */
export function consentArgs(needs: readonly string[]): string[] {
  return consentFlags(needs).flatMap((need) => need.split(/ (.*)/s, 2));
}
