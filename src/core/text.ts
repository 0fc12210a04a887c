import type { NextCommand } from './commandLine.ts';
import { ascending } from './compare.ts';
import type { Interval } from './ids.ts';

/** Formats a duration with a precision that suits its size: `12 ms`, `1.2 s`, `3 min 20 s`, `2 h 5 min`. */
export function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 100_000) return `${(ms / 1_000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1_000);
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3_600)} h ${Math.floor((seconds % 3_600) / 60)} min`;
}

/** Formats a timestamp in milliseconds as a date and time in UTC. */
export function momentText(at: number): string {
  return new Date(at)
    .toISOString()
    .replace('T', ' ')
    .replace(/\.\d+Z$/, ' UTC');
}

/** Describes a restorable range. Both times are exact, because a rounded one may select another backup, or none. */
export function rangeText({ from, until }: { readonly from: number; readonly until: number }): string {
  const [start, end] = [from, until].map((at) => new Date(at).toISOString());
  return `from ${start} to ${end}`;
}

/** A width that fits every terminal and is not rewrapped in a ticket. */
const WIDTH = 80;

/**
 * Wraps words into lines of at most `width` columns after a label. Continuation lines align with the first
 * word.
 */
export function wrapped(
  words: readonly string[],
  {
    label,
    indent = ' '.repeat(label.length),
    width,
  }: { readonly label: string; readonly indent?: string; readonly width: number },
): string[] {
  const lines: string[] = [];
  let line = label;
  for (const word of words) {
    const isFirst = line === label || line === indent;
    if (!isFirst && line.length + 1 + word.length > width) {
      lines.push(line);
      line = indent + word;
    } else line += isFirst ? word : ` ${word}`;
  }
  return [...lines, line];
}

