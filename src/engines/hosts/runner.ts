import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SshConfig } from '../../config/config.ts';
import { hostName } from '../../config/restateAddresses.ts';
import { scriptText } from '../../core/commandLine.ts';
import { PortError } from '../../core/errors.ts';
import type { HostedServer, Streams } from './driver.ts';
import {
  asInput,
  lastLines,
  OUTPUT_BEGINS,
  requireSuccess,
  runProgram,
  runStreamedShell,
} from './program.ts';

/**
 * Runs a command on the machine of a server, and returns its output. Every word reaches the command
 * unchanged.
 */
export type Runner = (server: HostedServer, words: readonly string[]) => Promise<string>;
export type StreamingRunner = (
  server: HostedServer,
  words: readonly string[],
  streams?: Streams,
) => Promise<string>;

export function localRunner(sudo: boolean): StreamingRunner {
  return async (_, words, streams) => {
    const command = withSudo(sudo, words);
    const outcome =
      streams === undefined
        ? await runProgram(command)
        : await runStreamedShell(['sh'], scriptText(command), streams);
    return requireSuccess(words[0] ?? '', outcome);
  };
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

/**
 * Runs commands through the system's ssh, so that the user's agent, jump hosts and known hosts apply. ssh
 * passes its arguments to the account's login shell, whose quoting rules are unknown. The command therefore
 * goes to `sh` through standard input.
 */
export function sshRunner(
  { user, port, identityFile, configFile }: SshConfig,
  sudo: boolean,
  sharing?: SshSharing,
): StreamingRunner {
  const options = [
    ...['-T', '-o', 'BatchMode=yes', '-o', 'ConnectTimeout=10', '-o', 'ServerAliveInterval=15'],
    ...(configFile === undefined ? [] : ['-F', configFile]),
    ...(identityFile === undefined ? [] : ['-i', identityFile]),
    ...(user === undefined ? [] : ['-l', user]),
    ...(port === undefined ? [] : ['-p', String(port)]),
  ];
  return async (server, words, streams) => {
    const host = serverHost(server);
    const ssh = ['ssh', ...(sharing?.options(host) ?? []), ...options, '--', host, 'sh'];
    const command = scriptText(withSudo(sudo, words));
    const outcome =
      streams === undefined
        ? await runProgram(ssh, { input: asInput(`echo '${OUTPUT_BEGINS}'; ${command}`) })
        : await runStreamedShell(ssh, command, streams);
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
 * The configured host of a server, or else the host in its address. A server with a unix socket is on this
 * machine.
 */
export function serverHost({ host, address }: HostedServer): string {
  return host ?? hostName(address) ?? 'localhost';
}

/** An idle connection closes by itself after this time, even if vlog-dr was killed. */
const IDLE_SECONDS = 15;
/** The path of a socket has about 100 bytes, and ssh appends a temporary suffix to it. */
const LONGEST_DIRECTORY = 70;

/**
 * Lets the commands for one host share one ssh connection. A recovery runs several short commands on each
 * host, and a login takes longer than any of them.
 */
export class SshSharing {
  readonly #hosts: string[] = [];
  #dir: string | undefined;

  /** Returns the options for ssh. There are none if this machine has no place for the sockets. */
  options(host: string): string[] {
    this.#dir ??= createDirectory();
    // ssh splits an option at white space, and expands `%`.
    if (this.#dir.length > LONGEST_DIRECTORY || !/^[\w./-]+$/.test(this.#dir)) return [];
    if (!this.#hosts.includes(host)) this.#hosts.push(host);
    const socket = join(this.#dir, String(this.#hosts.indexOf(host)));
    return [
      '-o',
      'ControlMaster=auto',
      '-o',
      `ControlPath=${socket}`,
      '-o',
      `ControlPersist=${IDLE_SECONDS}`,
    ];
  }
}

/** Only this user may enter the directory, because a socket in it is a login to a host. */
function createDirectory(): string {
  try {
    const dir = mkdtempSync(join(tmpdir(), 'vlog-dr-ssh-'));
    process.once('exit', () => rmSync(dir, { recursive: true, force: true }));
    return dir;
  } catch {
    return '';
  }
}
