import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectory } from './durableFile.ts';
import type { Clock } from './ports.ts';
import { endProcess, processIn, processState, startInBackground } from './processes.ts';

/**
 * The servers that run on this machine. A directory (`localRunDir`) identifies each one by a file
 * `<name>.json`.
 */
export class LocalProcesses {
  readonly #dir: string;
  readonly #clock: Clock;

  constructor(dir: string, clock: Clock) {
    this.#dir = dir;
    this.#clock = clock;
  }

  async state(name: string): ReturnType<typeof processState> {
    return await processState(await processIn(this.#file(name)));
  }

  /** Returns false if the program exited immediately. */
  async start(name: string, program: string, args: readonly string[], env = process.env): Promise<boolean> {
    await makeDirectory(this.#dir);
    return await startInBackground(program, args, { file: this.#file(name), output: this.output(name), env });
  }

  /**
   * Gives the process `graceMs` to exit, then kills it, and resolves when it is gone. This also works on a
   * paused one.
   */
  async stop(name: string, graceMs = 0): Promise<void> {
    const identity = await processIn(this.#file(name));
    if (identity !== undefined) await endProcess(identity, this.#clock, graceMs);
    await rm(this.#file(name), { force: true });
  }

  /** The file to which the process writes its output. */
  output(name: string): string {
    return join(this.#dir, `${name}.output.txt`);
  }

  #file(name: string): string {
    return join(this.#dir, `${name}.json`);
  }
}
