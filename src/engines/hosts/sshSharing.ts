import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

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
