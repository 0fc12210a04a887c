import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { GatewayPackages } from './packages.ts';

const run = promisify(execFile);

/**
 * RGW 16 names its threads through /proc and aborts if it is not mounted. RGW 20 does not, so it can use
 * chroot, which needs fewer privileges.
 */
function enter({ root, suite }: GatewayPackages): [string, ...string[]] {
  return suite === 'bookworm' ? ['unshare', '--mount-proc', `--root=${root}`] : ['chroot', root];
}

/**
 * Runs a program in the private root until it exits. Throws an error with the program's output if it fails or
 * runs for more than a minute.
 */
export async function runConfined(packages: GatewayPackages, command: readonly string[]): Promise<void> {
  const [program, ...args] = [...enter(packages), ...command] as [string, ...string[]];
  await run(program, args, { timeout: 60_000, killSignal: 'SIGKILL' });
}

export class Daemon {
  readonly #child: ChildProcess;

  /** The daemon's output is written to `dir`, which is a path on the host. */
  constructor(packages: GatewayPackages, dir: string, command: readonly [string, ...string[]]) {
    const output = openSync(join(dir, `${command[0]}.out`), 'w');
    // The kernel kills the daemon when this process ends for any reason. An interrupted or killed test run
    // therefore leaves no daemon behind, and no cleanup has to find processes by name.
    const args = ['--pdeathsig', 'KILL', ...enter(packages), ...command];
    this.#child = spawn('setpriv', args, { stdio: ['ignore', output, output] });
    closeSync(output);
    this.#child.unref();
  }

  get hasExited(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** SIGKILL, because an in-memory OSD takes more than 5 s to obey SIGTERM. */
  async kill(): Promise<void> {
    if (this.hasExited) return;
    this.#child.ref();
    const exited = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await exited;
  }
}
