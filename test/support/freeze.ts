import type { ChildProcess } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Stops a process with SIGSTOP. One thread receives that signal and then stops the others, which can still answer
 * requests meanwhile, so this waits for every thread.
 */
export async function freeze(child: ChildProcess | undefined): Promise<void> {
  if (child?.kill('SIGSTOP') !== true) throw new Error('the process to freeze is not running');
  if (process.platform !== 'linux') return;
  const tasks = `/proc/${child.pid}/task`;
  const isStopped = (id: string) =>
    readFile(`${tasks}/${id}/status`, 'utf8').then(
      (status) => /^State:\s+[TZ]/m.test(status),
      () => true,
    );
  while ((await Promise.all((await readdir(tasks)).map(isStopped))).includes(false)) await sleep(1);
}
