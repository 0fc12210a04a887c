import { plural, wrapped } from '../../core/text.ts';
import { fractionOf, MARKS, type Mark, marksIn, type Picture, type Row } from './picture.ts';

/** Only ASCII, so that the picture survives any terminal and being pasted into a ticket. */
const SYMBOLS: Readonly<Record<Mark, string>> = {
  copy: '#',
  backedUp: '=',
  unavailableCopy: '.',
  unknown: '?',
  unreadable: '!',
  lost: 'X',
};
const RANKED = Object.keys(MARKS).map((mark) => SYMBOLS[mark as Mark]);

const WIDTH = 80;
const INDENT = '  ';
const LABEL_COLUMNS = 12;
/** The columns after the scale. They stand for everything past the last known position. */
const OPEN_COLUMNS = 4;
const SCALE_COLUMNS = WIDTH - INDENT.length - LABEL_COLUMNS - 1 - OPEN_COLUMNS;
const MOST_ROWS = 14;

/**
 * Draws a log in 80 columns, without colour:
 *
 *     position     0                           60                         120
 *     segment      |0------------|1------------|2------------|3--------------->
 *     s1           ##############
 *     s2           ............................
 *     missing                    !!!!!!!!!!!!!!
 */
export function pictureText(picture: Picture | undefined): string[] {
  if (picture === undefined) return [];
  const rows = selectRows(picture.rows);
  const hidden = picture.rows.length - rows.length;
  const legend = marksIn({ rows }).map((mark) => `${SYMBOLS[mark]} ${MARKS[mark]}  `);
  return [
    line('position', positionCells(picture)),
    line('segment', segmentCells(picture)),
    ...rows.map((row) => line(row.label, rowCells(picture, row))),
    ...(hidden > 0 ? [line('', [`(${plural(hidden, 'more server')})`])] : []),
    ...wrapped(legend, { label: ' '.repeat(INDENT.length + LABEL_COLUMNS + 1), width: WIDTH }),
  ].map((text) => text.trimEnd());
}

/** If there are too many rows, those that show only intact copies are left out first. */
function selectRows(rows: readonly Row[]): Row[] {
  const weight = ({ parts }: Row): number =>
    parts.some(({ mark }) => mark !== 'copy' && mark !== 'unavailableCopy')
      ? 2
      : Number(parts.some(({ mark }) => mark === 'unavailableCopy'));
  const selected = new Set([...rows].sort((a, b) => weight(b) - weight(a)).slice(0, MOST_ROWS));
  return rows.filter((row) => selected.has(row));
}

/** A long name keeps its end, which is where the members of a cluster differ. */
function line(label: string, cells: readonly string[]): string {
  const shown = label.length > LABEL_COLUMNS ? `~${label.slice(1 - LABEL_COLUMNS)}` : label;
  return `${INDENT}${shown.padEnd(LABEL_COLUMNS)} ${cells.join('')}`;
}

/** A log without entries has no scale, so its picture consists of the open columns alone. */
function scaleColumns({ from, to }: Picture): number {
  return to > from ? SCALE_COLUMNS : 0;
}

function columnOf(picture: Picture, position: bigint): number {
  return Math.round(fractionOf(picture, position) * scaleColumns(picture));
}

function emptyCells(picture: Picture, fill = ' '): string[] {
  return Array.from({ length: scaleColumns(picture) + OPEN_COLUMNS }, () => fill);
}

function positionCells(picture: Picture): string[] {
  const { from, to, isTailKnown, segments } = picture;
  if (to === from) return [isTailKnown ? `${from} (empty)` : `${from} (tail unknown)`];
  const cells = emptyCells(picture);
  const put = (column: number, text: string): void => {
    const around = cells.slice(Math.max(0, column - 1), column + text.length + 1);
    const isFree = column + text.length <= cells.length && around.every((cell) => cell === ' ');
    if (isFree) cells.splice(column, text.length, ...text);
  };
  const end = isTailKnown ? `${to}` : `${to}+`;
  put(0, `${from}`);
  put(Math.min(SCALE_COLUMNS, cells.length - end.length), end);
  for (const { start } of segments.slice(1)) put(columnOf(picture, start), `${start}`);
  return cells;
}

/**
 * Every segment starts with `|`, followed by its number if there is room. `>` means that the log takes
 * appends.
 */
function segmentCells(picture: Picture): string[] {
  const cells = emptyCells(picture, '-');
  const columns = picture.segments.map(({ start }) => columnOf(picture, start));
  picture.segments.forEach(({ index }, i) => {
    const column = columns[i] ?? 0;
    const room = (columns[i + 1] ?? cells.length - 1) - column;
    const text = `|${index}`.length <= room ? `|${index}` : '|';
    cells.splice(column, text.length, ...text);
  });
  cells[cells.length - 1] = picture.isWritable ? '>' : '|';
  return cells;
}

function rowCells(picture: Picture, { parts }: Row): string[] {
  const cells = emptyCells(picture);
  for (const { from, to, mark } of parts) {
    if (to !== undefined && (to <= picture.from || to === from)) continue;
    const first = columnOf(picture, from);
    // Every part gets at least one column, however short it is.
    const end = to === undefined ? cells.length : Math.max(first + 1, columnOf(picture, to));
    for (let column = first; column < end; column += 1)
      if (RANKED.indexOf(SYMBOLS[mark]) > RANKED.indexOf(cells[column] ?? ' ')) cells[column] = SYMBOLS[mark];
  }
  return cells;
}
