import Table from 'cli-table3';
import type { Line, Outcome } from './benchmark.ts';
import type { Measured } from './measure.ts';

const HEAD = ['benchmark', 'what', 'vlog-dr', 'peer', 'ratio', 'goal', ''];

/** Formats the results as the table that is printed at the end of a run. */
export function tableOf(outcomes: ReadonlyMap<string, Outcome>): string {
  const table = new Table({ head: HEAD, style: { head: [], border: [], compact: true } });
  table.push(...rowsOf(outcomes));
  return [table.toString(), ...notesOf(outcomes)].join('\n');
}

/** Formats the results of one benchmark as a Markdown table for the docs, followed by its notes. */
export function markdownOf(name: string, outcome: Outcome): string {
  const one = new Map([[name, outcome]]);
  const notes = notesOf(one).map((note) => `- ${note.slice(`${name}: `.length)}`);
  return [...formatMarkdownTable(rowsOf(one)), ...(notes.length > 0 ? ['', ...notes] : [])].join('\n');
}

/** Shows each figure once, with all of its peers in one row, and omits the columns that no row uses. */
export function formatMarkdownTable(rows: readonly (readonly string[])[]): string[] {
  const figures = new Map<string, { what: string; ours: string; peers: string[]; goals: string[] }>();
  for (const [, what = '', ours = '', peer, ratio, goal, verdict] of rows) {
    const key = `${what}: ${ours}`;
    const figure = figures.get(key) ?? { what, ours, peers: [], goals: [] };
    figures.set(key, figure);
    if (peer) figure.peers.push(ratio ? `${peer}, ×${ratio}` : peer);
    if (goal) figure.goals.push(`${goal}: ${verdict}`);
  }
  const head = ['Case', 'vlog-dr', 'Peer', 'Goal'];
  const body = [...figures.values()].map(({ what, ours, peers, goals }) => [
    what,
    ours,
    peers.join('<br>'),
    goals.join('<br>'),
  ]);
  const isUsed = (_: string, column: number) => body.some((cells) => cells[column] !== '');
  const line = (cells: readonly string[]) => `| ${cells.filter(isUsed).join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.filter(isUsed).length)}`, ...body.map(line)];
}

function rowsOf(outcomes: ReadonlyMap<string, Outcome>): string[][] {
  return [...outcomes].flatMap(([name, { lines }]) => lines.map((line) => rowOf(name, line)));
}

function notesOf(outcomes: ReadonlyMap<string, Outcome>): string[] {
  return [...outcomes].flatMap(([name, { missing = [], notes = [] }]) => [
    ...missing.map((one) => `${name}: NOT COMPARED: ${one}`),
    ...notes.map((one) => `${name}: ${one}`),
  ]);
}

function rowOf(name: string, { what, ours, peer, ratio, goal }: Line): string[] {
  return [
    name,
    what,
    short(ours),
    peer === undefined ? '' : `${peer.name}: ${short(peer.measured)}`,
    ratio === undefined ? '' : ratio.toFixed(2),
    goal?.says ?? '',
    goal === undefined ? '' : goal.met ? 'met' : 'NOT MET',
  ];
}

/** Formats the median and the range, for example `12.3 ms (11.0–15.1)`. */
function short({ median, min, max, unit }: Measured): string {
  const range = min === max ? '' : ` (${number(min)}–${number(max)})`;
  return `${number(median)} ${unit}${range}`;
}

function number(value: number): string {
  const digits = Math.abs(value) >= 1_000 ? 0 : Math.abs(value) >= 10 ? 1 : 2;
  return value.toLocaleString('en', { maximumFractionDigits: digits, minimumFractionDigits: digits });
}
