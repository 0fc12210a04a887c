import { parseArgs } from 'node:util';
import { runSeed } from './run.ts';

/**
 * `npm run simulate:archive -- --seeds 5000` checks many seeds, and `-- --seed 7` prints the story of one.
 */
const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string', default: '5000' },
    from: { type: 'string', default: '1' },
  },
});
const [first, count] =
  values.seed === undefined ? [Number(values.from), Number(values.seeds)] : [Number(values.seed), 1];
if (!Number.isInteger(first) || !Number.isInteger(count) || count < 1)
  throw new Error('--seed, --seeds and --from take whole numbers');

const totals = new Map<string, number>();
let failures = 0;
for (let seed = first; seed < first + count; seed += 1) {
  const { violation, story, counts } = await runSeed(seed);
  for (const [name, times] of counts) totals.set(name, (totals.get(name) ?? 0) + times);
  if (values.seed !== undefined) console.log(story.join('\n'));
  if (violation === undefined) continue;
  failures += 1;
  console.log(`seed ${seed} violates "${violation.rule}": ${violation.message}`);
}
if (values.seed === undefined)
  for (const [name, times] of [...totals].sort()) console.log(`${String(times).padStart(8)} ${name}`);
const { user, system } = process.cpuUsage();
console.log(`${count} seeds, ${failures} violations, ${Math.round((user + system) / 1e6)} s of CPU time`);
process.exitCode = failures === 0 ? 0 : 1;
