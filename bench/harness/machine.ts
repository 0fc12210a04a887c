import { closeSync, fdatasyncSync, openSync, rmSync, statfsSync, writeSync } from 'node:fs';
import { arch, cpus, loadavg, release, totalmem, type } from 'node:os';
import { join } from 'node:path';
import { type Measured, statisticsOf } from './measure.ts';
import { BIN, readVersion, runProgram } from './programs.ts';

/** The properties of the machine that affect the results. */
export interface Machine {
  readonly commit: string;
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly system: string;
  readonly fileSystem: string;
  readonly loadAverage: readonly number[];
  readonly fdatasyncMs: number;
  readonly versions: Record<string, string>;
}

export async function describeMachine(dir: string): Promise<Machine> {
  const [cpu] = cpus();
  return {
    commit: await describeCommit(),
    cpu: cpu?.model.trim() ?? 'unknown',
    cores: cpus().length,
    memoryGb: Math.round(totalmem() / 2 ** 30),
    system: `${type()} ${release()} ${arch()}`,
    fileSystem: `type 0x${statfsSync(dir).type.toString(16)}`,
    loadAverage: loadavg().map((load) => Number(load.toFixed(1))),
    fdatasyncMs: (await fdatasync(dir)).median,
    versions: {
      'vlog-dr': await readVersion(process.execPath, BIN, '--version'),
      Node: process.versions.node,
    },
  };
}

/** Measures one durable write of a page, which is the lower bound for the latency of any acknowledgement. */
async function fdatasync(dir: string): Promise<Measured> {
  const path = join(dir, 'fdatasync');
  const file = openSync(path, 'w');
  const page = Buffer.alloc(4096, 1);
  const samples: number[] = [];
  for (let count = 0; count < 100; count += 1) {
    const began = performance.now();
    writeSync(file, page, 0, page.length, count * page.length);
    fdatasyncSync(file);
    samples.push(performance.now() - began);
  }
  closeSync(file);
  rmSync(path);
  return await statisticsOf(samples);
}

/** Changed pages do not make the checkout dirty, because every published run changes one. */
async function describeCommit(): Promise<string> {
  const git = async (...args: string[]) => (await runProgram('git', args)).stdout.trim();
  try {
    const changes = await git('status', '--porcelain', '--untracked-files=no', '--', ':!*.md');
    return `${await git('rev-parse', '--short=8', 'HEAD')}${changes === '' ? '' : '-dirty'}`;
  } catch {
    return 'unknown';
  }
}
