import { readdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { exists, makeDirectory, move, syncDirectory } from '../../system/durableFile.ts';
import { orDiskError, replaceFileAt } from '../../system/files.ts';
import type { Clock } from '../../system/ports.ts';
import type { Expectations } from './admin.ts';
import { sweep } from './privateProcess.ts';

/** One recovery, and the directory of its copies and markers. */
export interface Run {
  readonly runId: string;
  readonly dir: string;
  readonly expected?: Expectations | undefined;
}

/**
 * This marker shows that the run's cluster has served. From then on, the members' data is newer than the
 * run's copies.
 */
const OPENED = 'opened';
const SCRATCH = 'look-';
/** No command uses a temporary copy for this long. */
const ABANDONED_AFTER_MS = 24 * 60 * 60_000;

/** The directory in which recoveries of a MetaStore keep their copies, one subdirectory for each run. */
export class WorkDir {
  readonly #dir: string;
  readonly #clock: Clock;
  readonly #scratch = new Set<string>();
  #swept: Promise<void> | undefined;

  constructor({ workDir, clock }: { readonly workDir: string; readonly clock: Clock }) {
    this.#dir = workDir;
    this.#clock = clock;
  }

  run(runId: string): Run {
    return { runId, dir: join(this.#dir, runId) };
  }

  contains(path: string): boolean {
    return path.startsWith(join(this.#dir, '/'));
  }

  sweepOnce(): Promise<void> {
    this.#swept ??= sweep(this.#clock, this.#dir).then(() => this.#removeAbandoned());
    return this.#swept;
  }

  /** Provides the path of a directory that does not exist yet, and removes it afterwards. */
  async withScratch<T>(name: string, use: (dir: string) => Promise<T>): Promise<T> {
    const dir = await this.reserve(name);
    try {
      return await use(dir);
    } finally {
      await this.#remove(dir);
    }
  }

  /** Returns the path of a directory that does not exist yet, and that `close` removes. */
  async reserve(name: string): Promise<string> {
    const dir = join(this.#dir, `${SCRATCH}${process.pid}-${name}`);
    await this.sweepOnce();
    // A killed process may have left this directory behind, and in a container every process gets the same
    // pid.
    await rm(dir, { recursive: true, force: true });
    this.#scratch.add(dir);
    return dir;
  }

  /** Provides a run that is removed afterwards. No recovery ever takes its copies for survivors. */
  withTrialRun<T>(use: (run: Run) => Promise<T>): Promise<T> {
    return this.withScratch('rehearsal', async (dir) => {
      await orDiskError(dir, () => makeDirectory(dir));
      return await use({ runId: basename(dir), dir });
    });
  }

  /** Says where copies stay after this command: those of runs, and those of commands that were killed. */
  async describeCopies(): Promise<string | undefined> {
    const names = await readdir(this.#dir).catch(() => []);
    if (names.every((name) => this.#scratch.has(join(this.#dir, name)))) return undefined;
    return `Copies of the MetaStore's data are kept in ${this.#dir}. Delete that directory once the recovery is verified.`;
  }

  /** Removes the temporary copies of an interrupted command. */
  async close(): Promise<void> {
    await Promise.all([...this.#scratch].map((dir) => this.#remove(dir)));
  }

  /** A killed command leaves its copies, and a scheduled one would otherwise fill the disk that a recovery needs. */
  async #removeAbandoned(): Promise<void> {
    const names = await readdir(this.#dir).catch(() => []);
    for (const name of names.filter((one) => one.startsWith(SCRATCH))) {
      const dir = join(this.#dir, name);
      const found = await stat(dir).catch(() => undefined);
      if (found !== undefined && this.#clock.now() - found.mtimeMs > ABANDONED_AFTER_MS)
        await this.#remove(dir);
    }
  }

  async #remove(dir: string): Promise<void> {
    // A server that is still stopping may create another file.
    await rm(dir, { recursive: true, force: true, maxRetries: 3 });
    this.#scratch.delete(dir);
  }

  /** Yields the runs since the last one that opened its cluster, newest first. */
  async *unfinished(): AsyncIterable<Run> {
    const runIds = (await readdir(this.#dir).catch(() => [])).filter((name) => !name.startsWith(SCRATCH));
    for (const runId of runIds.sort().reverse()) {
      if (await exists(join(this.#dir, runId, OPENED))) return;
      yield this.run(runId);
    }
  }
}

/** Also deletes the isolated member's directory, which is large. The run has saved the same data. */
export async function markOpened({ dir }: Run): Promise<void> {
  await replaceFileAt(join(dir, OPENED), '');
  await rm(join(dir, 'isolated'), { recursive: true, force: true });
}

/**
 * Stops a member and moves its data to `<data>.<run>.old`, once in each run. The marker `<name>.cleared`
 * keeps a resumed run from mistaking the new data for the old. Returns the location of the old data, if there
 * was any.
 */
export async function clearMember(
  { runId, dir }: Run,
  member: { readonly name: string; readonly data: string; stop(): Promise<void> },
): Promise<string | undefined> {
  const mark = join(dir, `${member.name}.cleared`);
  const old = `${member.data}.${runId}.old`;
  if (!(await exists(mark))) {
    await member.stop();
    if ((await exists(member.data)) && !(await exists(old))) await move(member.data, old);
    if (await exists(old)) await syncDirectory(dirname(old));
    await replaceFileAt(mark, '');
  }
  return (await exists(old)) ? old : undefined;
}
