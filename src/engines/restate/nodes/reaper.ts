import { type ChildProcess, spawn } from 'node:child_process';

/** Waits for the end of its input. A line means that the process has exited, so that its id may be reused. */
const SCRIPT = `pid=$1
while read -r _; do pid=; done
[ -z "$pid" ] || kill -KILL "$pid"
rm -rf -- "$2" || { sleep 1; rm -rf -- "$2"; }`;

/**
 * Kills a child process and deletes its directory if this process ends without cleaning up: after SIGKILL, a
 * second interrupt, a hangup or a closed pipe. A temporary node holds a copy of production data, so it must
 * not be left behind. Returns a function that stops the reaper.
 */
export function startReaper(child: ChildProcess, dir: string): () => Promise<void> {
  // The reaper has its own session, so that the terminal's signals do not reach it.
  const reaper = spawn('/bin/sh', ['-c', SCRIPT, 'vlog-dr-reaper', String(child.pid ?? ''), dir], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // The normal clean-up does not depend on the reaper, so its failures are ignored.
  reaper.on('error', () => {});
  reaper.stdin.on('error', () => {});
  child.once('exit', () => reaper.stdin.write('\n'));
  return async () => void reaper.kill('SIGKILL');
}
