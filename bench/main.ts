import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { append } from './append.ts';
import { backupFollow } from './backupFollow.ts';
import { checks } from './checks.ts';
import { data } from './data.ts';
import { distance } from './distance.ts';
import { everyday } from './everyday.ts';
import { forceNewCluster } from './forceNewCluster.ts';
import type { Benchmark, Outcome, Setting } from './harness/benchmark.ts';
import { describeMachine } from './harness/machine.ts';
import { formatConditions, formatForTerminal } from './harness/print.ts';
import { watchStolenShare } from './harness/processUsage.ts';
import { ROOT, runProgram } from './harness/programs.ts';
import { writeResults } from './harness/resultsPage.ts';
import { logletKinds } from './logletKinds.ts';
import { longChain } from './longChain.ts';
import { manyLogs } from './manyLogs.ts';
import { nativeAge } from './nativeAge.ts';
import { nativeArchive } from './nativeArchive.ts';
import { rebuild } from './rebuild.ts';
import { repairs } from './repairs.ts';
import { restateAge } from './restateAge.ts';
import { restateArchive } from './restateArchive.ts';
import { restateDistance } from './restateDistance.ts';
import { restateReplay } from './restateReplay.ts';
import { restateRestore } from './restateRestore.ts';
import { restateStandby } from './restateStandby.ts';
import { totalLoss } from './totalLoss.ts';

/**
 * `npm run bench -- [NAME…] [--quick] [--size MIB] [--write]` runs the named benchmarks, or all of them. It
 * prints a table for each, and saves the results in `bench/results/NAME.json`. `--write` also replaces that
 * table in the docs. The exit code is 1 if a benchmark could not run, but not if it missed a goal.
 */
const BENCHMARKS: readonly Benchmark[] = [
  backupFollow,
  manyLogs,
  rebuild,
  forceNewCluster,
  nativeArchive,
  nativeAge,
  data,
  checks,
  everyday,
  totalLoss,
  distance,
  restateArchive,
  restateAge,
  restateRestore,
  restateReplay,
  restateDistance,
  restateStandby,
  repairs,
  longChain,
  append,
  logletKinds,
];

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    size: { type: 'string' },
    write: { type: 'boolean', default: false },
  },
});

// Node 20 parses the extra certificates at every start, which would add to the time of each command.
delete process.env.NODE_EXTRA_CA_CERTS;

/** The cleanups of the running benchmark. They also run on a signal, so that no cluster is left behind. */
const cleanups: (() => Promise<unknown>)[] = [];

async function cleanUp(): Promise<void> {
  for (const one of cleanups.splice(0).reverse())
    await one().catch((error: unknown) => process.stderr.write(`${error}\n`));
}

/** The cleanup after a signal. It makes the running benchmark fail, and the next one must not start. */
let stopping: Promise<void> | undefined;

for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => {
    stopping ??= cleanUp().finally(() => process.exit(130));
  });

async function runOne({ name, run }: Benchmark): Promise<void> {
  const began = performance.now();
  const dir = await mkdtemp(join(tmpdir(), `vlog-dr-bench-${name}-`));
  cleanups.push(() => rm(dir, { recursive: true, force: true }));
  const machine = await describeMachine(dir);
  const setting: Setting = {
    quick: values.quick,
    ...(values.size !== undefined && { sizeMib: Number(values.size) }),
    dir,
    say: (text) =>
      process.stderr.write(`${name}, ${Math.round((performance.now() - began) / 1_000)} s: ${text}\n`),
    defer: (one) => cleanups.push(one),
    uses: (program, version) => {
      machine.versions[program] = version;
    },
  };
  const readStolenShare = watchStolenShare();
  const outcome = noteStolenShare(await run(setting), readStolenShare());
  if (outcome.missing?.length) throw new Error(outcome.missing.join('; '));
  setting.say('done');
  process.stdout.write(`${name}\n${formatForTerminal(outcome)}\n${formatConditions(machine)}\n\n`);
  await save(name, { quick: values.quick, machine, ...outcome });
  if (values.write) await writeResults(name, outcome, machine);
}

function noteStolenShare(outcome: Outcome, share: number): Outcome {
  const note = `The hypervisor took ${Math.round(100 * share)}% of the CPU time for other machines.`;
  return share >= 0.02 ? { ...outcome, notes: [...(outcome.notes ?? []), note] } : outcome;
}

async function save(name: string, result: object): Promise<void> {
  const dir = join(ROOT, 'bench', 'results');
  await mkdir(dir, { recursive: true });
  const at = new Date().toISOString();
  await writeFile(join(dir, `${name}.json`), `${JSON.stringify({ name, at, ...result }, undefined, 1)}\n`);
}

function findUsageProblem(): string | undefined {
  const names = BENCHMARKS.map(({ name }) => name);
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) return `There is no benchmark ${unknown}. Choose from ${names.join(', ')}.`;
  if (!/^[1-9]\d*$/.test(values.size ?? '1')) return '--size takes a whole number of MiB.';
  if (values.write && (values.quick || values.size !== undefined))
    return '--write cannot be combined with --quick or --size, because the goals apply to the full sizes.';
  return undefined;
}

async function main(): Promise<number> {
  const problem = findUsageProblem();
  if (problem !== undefined) {
    process.stderr.write(`${problem}\n`);
    return 2;
  }
  // A published table names the commit, so it must not come from an older build.
  if (values.write) await runProgram(process.execPath, [join(ROOT, '.build', 'bundle.js')]);
  const named = positionals.flatMap((name) => BENCHMARKS.filter((one) => one.name === name));
  let code = 0;
  for (const benchmark of named.length > 0 ? named : BENCHMARKS) {
    await stopping;
    try {
      await runOne(benchmark);
    } catch (error) {
      code = 1;
      process.stderr.write(`${benchmark.name} FAILED: ${error instanceof Error ? error.stack : error}\n`);
    }
    await cleanUp();
  }
  return code;
}

process.exitCode = await main();
