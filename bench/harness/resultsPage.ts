import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Outcome } from './benchmark.ts';
import type { Machine } from './machine.ts';
import { formatConditions, formatMarkdown } from './print.ts';
import { ROOT } from './programs.ts';

const PAGE = join(ROOT, 'docs', 'benchmark-results.md');
/** The paragraph that follows the description of a benchmark. */
const RESULTS = /\n\n(?:Commit `|No results are published)/;

export async function writeResults(name: string, outcome: Outcome, machine: Machine): Promise<void> {
  await writeFile(PAGE, replaceResults(await readFile(PAGE, 'utf8'), name, outcome, machine));
}

/** Replaces all results in the section of one benchmark, so that a table never mixes runs. */
export function replaceResults(page: string, name: string, outcome: Outcome, machine: Machine): string {
  const sections = page.trimEnd().split(/\n\n(?=## )/);
  const index = sections.findIndex((section) => section.startsWith(`## ${name}\n`));
  if (index < 0) throw new Error(`the page of results has no section for ${name}`);
  const description = sections[index]?.split(RESULTS)[0];
  sections[index] = [description, formatConditions(machine), formatMarkdown(outcome)].join('\n\n');
  return `${sections.join('\n\n')}\n`;
}
