import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Outcome } from './benchmark.ts';
import type { Machine } from './machine.ts';
import { markdownOf } from './print.ts';
import { ROOT } from './programs.ts';

const PAGE = join(ROOT, 'docs', 'benchmark-results.md');

/** Replaces the results of these benchmarks in the docs. `order` lists all benchmarks. */
export async function writeResults(
  outcomes: ReadonlyMap<string, Outcome>,
  machine: Machine,
  order: readonly string[],
): Promise<void> {
  await writeFile(PAGE, replaceResults(await readFile(PAGE, 'utf8'), outcomes, machine, order));
}

/**
 * Keeps the description at the top of each section. A section names its hardware only if the introduction
 * names different hardware.
 */
export function replaceResults(
  page: string,
  outcomes: ReadonlyMap<string, Outcome>,
  { cores, cpu, loadAverage, fdatasyncMs, versions }: Machine,
  order: readonly string[],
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
  for (const [name, outcome] of outcomes) {
    const description = sections.get(name)?.split('\n\nCommit `')[0] ?? `## ${name}`;
    sections.set(name, [description, conditions, markdownOf(name, outcome)].join('\n\n'));
  }
  const kept = order.flatMap((name) => sections.get(name) ?? []);
  return `${[introduction, ...kept].join('\n\n')}\n`;
}
