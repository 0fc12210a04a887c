import Table from 'cli-table3';
import type { Line, Outcome } from './benchmark.ts';
import type { Machine } from './machine.ts';
import type { Measured } from './measure.ts';

const HEAD = ['Case', 'vlog-dr', 'Compared with', 'Goal'];

export function formatForTerminal({ lines, notes = [] }: Outcome): string {
  const table = new Table({ head: HEAD, style: { head: [], border: [], compact: true } });
  table.push(...lines.map(formatRow));
  return [table.toString(), ...notes].join('\n');
}

/** Formats a table without its empty columns, followed by the notes. */
export function formatMarkdown({ lines, notes = [] }: Outcome): string {
  const rows = lines.filter(({ isDetail, goal }) => !isDetail || goal?.met === false).map(formatRow);
  const isUsed = (_: string, column: number) => rows.some((cells) => cells[column] !== '');
  const join = (cells: readonly string[]) => `| ${cells.filter(isUsed).join(' | ')} |`;
  const table = [join(HEAD), `|${'---|'.repeat(HEAD.filter(isUsed).length)}`, ...rows.map(join)];
  return [...table, '', ...notes.map((note) => `- ${note}`)].join('\n').trimEnd();
}

export function formatConditions({ commit, versions, cores, cpu, memoryGb, fdatasyncMs }: Machine): string {
  const programs = Object.entries(versions).map(([program, version]) => `${program} ${version}`);
  return (
    `Commit \`${commit}\`: ${programs.join(', ')}.\n` +
    `Machine: ${cores} × ${cpu}, ${memoryGb} GB, fdatasync ${fdatasyncMs.toFixed(2)} ms.`
  );
}

function formatRow({ what, ours, peer, ratio, goal }: Line): string[] {
  const times = ratio === undefined ? '' : `, ×${ratio.toFixed(2)}`;
  return [
    what,
    formatFigure(ours),
    peer === undefined ? '' : `${peer.name}: ${formatFigure(peer.measured)}${times}`,
    goal === undefined ? '' : `${goal.says}: ${goal.met ? 'met' : '**missed**'}`,
  ];
}

/** Formats the median and the range, for example `12.3 ms (11.2–15.1)`. */
function formatFigure({ median, min, max, unit }: Measured): string {
  const range = min === max ? '' : ` (${formatNumber(min)}–${formatNumber(max)})`;
  return `${formatNumber(median)} ${unit}${range}`;
}

function formatNumber(value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: value >= 100 ? 0 : value >= 10 ? 1 : 2 });
}
