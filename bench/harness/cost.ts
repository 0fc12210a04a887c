import { timed } from './measure.ts';
import { readChildrenCpuMs, readCpuMs } from './processUsage.ts';
import { runProgram } from './programs.ts';

export interface Cost {
  readonly ms: number;
  readonly cpuMs: number;
}

/** The CPU time is that of the commands which `work` runs, and that of the processes in `servers`. */
export async function measureCost(
  work: () => Promise<unknown>,
  servers: readonly number[] = [],
): Promise<Cost> {
  // Otherwise one program would wait while the kernel flushes the writes of the other.
  await runProgram('sync', []);
  const readCpu = () => readChildrenCpuMs() + readCpuMs(servers);
  const before = readCpu();
  const ms = await timed(work);
  return { ms, cpuMs: readCpu() - before };
}
