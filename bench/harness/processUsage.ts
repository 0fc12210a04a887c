import { readdirSync, readFileSync } from 'node:fs';

/** Linux reports CPU time in hundredths of a second. */
const TICK_MS = 10;

/** The CPU time that these processes have used so far, in all their threads, in user and kernel mode. */
export function readCpuMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const fields = readStatFields(pid);
    return sum + TICK_MS * (Number(fields[11]) + Number(fields[12]));
  }, 0);
}

/** The CPU time of the children of this process that have exited. */
export function readChildrenCpuMs(): number {
  const fields = readStatFields(process.pid);
  return TICK_MS * (Number(fields[13]) + Number(fields[14]));
}

/** The most resident memory that a process has had. */
export function readPeakMegabytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return (Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) * 1024) / 1e6;
}

/** Lists the children of a process, their children, and so on. */
export function listDescendants(pid: number): number[] {
  const children = readdirSync(`/proc/${pid}/task`).flatMap(
    (task) => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? [],
  );
  return children.map(Number).flatMap((child) => [child, ...listDescendants(child)]);
}

/** The fields after the program's name, which may itself contain spaces. */
function readStatFields(pid: number): string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/**
 * Returns a function that gives the share of the CPU time since this call that a hypervisor gave to other
 * machines. The load average does not show it. It is `NaN` outside Linux.
 */
export function watchStolenShare(): () => number {
  const read = (): { stolen: number; all: number } => {
    const text = process.platform === 'linux' ? readFileSync('/proc/stat', 'utf8') : '';
    const ticks = text.split(/\s+/, 9).slice(1).map(Number);
    return { stolen: ticks.at(-1) ?? 0, all: ticks.reduce((sum, one) => sum + one, 0) };
  };
  const before = read();
  return () => {
    const { stolen, all } = read();
    return (stolen - before.stolen) / (all - before.all);
  };
}
