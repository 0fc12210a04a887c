import { isUtf8 } from 'node:buffer';
import type { z } from 'zod';
import type { objectValuesSchema } from '../core/restate/objects/objectSchemas.ts';
import { diffValues, type ObjectDifference } from '../core/restate/objects/objectState.ts';
import { escapeText, formatObject } from '../core/restate/objects/objectText.ts';
import type { Output } from './app.ts';

/**
 * Formats an application's data. Its users control that data, so it must not act on a terminal or a
 * spreadsheet.
 */

/** A value in JSON output. Binary values are hexadecimal, as in the results of Restate's SQL. */
export function encodeValue(value: Uint8Array): { readonly utf8: string } | { readonly hex: string } {
  const bytes = Buffer.from(value);
  return isUtf8(bytes) ? { utf8: bytes.toString() } : { hex: bytes.toString('hex') };
}

function toFullText(value: Uint8Array | undefined): string {
  if (value === undefined) return '(none)';
  const encoded = encodeValue(value);
  return 'hex' in encoded ? `0x${encoded.hex}` : escapeText(encoded.utf8) || '(empty)';
}

/** The width of a value without `--verbose`, and how much of it precedes the first difference. */
const VALUE_WIDTH = 48;
const CONTEXT = 16;

/**
 * Formats values that are shown side by side. Long ones are cut around the first character at which they
 * differ.
 */
export function formatValues(
  values: readonly (Uint8Array | undefined)[],
  { isVerbose }: Pick<Output, 'isVerbose'>,
): string[] {
  const texts = values.map(toFullText);
  if (isVerbose || texts.every((text) => text.length <= VALUE_WIDTH)) return texts;
  const [first = '', second = ''] = texts;
  let same = 0;
  while (same < first.length && first[same] === second[same]) same += 1;
  const start = Math.max(0, same - CONTEXT);
  return texts.map((text) => {
    const shown = text.slice(start, start + VALUE_WIDTH).replace(/\p{Surrogate}/gu, '');
    return `${start > 0 ? '…' : ''}${shown}${text.length > start + VALUE_WIDTH ? '…' : ''}`;
  });
}

const CELL_WIDTH = 200;

/** Formats one cell of a query's result. A long one is cut without `--verbose`. */
export function formatCell(text: string, { isVerbose }: Pick<Output, 'isVerbose'>): string {
  if (isVerbose || text.length <= CELL_WIDTH) return escapeText(text);
  const start = text.slice(0, CELL_WIDTH).replace(/\p{Surrogate}/gu, '');
  return `${escapeText(start)}… (${text.length} characters; --verbose shows all)`;
}

/** The time to lay out a table grows with the square of its length, so a long one is printed in pages. */
const ROWS_PER_PAGE = 100;

export function formatLongTable(
  out: Pick<Output, 'table'>,
  head: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const pages = Array.from({ length: Math.max(1, Math.ceil(rows.length / ROWS_PER_PAGE)) }, (_, page) =>
    out.table(head, rows.slice(page * ROWS_PER_PAGE, (page + 1) * ROWS_PER_PAGE)),
  );
  return pages.join('\n\n');
}

/** A spreadsheet evaluates a cell that begins with one of these, even if the cell is quoted. */
const FORMULA = /^(?:[\t\r\n]|\s*[=+\-@＝＋－＠])/;

/**
 * Formats one line of CSV (RFC 4180). Text is always quoted, so NULL, which is an empty field, differs from
 * an empty string. Text that would be evaluated as a formula gets a leading apostrophe.
 */
export function formatCsvLine(cells: readonly (string | number | bigint | boolean | null)[]): string {
  const fields = cells.map((cell) => {
    if (typeof cell !== 'string') return String(cell ?? '');
    return `"${FORMULA.test(cell) ? "'" : ''}${cell.replaceAll('"', '""')}"`;
  });
  return `${fields.join(',')}\r\n`;
}

/** A table with one row for each value that differs. */
export function formatDifferences(
  differences: readonly ObjectDifference[],
  titles: readonly [from: string, to: string],
  out: Output,
): string {
  const rows = differences.flatMap(({ id, from, to }) =>
    diffValues(from, to).map((one) => [
      formatObject(id),
      escapeText(one.name),
      ...formatValues([one.from, one.to], out),
    ]),
  );
  return formatLongTable(out, ['KEY', 'VALUE', ...titles], rows);
}

export function encodeDifference({ id, from, to }: ObjectDifference): z.infer<typeof objectValuesSchema> {
  const values = diffValues(from, to).map((one) => ({
    name: one.name,
    from: one.from === undefined ? null : encodeValue(one.from),
    to: one.to === undefined ? null : encodeValue(one.to),
  }));
  return { ...id, values };
}
