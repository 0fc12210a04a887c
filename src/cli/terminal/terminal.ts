import type { Readable, Writable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import Table from 'cli-table3';
import { escapeText } from '../../core/restate/objects/objectText.ts';
import { wrapped } from '../../core/text.ts';
import type { Environment } from '../configFile.ts';

/**
 * The capabilities of a terminal or other output stream. They are determined once, from the arguments of
 * `main`.
 */
export interface Terminal {
  readonly isTerminal: boolean;
  readonly hasColour: boolean;
  /** Whether more than ASCII can be shown. */
  readonly hasUnicode: boolean;
  readonly columns: number;
  /** Present only if the terminal can redraw its output. */
  readonly rows?: number | undefined;
  write(text: string): void;
}

/** `NO_COLOR` overrides `FORCE_COLOR`, and a dumb terminal has no colour (no-color.org, force-color.org). */
export function wantsColour(isTerminal: boolean, env: Environment): boolean {
  if (env.NO_COLOR !== undefined && env.NO_COLOR !== '') return false;
  if (env.FORCE_COLOR !== undefined) return env.FORCE_COLOR !== '0' && env.FORCE_COLOR !== 'false';
  return isTerminal && env.TERM !== 'dumb';
}

/** Follows the Unix convention: the first of the three locale variables that is set decides. */
function wantsUnicode(env: Environment): boolean {
  const locale = env.LC_ALL || env.LC_CTYPE || env.LANG || '';
  return /utf-?8/i.test(locale) && env.TERM !== 'dumb';
}

const ASCII: Readonly<Record<string, string>> = {
  '…': '...',
  '✓': 'ok',
  '✗': 'x',
  '✔': 'ok',
  '✖': 'x',
  '·': '-',
  '–': '-',
  '→': '->',
};

/** Replaces the few Unicode symbols that we print, for a terminal that shows only ASCII. */
function toAscii(text: string): string {
  return text.replace(/[…✓✗✔✖·–→]/g, (mark) => ASCII[mark] ?? '?');
}

/** Animation needs a terminal that can erase its output, which a dumb terminal cannot. */
export function wantsMotion(isTerminal: boolean, env: Environment): boolean {
  return isTerminal && env.TERM !== 'dumb' && !isCi(env);
}

export function isCi(env: Environment): boolean {
  return env.CI !== undefined && env.CI !== '' && env.CI !== 'false' && env.CI !== '0';
}

const CODES = { red: 31, green: 32, yellow: 33, cyan: 36, bold: 1 } as const;

export function paint(
  terminal: Pick<Terminal, 'hasColour'>,
  style: keyof typeof CODES,
  text: string,
): string {
  return terminal.hasColour ? `\u001b[${CODES[style]}m${text}\u001b[0m` : text;
}

const OWN_COLOURS = [0, ...Object.values(CODES)].map((code) => `\u001b[${code}m`);

/**
 * Escapes the characters that would act on a terminal, except for tabs, line ends and the colours of `paint`. All text
 * passes through here on its way out, also into a pipe, because a saved log is shown on a terminal later. The escapes
 * are those of JSON, which itself leaves some control characters unescaped, so a document keeps its value.
 */
export function escapeControls(text: string, { hasColour }: Pick<Terminal, 'hasColour'>): string {
  return text.replace(/\r\n|[^\t\n -~](?:\[\d+m)?/gu, (found) =>
    found === '\r\n' || (hasColour && OWN_COLOURS.includes(found)) ? found : escapeText(found),
  );
}

const MARKS: readonly (readonly [RegExp, keyof typeof CODES])[] = [
  [
    /\b(?:CRITICAL|CONTRADICTION|(?:POSSIBLY )?LOST|DOWN|UNAVAILABLE|NOT DONE|NOT SERVING|ACCEPTS NO WRITES)\b(?![_-])/g,
    'red',
  ],
  [/\b(?:WARN|ATTENTION|UNPROVEN|UNKNOWN|NOT CHANGED)\b(?![_-])/g, 'yellow'],
  [/\b(?:OK|PROVEN)\b(?![_-])/g, 'green'],
  [/^Next:/gm, 'bold'],
];

/** Colours the keywords that a reader scans for. The text is the same without colour. */
export function marked(terminal: Pick<Terminal, 'hasColour'>, text: string): string {
  if (!terminal.hasColour) return text;
  return MARKS.reduce(
    (all, [word, style]) => all.replace(word, (found) => paint(terminal, style, found)),
    text,
  );
}

/**
 * Wraps lines between words to fit the terminal, and aligns continuation lines with the first word. Output
 * that does not go to a terminal is not wrapped. Commands are never wrapped, because the operator may copy
 * them.
 */
export function fitted(
  text: string,
  { isTerminal, columns }: Pick<Terminal, 'isTerminal' | 'columns'>,
): string {
  if (!isTerminal || columns < 20) return text;
  return text
    .split('\n')
    .flatMap((line) => (widthOf(line) <= columns || /^\s*\$ /.test(line) ? [line] : broken(line, columns)))
    .join('\n');
}

/** Returns the width in columns, ignoring colour codes. */
export function widthOf(line: string): number {
  return stripVTControlCharacters(line).length;
}

/** Text in backticks is one word. A backtick that belongs to a name must not pair with that of a later command. */
const QUOTED_OR_SPACE = /`[^`]*`(?!vlog-dr )| /g;

function splitWords(line: string): string[] {
  const spaces = [...line.matchAll(QUOTED_OR_SPACE)].flatMap(({ 0: found, index }) =>
    found === ' ' ? index : [],
  );
  return [-1, ...spaces].map((before, place) => line.slice(before + 1, spaces[place]));
}

function broken(line: string, columns: number): string[] {
  const label = /^\s*(?:(?:\d+\.|-|·|!|Next:|CRITICAL|WARN|INFO)\s+)?/.exec(line)?.[0] ?? '';
  return wrapped(splitWords(line.slice(label.length)), { label, width: columns });
}

const EDGES = ['top', 'bottom'].flatMap((edge) => [edge, `${edge}-mid`, `${edge}-left`, `${edge}-right`]);
const RULES = ['left', 'mid', 'right'].flatMap((rule) => [rule, `${rule}-mid`]);
const NO_LINES = { ...Object.fromEntries([...EDGES, ...RULES].map((name) => [name, ''])), middle: '  ' };

/**
 * Formats a table without borders, so that it can be copied into a ticket. On a terminal, the widest column
 * is wrapped so that all columns fit.
 */
export function textTable(
  terminal: Pick<Terminal, 'hasColour' | 'isTerminal' | 'columns'>,
  head: readonly string[],
  cells: readonly (readonly string[])[],
): string {
  // The escapes take more columns than the characters that they replace.
  const plain = cells.map((row) => row.map((cell) => escapeControls(cell, { hasColour: false })));
  const rows = terminal.isTerminal ? folded([head, ...plain], terminal.columns).slice(1) : plain;
  const table = new Table({
    head: head.map((title) => paint(terminal, 'bold', title)),
    chars: NO_LINES,
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0, compact: true },
  });
  table.push(...rows.map((row) => [...row]));
  return table
    .toString()
    .split('\n')
    .map((line) => line.trimEnd())
    .join('\n');
}

function folded(rows: readonly (readonly string[])[], columns: number): string[][] {
  const widths = (rows[0] ?? []).map((_, index) => Math.max(...rows.map((row) => row[index]?.length ?? 0)));
  const widest = widths.indexOf(Math.max(...widths));
  const others = widths.reduce((sum, width, place) => (place === widest ? sum : sum + width + 2), 0);
  const fold = (cell: string) =>
    wrapped(splitWords(cell), { label: '', width: Math.max(20, columns - others) }).join('\n');
  return rows.map((row) => row.map((cell, index) => (index === widest ? fold(cell) : cell)));
}

export function openTerminal(
  stream: Writable & { readonly isTTY?: boolean; readonly columns?: number; readonly rows?: number },
  env: Environment,
): Terminal {
  const isTerminal = stream.isTTY === true;
  const hasUnicode = wantsUnicode(env);
  const hasColour = wantsColour(isTerminal, env);
  return {
    isTerminal,
    hasColour,
    hasUnicode,
    // A serial console reports its size as 0.
    columns: stream.columns || 100,
    // Read on every access, because the window can be resized.
    get rows() {
      return wantsMotion(isTerminal, env) && stream.rows !== 0 ? stream.rows : undefined;
    },
    write: (text) => {
      stream.write(escapeControls(isTerminal && !hasUnicode ? toAscii(text) : text, { hasColour }));
    },
  };
}

/**
 * The process environment of a command. It is injected, so that a test can run `main` without starting a
 * process.
 */
export interface ProcessIo {
  readonly stdin: Readable & { readonly isTTY?: boolean; readonly fd?: number };
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly stderr: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly env: Environment;
  readonly cwd: string;
  /** Aborted when the user wants to stop. */
  readonly signal: AbortSignal;
}
