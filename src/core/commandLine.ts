/** Words as a shell takes them back. */
export function shellText(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(' ');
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

export function nextCommand(verb: string, ...args: readonly string[]): NextCommand {
  return new NextCommand(verb, args);
}

/** More logs than this are not typed one by one. */
const MOST_TYPED = 4;

/** `reconfigure` and `seal` take several logs, or all that need it. */
export function commandOn(verb: string, logs: readonly string[]): NextCommand {
  return new NextCommand(verb, logs.length > MOST_TYPED ? ['--all'] : logs);
}

/** One consent for each risk: `--accept-loss all` instead of sixty times `--accept-loss LOG`. */
export function consentFlags(needs: readonly string[]): string[] {
  // What is guessed of a whole Restate cluster is a risk of its own.
  const isOfLog = (need: string) => /^--accept-(loss|unproven) (?!cluster$)/.test(need);
  const flagOf = (need: string) => need.split(' ')[0] ?? '';
  const count = (flag: string) => new Set(needs.filter((one) => isOfLog(one) && flagOf(one) === flag)).size;
  const flags = needs.map((need) =>
    isOfLog(need) && count(flagOf(need)) > MOST_TYPED ? `${flagOf(need)} all` : need,
  );
  return [...new Set(flags)];
}

/** The same consents as the arguments of a command. A plan stores each flag and its value in one string. */
export function consentArgs(needs: readonly string[]): string[] {
  return consentFlags(needs).flatMap((need) => need.split(/ (.*)/s, 2));
}
