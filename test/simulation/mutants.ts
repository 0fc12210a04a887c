import { execFile } from 'node:child_process';
import { cp, mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import Table from 'cli-table3';
import type { Mutation } from './mutation.ts';
import { MUTATIONS } from './mutations.ts';
import { mutated, readSources } from './places.ts';

/**
 * `npm run simulate:mutants -- [--seeds N] [--only TEXT]` introduces each deliberate bug into a copy of the compiled
 * sources, and counts the seeds until a checker detects it. Run it from the project root.
 */
const run = promisify(execFile);
const HOME = join('.cache', `mutants-${process.pid}`);
const OPTIONS =
  '--ignoreConfig --noCheck --target es2023 --module nodenext --rewriteRelativeImportExtensions'.split(' ');
const TSC = join('node_modules', 'typescript', 'bin', 'tsc');

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '600' },
    only: { type: 'string', default: '' },
    from: { type: 'string', default: '0' },
    json: { type: 'boolean', default: false },
  },
});

interface Caught {
  readonly name: string;
  readonly seeds?: number;
  readonly profile?: string;
  readonly seed?: number;
  readonly invariant?: string;
}

async function writeMutant(mutation: Mutation, dir: string): Promise<string[]> {
  const copy = join(HOME, 'src-copy');
  const changed = [...mutated(await readSources(copy), mutation)];
  const written = changed.map(async ([file, text]) => {
    const path = join(dir, relative(copy, file));
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, text);
    return path;
  });
  return Promise.all(written);
}

async function hunt(mutation: Mutation, number: number): Promise<Caught> {
  const place = join(HOME, `m${number}`);
  const source = join(HOME, 'sources', `m${number}`);
  const paths = await writeMutant(mutation, source);
  await cp(join(HOME, 'base'), place, { recursive: true });
  await run(process.execPath, [
    TSC,
    ...OPTIONS,
    '--noResolve',
    '--rootDir',
    source,
    '--outDir',
    place,
    ...paths,
  ]);
  const program = join(place, 'test', 'simulation', 'hunt.js');
  const { stdout } = await run(process.execPath, [program, mutation.profiles.join(), values.seeds]);
  await rm(place, { recursive: true });
  if (stdout !== '') await mustBeSound(JSON.parse(stdout) as { profile: string; seed: number });
  return { name: mutation.name, ...(stdout === '' ? {} : (JSON.parse(stdout) as object)) };
}

/**
 * The seed that fails in a mutant must pass without the mutation. Otherwise the bug is in the product or in a checker.
 */
async function mustBeSound({ profile, seed }: { profile: string; seed: number }): Promise<void> {
  const program = join(HOME, 'base', 'test', 'simulation', 'hunt.js');
  const { stdout } = await run(process.execPath, [program, profile, '1', String(seed)]);
  if (stdout !== '') throw new Error(`${profile} ${seed} fails without any mutation: ${stdout}`);
}

async function main(): Promise<number> {
  await rm(HOME, { recursive: true, force: true });
  // The sources are copied so that an edit during the run cannot mix two versions.
  await cp('src', join(HOME, 'src-copy', 'src'), { recursive: true });
  await cp('test', join(HOME, 'src-copy', 'test'), { recursive: true });
  await run(process.execPath, [
    TSC,
    ...OPTIONS,
    '--rootDir',
    join(HOME, 'src-copy'),
    '--outDir',
    join(HOME, 'base'),
    join(HOME, 'src-copy', 'test/simulation/hunt.ts'),
  ]);
  const table = new Table({
    head: ['deliberate bug', 'seeds', 'seen in', 'by'],
    style: { head: [], border: [] },
  });
  const missed: string[] = [];
  for (const [number, mutation] of MUTATIONS.entries()) {
    if (number < Number(values.from) || !mutation.name.includes(values.only)) continue;
    const caught = await hunt(mutation, number);
    if (caught.seeds === undefined) missed.push(mutation.name);
    table.push([
      caught.name,
      caught.seeds ?? `not in ${values.seeds}`,
      `${caught.profile ?? ''} ${caught.seed ?? ''}`,
      caught.invariant ?? '',
    ]);
    console.error(
      `${caught.name}: ${caught.seeds ?? 'MISSED'} ${caught.profile ?? ''} ${caught.seed ?? ''} ${caught.invariant ?? ''}`,
    );
  }
  console.log(table.toString());
  return missed.length === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} finally {
  await rm(HOME, { recursive: true, force: true });
}