/** Wraps text at 80 columns. A command in backticks is never broken, so that it can be pasted. */
export function folded(text: string, label: string, indent = ' '.repeat(label.length)): string[] {
  return wrapped(text.match(/`[^`]*`\S*|\S+/g) ?? [], { label, indent, width: WIDTH });
}

/** The operator's next step after a command: one command, or a sentence if there is more to say. */
export type Advice = NextCommand | string;

export function adviceText(next: Advice): string {
  return typeof next === 'string' ? next : `\`${next}\``;
}

export function withNext(text: string, next: Advice | undefined): string {
  return next === undefined ? text : `${text}\nNext: ${adviceText(next)}`;
}

/** Builds a list without the `false` and `undefined` items: `listOf('a', isLate && 'b')`. */
export function listOf<T>(...all: readonly (T | false | undefined)[]): T[] {
  return all.filter((one): one is T => one !== false && one !== undefined);
}

/** Chooses the form of a word that agrees with a count: `inflect(2, 'is', 'are')`. */
export function inflect(count: number | bigint, singular: string, other = pluralOf(singular)): string {
  return Number(count) === 1 ? singular : other;
}

/** Formats a count with its noun: `1 node`, `3 nodes`, `2 copies`. */
export function plural(count: number | bigint, noun: string): string {
  return `${count} ${inflect(count, noun)}`;
}

function pluralOf(noun: string): string {
  if (/[^aeiou]y$/.test(noun)) return `${noun.slice(0, -1)}ies`;
  return /(s|x|ch|sh)$/.test(noun) ? `${noun}es` : `${noun}s`;
}

/** Returns `s1, s2, s3`, or `none` for an empty list. */
export function names(servers: readonly string[]): string {
  return servers.length === 0 ? 'none' : servers.join(', ');
}

/** `s1+s2, or s3`: any one of these sets would do. */
export function anyOfText(sets: readonly (readonly string[])[]): string {
  const sorted = sets
    .map((set) => set.toSorted())
    .sort((a, b) => a.length - b.length || `${a}`.localeCompare(`${b}`));
  return sorted.map((set) => set.join('+')).join(', or ');
}

/**
 * `100 to 120`, with an inclusive start and an exclusive end as everywhere, or `from 120 on` if the end is
 * unknown.
 */
export function interval({ from, to }: Interval): string {
  return to === undefined ? `from ${from} on` : `${from} to ${to}`;
}

export function intervals(all: readonly Interval[]): string {
  return all.map(interval).join('; ');
}

/** Like `intervals`, but separated by commas for use within a sentence. */
export function ranges(all: readonly Interval[]): string {
  return all.map(interval).join(', ');
}

/** The limit on lines of one kind. More would bury the important ones. */
const MOST_LINES = 10;

export function truncateLines(lines: readonly string[], most = MOST_LINES): readonly string[] {
  if (lines.length <= most) return lines;
  return [...lines.slice(0, most), `  … and ${lines.length - most} more (--json lists all)`];
}

/**
 * Compares names in natural order: 1, 2, 10, and `orders-2` before `orders-10`. The order does not depend on
 * the locale.
 */
export function byName(a: string, b: string): number {
  const [ofA, ofB] = [splitName(a), splitName(b)];
  for (let index = 0; index < Math.min(ofA.length, ofB.length); index += 1) {
    const [one = '', other = ''] = [ofA[index], ofB[index]];
    if (one === other) continue;
    const isCounted = /^\d/.test(one) && /^\d/.test(other);
    const difference = isCounted ? ascending(BigInt(one), BigInt(other)) : 0;
    return difference === 0 ? ascending(one, other) : difference;
  }
  return ofA.length - ofB.length;
}

function splitName(name: string): string[] {
  return name.match(/\d+|\D+/g) ?? [];
}

/** A list with more names and ranges than this is cut short and shown with a count. */
const MOST_PIECES = 8;

/**
 * Formats log names for a sentence: `log 7`; `logs 1–60`; `logs 1–3, 7 and orders`;
 * `214 logs (1, 3, 5, 7, 9, 11, 13, 15, …)`.
 */
export function logsText(logs: readonly string[]): string {
  const ids = [...new Set(logs)].sort(byName);
  const pieces = toRanges(ids);
  if (ids.length === 1) return `log ${ids[0]}`;
  if (pieces.length > MOST_PIECES)
    return `${ids.length} logs (${pieces.slice(0, MOST_PIECES).join(', ')}, …)`;
  return `logs ${listed(pieces)}`;
}

/** Joins names for a sentence, such as `s1, s2 and s3`. */
export function listed(names: readonly string[], conjunction: 'and' | 'or' = 'and'): string {
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} ${conjunction} ${last}`;
}

/** Capitalizes text for the start of a sentence. */
export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Collapses three or more consecutive numbers into a range. */
function toRanges(ids: readonly string[]): string[] {
  const runs: string[][] = [];
  for (const id of ids) {
    const run = runs.at(-1);
    const before = run?.at(-1);
    if (run !== undefined && before !== undefined && follows(before, id)) run.push(id);
    else runs.push([id]);
  }
  return runs.flatMap((run) => (run.length > 2 ? [`${run[0]}–${run.at(-1)}`] : run));
}

function follows(before: string, id: string): boolean {
  const isNumber = (text: string) => /^(0|[1-9]\d*)$/.test(text);
  return isNumber(before) && isNumber(id) && BigInt(id) === BigInt(before) + 1n;
}

interface NumberedLine {
  readonly line: string;
  readonly number: number;
  readonly isTerminated: boolean;
}

/**
 * Yields the lines that are not empty, without their terminators, and with their numbers from 1. Unlike
 * `split`, it takes no memory for the others.
 */
export function* numberedLines(text: string): Iterable<NumberedLine> {
  for (let start = 0, number = 1; start < text.length; number += 1) {
    const newline = text.indexOf('\n', start);
    const end = newline < 0 ? text.length : newline;
    const last = text.charCodeAt(end - 1) === 13 ? end - 1 : end;
    if (last > start) yield { line: text.slice(start, last), number, isTerminated: newline >= 0 };
    start = end + 1;
  }
}
