import { execFileSync } from 'node:child_process';
import { mkdir, readdir, readFile, rename, rm, symlink } from 'node:fs/promises';
import { expect } from 'vitest';
import { type CliOptions, type CliSandbox, type RunningCli, startCli } from '../cli.ts';
import { Disk } from './disk.ts';

/**
 * Gives the machines of a sandbox their own disks, and cuts their power. The repository, the state directory
 * and the configuration always get one. The application and its record of acknowledged work keep their power.
 */
export class PowerGrid {
  readonly #sandbox: CliSandbox;
  readonly #disks: Disk[] = [];

  constructor(sandbox: CliSandbox) {
    this.#sandbox = sandbox;
  }

  get configFile(): string {
    return this.#sandbox.file('etc', 'vlog-dr.yaml');
  }

  /** Moves each of these directories of the sandbox onto a disk. No process may be using them. */
  async connect(dirs: readonly string[]): Promise<void> {
    const sandbox = this.#sandbox;
    await mkdir(sandbox.file('etc'));
    await rename(sandbox.file('vlog-dr.yaml'), this.configFile);
    await symlink(this.configFile, sandbox.file('vlog-dr.yaml'));
    const own = [...dirs, 'state', 'etc'].map((one) => sandbox.file(one));
    for (const [index, dir] of [...own, `${sandbox.dir}.repo`].entries()) {
      const before = sandbox.file('before');
      await rename(dir, before);
      await mkdir(dir);
      this.#disks.push(await Disk.create(sandbox.file(`disk-${index}.img`), dir));
      execFileSync('cp', ['-aT', before, dir]);
      await rm(before, { recursive: true });
    }
    await this.settle();
  }

  /** Starts a command in a process of its own, which a cut can end. */
  start(line: string, options: CliOptions = {}): RunningCli {
    return startCli([...line.split(' '), '--config', this.#sandbox.file('vlog-dr.yaml')], options);
  }

  async must(line: string, codes: readonly number[] = [0]): Promise<string> {
    const { code, stdout, stderr } = await this.start(line).ended;
    expect(codes, `${line}\n${stdout}${stderr}`).toContain(code);
    return stdout;
  }

  /** Starts a recovery, and cuts the power once it has journalled this many steps. Returns false if it has fewer. */
  async cutAfterStep(line: string, step: number, codes: readonly number[] = [0]): Promise<boolean> {
    const running = this.start(line, { holdAtRecord: step, env: { TEST_AT_RECORD_LIKE: '"type":"done"' } });
    const isHeld = await running.held;
    if (isHeld) await this.cut();
    const { code, stdout, stderr } = await running.ended;
    if (!isHeld) expect(codes, stdout + stderr).toContain(code);
    return isHeld;
  }

  async resume(codes: readonly number[] = [0]): Promise<void> {
    const { runs } = JSON.parse((await this.start('runs list --json').ended).stdout);
    await this.must(`runs resume ${runs.at(-1).runId} --yes`, codes);
  }

  /** Cuts the power of every process and disk at once. */
  async cut(): Promise<void> {
    const frozen = new Set<number>();
    for (let size = -1; size !== frozen.size; ) {
      size = frozen.size;
      for (const pid of await this.#listProcesses()) {
        frozen.add(pid);
        signal(pid, 'SIGSTOP');
      }
    }
    for (const disk of this.#disks) await disk.photograph();
    for (const pid of frozen) signal(pid, 'SIGKILL');
    for (const disk of this.#disks) await disk.revert();
  }

  /** Empties these directories of the sandbox, while the power is off. */
  async empty(dirs: readonly string[]): Promise<void> {
    for (const dir of dirs)
      for (const name of await readdir(this.#sandbox.file(dir)))
        await rm(this.#sandbox.file(dir, name), { recursive: true });
    await this.settle();
  }

  /** Makes the test's own changes durable. */
  async settle(): Promise<void> {
    for (const disk of this.#disks) await disk.settle();
  }

  async remove(): Promise<void> {
    for (const pid of await this.#listProcesses()) signal(pid, 'SIGKILL');
    for (const disk of this.#disks.splice(0)) await disk.remove();
  }

  /** Every process of the site names the sandbox's directory in its arguments. */
  async #listProcesses(): Promise<number[]> {
    const pids = (await readdir('/proc')).map(Number).filter((pid) => pid > 0);
    const commands = await Promise.all(
      pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
    );
    return pids.filter((_, index) => commands[index]?.includes(this.#sandbox.dir));
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}

/** Repeats a recovery with a cut after its first step, its second, and so on. Returns the number of cuts. */
export async function countCuts(tryCut: (step: number) => Promise<boolean>): Promise<number> {
  for (let step = 1; ; step += 1) {
    const wasCut = await tryCut(step).catch((cause) => {
      throw new Error(`The power was cut after step ${step}.`, { cause });
    });
    if (!wasCut) return step - 1;
  }
}
