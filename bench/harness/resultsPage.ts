import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Outcome } from './benchmark.ts';
import type { Machine } from './machine.ts';
import { markdownOf } from './print.ts';
import { ROOT } from './programs.ts';

const PAGE = join(ROOT, 'docs', 'benchmark-results.md');

/**
 * Replaces the sections of these benchmarks in the docs, and keeps the others. `order` lists all benchmarks.
 */
export async function writeResults(
  outcomes: ReadonlyMap<string, Outcome>,
  { cores, cpu, loadAverage, fdatasyncMs, versions }: Machine,
  order: readonly string[],
): Promise<void> {
  const [introduction = '', ...existing] = (await readFile(PAGE, 'utf8')).trimEnd().split(/\n\n(?=## )/);
  const sections = new Map(existing.map((section) => [/^## (\S+)/.exec(section)?.[1], section]));
  const method =
    `Commit \`${versions['vlog-dr']}\`, Node ${versions.node}, ${cores} × ${cpu}, ` +
    `load ${loadAverage[0]}, fdatasync ${fdatasyncMs.median.toFixed(2)} ms.`;
  for (const [name, outcome] of outcomes)
    sections.set(name, `## ${name}\n\n${method}\n\n${markdownOf(name, outcome)}`);
  const kept = order.flatMap((name) => sections.get(name) ?? []);
  await writeFile(PAGE, `${[introduction, ...kept].join('\n\n')}\n`);
}
