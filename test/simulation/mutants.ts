import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import Table from 'cli-table3';
import { build } from 'esbuild';
import { TaskPool } from '../../src/system/concurrency.ts';
import type { Search, Violated } from './hunt.ts';
import type { Mutation } from './mutation.ts';
import { MUTATIONS } from './mutations.ts';
import { mutated, readSources, type Sources } from './places.ts';

/**
 * `npm run simulate:mutants -- [--seeds N] [--only TEXT] [--workers N] [--update]` introduces each deliberate
 * bug into a bundle of the simulation, and fails unless a checker detects it. Run it from the project root.
 *
 * The seed that caught a bug before is tried first. If it no longer does, up to N seeds are searched, and
 * `--update` records the new one.
 */
const HOME = join('.cache', `mutants-${process.pid}`);
const KNOWN_SEEDS = join('test', 'simulation', 'killingSeeds.json');

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '2000' },
    only: { type: 'string', default: '' },
    from: { type: 'string', default: '0' },
    workers: { type: 'string', default: String(availableParallelism()) },
    update: { type: 'boolean', default: false },
  },
});

type Seed = Pick<Violated, 'profile' | 'seed'>;

const sources = await readSources(resolve());
const known = JSON.parse(await readFile(KNOWN_SEEDS, 'utf8')) as Record<string, Seed | undefined>;

function toSearch({ profile, seed }: Seed): Search {
  return { profiles: [profile], start: seed, seeds: 1 };
}

/** Bundles the simulation with the changed files, and runs the searches in a process of their own. */
async function hunt(
  id: string,
  changed: Sources,
  searches: readonly Search[],
): Promise<Violated | undefined> {
  const outfile = join(HOME, `${id}.mjs`);
  await build({
    entryPoints: [join('test', 'simulation', 'hunt.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    logLevel: 'error',
    plugins: [
      {
        name: 'mutation',
        setup(bundler) {
          for (const [file, contents] of changed) {
            const filter = new RegExp(`^${file.replace(/[^\w/]/g, '\\$&')}$`);
            bundler.onLoad({ filter }, () => ({ contents, loader: 'ts' }));
          }
        },
      },
    ],
  });
  const { stdout } = await promisify(execFile)(process.execPath, [outfile, JSON.stringify(searches)]);
  await rm(outfile);
  return stdout === '' ? undefined : (JSON.parse(stdout) as Violated);
}

async function catchMutant(mutation: Mutation): Promise<{ name: string; caught: Violated | undefined }> {
  const { name, profiles } = mutation;
  const before = known[name];
  const caught = await hunt(String(MUTATIONS.indexOf(mutation)), mutated(sources, mutation), [
    ...(before === undefined ? [] : [toSearch(before)]),
    { profiles, start: 1, seeds: Number(values.seeds) },
  ]);
  console.error(`${name}: ${caught ? `${caught.profile} ${caught.seed}, after ${caught.seeds}` : 'MISSED'}`);
  return { name, caught };
}

/**
 * A seed that fails in a mutant must pass without the mutation. Otherwise the bug is in the product or in a
 * checker.
 */
async function assertSound(seeds: readonly Seed[]): Promise<void> {
  const distinct = new Map(seeds.map((one) => [`${one.profile} ${one.seed}`, toSearch(one)]));
  const found = await hunt('unchanged', new Map(), [...distinct.values()]);
  if (found !== undefined)
    throw new Error(`${found.profile} ${found.seed} fails without any mutation: ${found.message}`);
}

async function saveSeeds(caught: ReadonlyMap<string, Seed>): Promise<void> {
  const entries = MUTATIONS.flatMap(({ name }) => {
    const one = caught.get(name) ?? known[name];
    return one ? [[name, { profile: one.profile, seed: one.seed }] as const] : [];
  });
  await writeFile(KNOWN_SEEDS, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}

async function main(): Promise<number> {
  const chosen = MUTATIONS.slice(Number(values.from)).filter(({ name }) => name.includes(values.only));
  if (chosen.length === 0) throw new Error('No deliberate bug matches --only and --from.');
  const results = await TaskPool.each(chosen, Number(values.workers), catchMutant);
  const caught = new Map(results.flatMap(({ name, caught }) => (caught ? [[name, caught] as const] : [])));
  await assertSound([...caught.values()]);
  const table = new Table({
    head: ['deliberate bug', 'seeds', 'seen in', 'by'],
    style: { head: [], border: [], compact: true },
  });
  for (const { name, caught: one } of results)
    table.push(
      one ? [name, one.seeds, `${one.profile} ${one.seed}`, one.invariant] : [name, 'MISSED', '', ''],
    );
  console.log(`${table}\n${caught.size} of ${results.length} deliberate bugs were caught.`);
  if (values.update) await saveSeeds(caught);
  else if ([...caught].some(([name, { seeds }]) => seeds > 1 || known[name] === undefined))
    console.log('Some bugs needed a search. Run this again with --update to record their seeds.');
  return caught.size === results.length ? 0 : 1;
}

try {
  process.exitCode = await main();
} finally {
  await rm(HOME, { recursive: true, force: true });
}
