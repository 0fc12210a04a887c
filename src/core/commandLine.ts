import type { CommandPath } from './commandPaths.ts';
import { type ConsentFlag, decodeConsent, encodeConsent, type Risk, toArguments } from './consent.ts';
import { UNPRINTABLE } from './printable.ts';

/** Joins words for a script, quoted so that any POSIX shell parses them back unchanged. */
export function scriptText(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(' ');
}

/** A backtick would end a command inside a sentence, and the other characters are not printed as they are. */
const UNPASTEABLE = new RegExp(`\`|${UNPRINTABLE.source}`, 'u');
const IN_OCTAL = new RegExp(`${UNPASTEABLE.source}|['\\\\]`, 'gu');

/**
 * Joins words into one printable line that the operator can paste. A word with odd characters has the form `$'\140'`.
 * The few shells that do not know that form read it as other text, and run nothing of it.
 */
export function shellText(words: readonly string[]): string {
  const toOctal = (character: string): string =>
    [...Buffer.from(character)].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  return words
    .map((word) => (UNPASTEABLE.test(word) ? `$'${word.replace(IN_OCTAL, toOctal)}'` : scriptText([word])))
    .join(' ');
}

/** The inverse of `shellText`. */
export function shellWords(line: string): string[] {
  const fromOctal = (escapes: string): string =>
    Buffer.from(
      escapes.split('\\').flatMap((digits) => (digits ? Number.parseInt(digits, 8) : [])),
    ).toString();
  const words = line.match(/(?:'[^']*'|\\.|[^\s'\\])+/g) ?? [];
  return words.map((word) =>
    word.startsWith("$'")
      ? word.slice(2, -1).replace(/(?:\\[0-7]{3})+/g, fromOctal)
      : word.replace(/'([^']*)'|\\(.)/g, (_, quoted, escaped) => quoted ?? escaped),
  );
}

/**
 * A command that the program proposes. Code inspects `verb` and `args`; the text is only for output,
 * including JSON.
 */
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
 * Builds a `reconfigure` or `seal` command for these logs. For many logs it uses `--all`, which selects every
 * log that needs it.
 */
export function commandOn(verb: 'reconfigure' | 'seal', logs: readonly string[]): NextCommand {
  return new NextCommand(verb, logs.length > MOST_TYPED ? ['--all'] : logs);
}

/**
 * Returns one flag for each risk, and collapses many `--accept-loss LOG` flags into `--accept-loss all`,
 * unless the plan's command reads `all` as the name of a log or node.
 */
export function consentFlags(needs: readonly ConsentFlag[], planKind?: string): ConsentFlag[] {
  const risks = [...new Set(needs)].map(decodeConsent);
  const isAllAName =
    planKind === 'retire' ||
    planKind === 'empty-nodes' ||
    risks.some((risk) => isOfLog(risk) && risk.subject === 'all');
  if (isAllAName) return [...new Set(needs)];
  const collapse = (risk: Risk): Risk =>
    isOfLog(risk) && risks.filter((one) => isOfLog(one) && one.kind === risk.kind).length > MOST_TYPED
      ? { kind: risk.kind, subject: 'all' }
      : risk;
  return [...new Set(risks.map(collapse).map(encodeConsent))];
}

/** Guesses about a whole Restate cluster are a separate risk, which `all` does not cover. */
function isOfLog(risk: Risk): risk is Risk & { readonly subject: string } {
  return (risk.kind === 'accept-loss' || risk.kind === 'accept-unproven') && risk.subject !== 'cluster';
}

/** Formats consents so that they can be pasted. A subject may be a path, or a name that another system has chosen. */
export function flagsText(flags: readonly ConsentFlag[]): string {
  return shellText(flags.flatMap(toArguments));
}

/** Like `consentFlags`, but as command arguments. */
export function consentArgs(needs: readonly ConsentFlag[], planKind?: string): string[] {
  return consentFlags(needs, planKind).flatMap(toArguments);
}
