import type { NextCommand } from '../core/commandLine.ts';
/** `12 ms`, `1.2 s`, `3 min 20 s`, `2 h 5 min`: as exact as a reader needs it. */
export function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 100_000) return `${(ms / 1_000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1_000);
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3_600)} h ${Math.floor((seconds % 3_600) / 60)} min`;
}

/** Of a clock reading in milliseconds, in UTC. */
export function momentText(at: number): string {
  return new Date(at)
    .toISOString()
    .replace('T', ' ')
    .replace(/\.\d+Z$/, ' UTC');
}

/** The width that every terminal has, and that a ticket keeps. */
const WIDTH = 80;

/** Words in lines of at most `width` columns behind a label; the following lines stand under the first word. */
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

/** Text in lines of at most 80 columns. A command in backticks is never broken, however long: it is there to be pasted. */
export function folded(text: string, label: string, indent = ' '.repeat(label.length)): string[] {
  return wrapped(text.match(/`[^`]*`\S*|\S+/g) ?? [], { label, indent, width: WIDTH });
}

/** What the operator should do after a command: one command, or a sentence if there is more to say. */
export type Advice = NextCommand | string;

export function adviceText(next: Advice): string {
  return typeof next === 'string' ? next : `\`${next}\``;
}

export function withNext(text: string, next: Advice | undefined): string {
  return next === undefined ? text : `${text}\nNext: ${adviceText(next)}`;
}
