import { parseArgs } from 'node:util';
import { z } from 'zod';
import { search } from './search.ts';

/**
 * `npm run simulate:exhaustive -- [--servers N] [--reconfigurations N] [--faults N] [--durability
 * all|majority]`
 */
const { values } = parseArgs({
  options: {
    servers: { type: 'string', default: '4' },
    reconfigurations: { type: 'string', default: '3' },
    faults: { type: 'string', default: '2' },
    durability: { type: 'string' },
  },
});

const count = z.coerce.number().int().min(0);
const { durability, ...bounds } = z
  .object({
    servers: count.min(3).max(6),
    reconfigurations: count,
    faults: count,
    durability: z.enum(['all', 'majority']).optional(),
  })
  .parse(values);

for (const kind of durability === undefined ? (['all', 'majority'] as const) : [durability]) {
  const started = Date.now();
  const nodesetSize = kind === 'all' ? 2 : 3;
  const { states, verdicts, proven, counterexample } = search({
    ...bounds,
    durability: { kind },
    nodesetSize,
  });
  const seconds = Math.round((Date.now() - started) / 1000);
  console.log(
    `${kind} on ${nodesetSize}: ${states} states, ${verdicts} verdicts, ${proven} proven, in ${seconds} s`,
  );
  console.log(
    counterexample ? `The shortest counterexample:\n  ${counterexample.join('\n  ')}` : 'No counterexample.',
  );
  if (counterexample !== undefined) process.exitCode = 1;
}
