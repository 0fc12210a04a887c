import { execFile, spawnSync } from 'node:child_process';
import { chmod, readdir, readFile, readlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

const AS_NOBODY = ['--reuid', '65534', '--regid', '65534', '--clear-groups'];

/** Only root can act as another account, and not in a user namespace that maps a single user. */
export const HAS_OTHER_ACCOUNT =
  process.geteuid?.() === 0 && spawnSync('setpriv', [...AS_NOBODY, 'true']).status === 0;

const CURL = ['-q', '--silent', '--noproxy', '*', '--max-time', '20'];

/** Runs a program as the other account, and returns its output whether or not it succeeds. */
async function runAsOtherAccount(command: readonly string[], input = ''): Promise<string> {
  const running = run('setpriv', [...AS_NOBODY, ...command], { cwd: '/' });
  running.child.stdin?.on('error', () => {}).end(input);
  const { stdout } = await running.catch((error) => {
    // A program that could not be started must not pass for one that was refused.
    if (typeof error.code !== 'number' || error.code >= 126) throw error;
    return error;
  });
  return stdout;
}

export function curlAsOtherAccount(args: readonly string[], input = ''): Promise<string> {
  return runAsOtherAccount(['curl', ...CURL, ...args], input);
}

/** Opens `dir` itself to everyone, and lists the entries below it that another account can read or write. */
export async function findOpenFiles(dir: string): Promise<string[]> {
  await chmod(dir, 0o755);
  const found = await runAsOtherAccount([
    'find',
    dir,
    '!',
    '-type',
    'l',
    '(',
    '-readable',
    '-o',
    '-writable',
    ')',
  ]);
  const [top, ...open] = found.trim().split('\n');
  if (top !== dir) throw new Error(`the other account cannot reach ${dir}, so the test would prove nothing`);
  return open;
}

/** Lists the listeners of these processes, each as `host:port` or as the path of a unix socket. */
export async function listListeners(pids: readonly number[]): Promise<string[]> {
  const { stdout } = await run('ss', ['--listening', '--tcp', '--unix', '-npH']);
  const listeners: string[] = [];
  for (const line of stdout.split('\n')) {
    const pid = pids.find((one) => line.includes(`pid=${one},`));
    const [kind, state, , , address = ''] = line.split(/\s+/);
    if (pid === undefined || state !== 'LISTEN') continue;
    listeners.push(kind === 'tcp' ? address : resolve(await readlink(`/proc/${pid}/cwd`), address));
  }
  return listeners;
}

/** Returns the listeners that send anything to another account, over HTTP/1.1 or HTTP/2. */
export async function findOpenListeners(listeners: readonly string[]): Promise<string[]> {
  const open: string[] = [];
  for (const listener of listeners) {
    const target = listener.startsWith('/')
      ? ['--unix-socket', listener, 'http://localhost/version']
      : [`http://${listener}/version`];
    const replies = await Promise.all(
      ['--http1.1', '--http2-prior-knowledge'].map((http) => curlAsOtherAccount([http, '-i', ...target])),
    );
    if (replies.join('') !== '') open.push(listener);
  }
  return open;
}

/** Returns the process id of the one private etcd or ZooKeeper that runs below a state directory. */
export async function findPrivateProcess(dir: string): Promise<number> {
  const mark = (await readdir(dir, { recursive: true })).find((name) => name.endsWith('.running.json'));
  return JSON.parse(await readFile(join(dir, mark ?? 'no private server'), 'utf8')).etcd.pid;
}

export async function listChildren(pid: number): Promise<number[]> {
  const children = await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8');
  return children.split(' ').filter(Boolean).map(Number);
}
