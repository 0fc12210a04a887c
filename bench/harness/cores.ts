import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** Lists the cores on which this process may run. */
export function listCores(): number[] {
  const [, list = ''] = /Cpus_allowed_list:\s+(\S+)/.exec(readFileSync('/proc/self/status', 'utf8')) ?? [];
  return list.split(',').flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  });
}

/** Restricts all threads of these processes to the given cores. */
export function pin(pids: readonly number[], cores: readonly number[]): void {
  for (const pid of pids)
    execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', cores.join(), String(pid)]);
}
