import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Outcome } from './benchmark.ts';
import type { Machine } from './machine.ts';
import { markdownOf } from './print.ts';
import { ROOT } from './programs.ts';

const PAGE = join(ROOT, 'docs', 'benchmark-results.md');
const GOALS = 'Goals';

/** Replaces the results of these benchmarks in the docs. `order` lists all benchmarks. */
export async function writeResults(
  outcomes: ReadonlyMap<string, Outcome>,
  machine: Machine,
  order: readonly string[],
): Promise<void> {
  await writeFile(PAGE, replaceResults(await readFile(PAGE, 'utf8'), outcomes, machine, order));
}

export async function writeGoals(outcomes: ReadonlyMap<string, Outcome>, machine: Machine): Promise<void> {
  await writeFile(PAGE, replaceGoals(await readFile(PAGE, 'utf8'), outcomes, machine));
}

/** Leaves out the rows that have a goal, because the page shows all of those from a single run. */
export function replaceResults(
  page: string,
  outcomes: ReadonlyMap<string, Outcome>,
  machine: Machine,
  order: readonly string[],
): string {
  const tables = [...outcomes].map(([name, outcome]): Table => {
    const lines = outcome.lines.filter(({ goal }) => goal === undefined);
    return [name, markdownOf(name, { ...outcome, lines })];
  });
  return replaceTables(page, tables, machine, [GOALS, ...order]);
}

export function replaceGoals(page: string, outcomes: ReadonlyMap<string, Outcome>, machine: Machine): string {
  const all = [...outcomes];
  const merged = {
    lines: all.flatMap(([name, { lines }]) =>
      lines.map((line) => ({ ...line, what: `[${name}](#${name}): ${line.what}` })),
    ),
    missing: all.flatMap(([, { missing = [] }]) => missing),
    notes: all.flatMap(([name, { notes = [] }]) => notes.map((note) => `${name}: ${note}`)),
  };
  return replaceTables(page, [[GOALS, markdownOf(GOALS, merged)]], machine);
}

type Table = readonly [section: string, markdown: string];

/**
 * Keeps the description at the top of each section. A section names its hardware only if the introduction
 * names different hardware.
 */
function replaceTables(
  page: string,
  tables: readonly Table[],
  { cores, cpu, loadAverage, fdatasyncMs, versions }: Machine,
  order?: readonly string[],
): string {
  const [introduction = '', ...existing] = page.trimEnd().split(/\n\n(?=## )/);
  const sections = new Map(existing.map((section) => [/^## (\S+)/.exec(section)?.[1], section]));
  const hardware = `Node ${versions.node}, ${cores} × ${cpu}`;
  const conditions = [
    `Commit \`${versions['vlog-dr']}\``,
    ...(introduction.includes(hardware) ? [] : [hardware]),
    `load ${loadAverage[0]}`,
    `fdatasync ${fdatasyncMs.median.toFixed(2)} ms.`,
  ].join(', ');
  for (const [name, markdown] of tables) {
    const description = sections.get(name)?.split('\n\nCommit `')[0] ?? `## ${name}`;
    sections.set(name, [description, conditions, markdown].join('\n\n'));
  }
  const kept = order?.flatMap((name) => sections.get(name) ?? []) ?? sections.values();
  return `${[introduction, ...kept].join('\n\n')}\n`;
}
