import { spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import type { SshConfig } from '../../../../config/config.ts';
import { hostName } from '../../../../config/restateAddresses.ts';
import { shellText } from '../../../../core/commandLine.ts';
import { PortError } from '../../../../core/errors.ts';
import type { NodeLocation } from '../../cluster.ts';

/**
 * Runs a command on the machine of a node, and returns its output. Every word reaches the command unchanged.
 */
export type Runner = (node: NodeLocation, words: readonly string[]) => Promise<string>;

export interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

interface ProgramOptions {
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
}

/** Longer than any graceful shutdown. It only keeps a hung command from blocking a recovery forever. */
export const COMMAND_TIMEOUT_MS = 10 * 60_000;

/** Runs a program on this machine, without a shell. */
export async function runProgram(
  [program = '', ...args]: readonly string[],
  { input = '', env, cwd }: ProgramOptions = {},
): Promise<Outcome> {
  const child = spawn(program, args, { env: { ...process.env, ...env }, cwd });
  const timer = setTimeout(() => child.kill('SIGKILL'), COMMAND_TIMEOUT_MS);
  // The program may exit without reading its input. Its exit code reports the failure.
  child.stdin.on('error', () => {}).end(input);
  const exited = new Promise<number | null>((resolve, reject) => {
    child.once('exit', resolve).once('error', reject);
  });
  const output = { stdout: collect(child.stdout), stderr: collect(child.stderr) };
  try {
    const code = await exited;
    const [stdout, stderr] = await Promise.all([output.stdout(), output.stderr()]);
    return { code, stdout, stderr };
  } catch (cause) {
    const message = `cannot run the program (${(cause as NodeJS.ErrnoException).code})`;
    throw new PortError('notFound', { subject: program, message, cause });
  } finally {
    clearTimeout(timer);
  }
}

/** How long to wait for the output of a program that has exited. */
const DRAIN_MS = 2_000;

/**
 * Starts to read a pipe, and returns a function to call after the program has exited. The pipe may never
 * close, because a hook can leave a server running that has inherited it, and so can ssh's `ControlPersist`.
 */
function collect(pipe: Readable): () => Promise<string> {
  const chunks: Buffer[] = [];
  const closed = new Promise((resolve) =>
    pipe.on('data', (chunk) => chunks.push(chunk)).once('close', resolve),
  );
  return async () => {
    const timer = setTimeout(() => pipe.destroy(), DRAIN_MS);
    await closed;
    clearTimeout(timer);
    return Buffer.concat(chunks).toString();
  };
}

/** Returns the output of a command that succeeded, and throws otherwise. */
export function requireSuccess(subject: string, { code, stdout, stderr }: Outcome): string {
  if (code === 0) return stdout;
  const status = code === null ? 'was killed or timed out' : `exited with ${code}`;
  const message = [status, lastLines(stderr)].filter(Boolean).join(': ');
  throw new PortError('outcomeUnknown', { subject, message, isTransient: false });
}

function lastLines(output: string): string {
  return output.trim().split(/\r?\n/).slice(-3).join(' ').slice(-500);
}

export function localRunner(sudo: boolean): Runner {
  return async (_, words) => requireSuccess(words[0] ?? '', await runProgram(withSudo(sudo, words)));
}

function withSudo(sudo: boolean, words: readonly string[]): readonly string[] {
  return sudo ? ['sudo', '-n', '--', ...words] : words;
}

/** ssh exits with this code if it fails itself. */
const SSH_FAILED = 255;
/** The failures that show that the host itself is down, or that its name no longer exists. */
const HOST_DOWN =
  /^ssh: connect to host .*: (Connection refused|(Connection|Operation) timed out|No route to host|Host is down)|^ssh: Could not resolve hostname .*: (Name or service not known|Name does not resolve|nodename nor servname)/m;
/**
 * A jump host reports that it could not connect to the host, or the host accepted the connection and then
 * froze.
 */
const HOST_DOWN_BEHIND_PROXY = /open failed: connect failed|timed out during banner exchange/;
/** ssh prints this after the output of a jump host's ssh or of a `ProxyCommand` that has ended. */
const PROXY_ENDED = /kex_exchange_identification|Connection closed by UNKNOWN/;
/** Shell start-up files may print text, so the command's own output follows this line. */
const OUTPUT_BEGINS = 'vlog-dr output begins';

/**
 * Runs commands through the system's ssh, so that the user's agent, jump hosts and known hosts apply. ssh
 * passes its arguments to the account's login shell, whose quoting rules are unknown. The command therefore
 * goes to `sh` through standard input.
 */
export function sshRunner({ user, port, identityFile, configFile }: SshConfig, sudo: boolean): Runner {
  const options = [
    ...['-T', '-o', 'BatchMode=yes', '-o', 'ConnectTimeout=10', '-o', 'ServerAliveInterval=15'],
    ...(configFile === undefined ? [] : ['-F', configFile]),
    ...(identityFile === undefined ? [] : ['-i', identityFile]),
    ...(user === undefined ? [] : ['-l', user]),
    ...(port === undefined ? [] : ['-p', String(port)]),
  ];
  return async (node, words) => {
    const host = nodeHost(node);
    const input = asInput(`echo '${OUTPUT_BEGINS}'; ${shellText(withSudo(sudo, words))}`);
    const outcome = await runProgram(['ssh', ...options, '--', host, 'sh'], { input });
    const [, stdout] = outcome.stdout.split(`${OUTPUT_BEGINS}\n`);
    if (stdout !== undefined) return requireSuccess(`${words[0]} on ${host}`, { ...outcome, stdout });
    const subject = `ssh ${host}`;
    const message = lastLines(outcome.stderr) || 'the account did not run the command';
    if (outcome.code !== SSH_FAILED) throw new PortError('denied', { subject, message });
    if (showsHostDown(outcome.stderr)) throw new PortError('unavailable', { subject, message });
    throw new PortError('denied', {
      subject,
      message:
        `${message.replace(/\.$/, '')}. This does not show that the host is down. Make ssh work from ` +
        'this machine, or set `processControl.automatic: false` to run the commands yourself',
    });
  };
}

/**
 * ssh has one exit code for all of its failures. Most are local, such as a bad option, a missing route or a
 * jump host that is down, so a host counts as unreachable only if ssh says so.
 */
function showsHostDown(stderr: string): boolean {
  return HOST_DOWN_BEHIND_PROXY.test(stderr) || (HOST_DOWN.test(stderr) && !PROXY_ENDED.test(stderr));
}

/**
 * Prepares a script for a shell that reads it from standard input. The shell runs nothing until it has read
 * the closing brace, so a broken connection cannot run half of a command.
 */
export function asInput(script: string): string {
  return `{\n${script}\n} </dev/null\n`;
}

/**
 * The configured host of a node, or else the host in its address. A node with a unix socket is on this
 * machine.
 */
export function nodeHost({ host, address }: NodeLocation): string {
  return host ?? hostName(address) ?? 'localhost';
}
