import { parseArgs } from 'node:util';
import { z } from 'zod';
import { type Bounds, search } from './search.ts';

/**
 * `npm run simulate:exhaustive -- [--servers N] [--reconfigurations N] [--faults N] [--edits N]
 * [--durability all|majority]`
 *
 * Each policy is searched twice. Edits of the configuration multiply the number of states, so the search with
 * edits has one reconfiguration less and at most one fault.
 */
const { values } = parseArgs({
  options: {
    servers: { type: 'string', default: '4' },
    reconfigurations: { type: 'string', default: '3' },
    faults: { type: 'string', default: '2' },
    edits: { type: 'string', default: '1' },
    durability: { type: 'string' },
  },
});

const count = z.coerce.number().int().min(0);
const { durability, edits, ...bounds } = z
  .object({
    servers: count.min(3).max(6),
    reconfigurations: count,
    faults: count,
    edits: count,
    durability: z.enum(['all', 'majority']).optional(),
  })
  .parse(values);

function run(kind: 'all' | 'majority', within: Omit<Bounds, 'durability' | 'nodesetSize'>): void {
  const started = Date.now();
  const nodesetSize = kind === 'all' ? 2 : 3;
  const { states, verdicts, proven, counterexample } = search({
    ...within,
    durability: { kind },
    nodesetSize,
  });
  const seconds = Math.round((Date.now() - started) / 1000);
  console.log(
    `${kind} on ${nodesetSize}${within.edits === undefined ? '' : ', with edits'}: ` +
      `${states} states, ${verdicts} verdicts, ${proven} proven, in ${seconds} s`,
  );
  console.log(
    counterexample ? `The shortest counterexample:\n  ${counterexample.join('\n  ')}` : 'No counterexample.',
  );
  if (counterexample !== undefined) process.exitCode = 1;
}

const reconfigurations = Math.max(1, bounds.reconfigurations - 1);
for (const kind of durability === undefined ? (['all', 'majority'] as const) : [durability]) {
  run(kind, bounds);
  run(kind, { ...bounds, reconfigurations, faults: Math.min(1, bounds.faults), edits });
}
