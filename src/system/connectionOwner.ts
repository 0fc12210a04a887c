import { execFile } from 'node:child_process';
import { endianness } from 'node:os';
import { promisify } from 'node:util';
import { orMissing } from './durableFile.ts';
import { readText } from './input.ts';
import { programInPath } from './processes.ts';

/** A TCP connection from 127.0.0.1 to 127.0.0.1. */
export interface LoopbackConnection {
  readonly clientPort: number;
  readonly serverPort: number;
}

/**
 * Asks the operating system whether the client's end of a connection belongs to this user. Returns `undefined`
 * if it lists no open socket for that end.
 */
export type OwnerCheck = (connection: LoopbackConnection) => Promise<boolean | undefined>;

const LOOPBACK = endianness() === 'LE' ? '0100007F' : '7F000001';
/** Some clients, such as Java, reach an IPv4 address through an IPv6 socket. */
const MAPPED_LOOPBACK = `${'0'.repeat(16)}${endianness() === 'LE' ? 'FFFF0000' : '0000FFFF'}${LOOPBACK}`;
const TABLES = [
  ['/proc/net/tcp', LOOPBACK],
  ['/proc/net/tcp6', MAPPED_LOOPBACK],
] as const;

/** Linux lists every socket with the user who created it. */
export const checkWithProc: OwnerCheck = async ({ clientPort, serverPort }) => {
  const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, '0');
  for (const [file, host] of TABLES) {
    const table = (await readText(file).catch(orMissing)) ?? '';
    const ends = `: ${host}:${hex(clientPort)} ${host}:${hex(serverPort)} `;
    for (const line of table.split('\n').filter((one) => one.includes(ends))) {
      const [uid, , inode] = line.trim().split(/\s+/).slice(7);
      // A socket that its process has closed has no inode, and may be listed as root's even if another user created it.
      if (inode !== '0') return Number(uid) === process.geteuid?.();
    }
  }
  return undefined;
};

const LSOF_MS = 30_000;

/** macOS has no /proc, but includes `lsof`. It is asked only for the sockets of this user's processes. */
export const checkWithLsof: OwnerCheck = async ({ clientPort, serverPort }) => {
  const program = (await programInPath('lsof')) ?? '/usr/sbin/lsof';
  const args = ['-nPw', '-Fn', '-a', `-u${process.geteuid?.()}`, `-iTCP:${clientPort}`];
  const { stdout } = await promisify(execFile)(program, args, { timeout: LSOF_MS }).catch(
    (error: { code?: unknown; stdout: string }) => {
      // lsof exits with 1 if it finds nothing.
      if (error.code !== 1) throw error;
      return error;
    },
  );
  return stdout.split('\n').includes(`n127.0.0.1:${clientPort}->127.0.0.1:${serverPort}`);
};

export const checkOwner: OwnerCheck = process.platform === 'linux' ? checkWithProc : checkWithLsof;
