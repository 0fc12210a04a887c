import { replaceUnprintable } from './printable.ts';

/**
 * Builds a Markdown report for a ticket. Texts are plain, except that text between backticks is code. They
 * are untrusted, so they never become markup. An empty part is '', and is left out.
 */
export function report(title: string, ...parts: readonly string[]): string {
  return `${joined([`# ${inline(title)}`, ...parts])}\n`;
}

export function section(title: string, ...parts: readonly string[]): string {
  const content = joined(parts);
  return content === '' ? '' : `## ${inline(title)}\n\n${content}`;
}

function joined(parts: readonly string[]): string {
  return parts.filter((part) => part !== '').join('\n\n');
}

export function list(items: readonly string[]): string {
  return items.map((item) => `- ${inline(item)}`).join('\n');
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  const inCell = (text: string) => inline(text).replaceAll('|', '\\|');
  return [head.map(inCell), head.map(() => '---'), ...rows.map((row) => row.map(inCell))]
    .map(line)
    .join('\n');
}

/** Formats output or a command as a code block. The fence is longer than any run of backticks in the text. */
export function fenced(text: string): string {
  const longest = Math.max(2, ...[...text.matchAll(/`+/g)].map(([ticks]) => ticks.length));
  const fence = '`'.repeat(longest + 1);
  return `${fence}\n${replaceUnprintable(text)}\n${fence}`;
}

export function inline(text: string): string {
  const pieces = text.split('`');
  if (pieces.length % 2 === 0) return escaped(text);
  return pieces.map((piece, index) => (index % 2 === 1 ? `\`${oneLine(piece)}\`` : escaped(piece))).join('');
}

/**
 * Escapes a message so that it cannot become markup, and so that a line break in it cannot start a heading.
 */
function escaped(text: string): string {
  return oneLine(text).replace(/[\\`*_[\]<>#]/g, (character) => `\\${character}`);
}

function oneLine(text: string): string {
  return replaceUnprintable(text).replace(/\s*\n\s*/g, ' ');
}
