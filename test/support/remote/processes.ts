import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The directory in which .ci/install-remote puts its programs. */
export const REMOTE_BIN = join(
  process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'),
  'vlog-dr-ci/remote/bin',
);

/** The tests give the nodes their own mount namespaces, which only root may create. */
export function findRemotePrograms(): string | undefined {
  return process.getuid?.() === 0 && existsSync(join(REMOTE_BIN, '../complete')) ? REMOTE_BIN : undefined;
}

export async function output(
  program: string,
  args: readonly string[],
  env = process.env,
  input?: string,
): Promise<string> {
  const running = promisify(execFile)(program, args, { env });
  if (input !== undefined) running.child.stdin?.end(`${input}\n`);
  return (await running).stdout;
}

/** Starts a server whose output is appended to a file. */
export function startServer(words: readonly string[], log: string, env = process.env): ChildProcess {
  const [program = '', ...args] = words;
  const file = openSync(log, 'a');
  const child = spawn(program, args, { env, stdio: ['ignore', file, file] });
  closeSync(file);
  return child;
}

export function hasExited(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null;
}

/** Sends SIGTERM, and SIGKILL after the grace period. Resolves when the process has exited. */
export async function stopServer(child: ChildProcess, graceMs = 0): Promise<void> {
  if (hasExited(child)) return;
  const timer = setTimeout(() => child.kill('SIGKILL'), graceMs);
  child.kill('SIGTERM');
  await once(child, 'exit');
  clearTimeout(timer);
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

export function succeeds(promise: Promise<unknown>): Promise<boolean> {
  return promise.then(
    () => true,
    () => false,
  );
}
