import { type FileHandle, open, readdir, readFile, unlink } from 'node:fs/promises';
import { hostname, userInfo } from 'node:os';
import { join } from 'node:path';
import { DrError } from '../../core/errors.ts';
import { type AnyConfig, clusterIdIn, isOfCluster } from '../../engines/config/config.ts';
import { makeDirectory, syncDirectory } from '../../system/durableFile.ts';
import { createFile, diskError, errorCode, orDiskError } from '../../system/files.ts';
import type { Clock, Random } from '../../system/ports.ts';
import { identifySelf, isAlive, type ProcessIdentity } from '../../system/processes.ts';
import {
  createJournal,
  type JournalRecord,
  type JournalSink,
  type RunHead,
  type RunOutcome,
  type RunSummary,
} from './journal.ts';
import { decodeJournal, encodeLine, type OpenRun, type RunStore, summarize } from './store.ts';

interface RunsOptions {
  readonly stateDir: string;
  readonly config: AnyConfig;
  /** The kind of runs that this directory holds. */
  readonly of: 'commands' | 'playbooks';
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Stores one cluster's runs under `<stateDir>/runs/<ulid>/{plan.json, journal.jsonl}`, with the lock next to them.
 * Clusters may share the directory. Runs of another cluster are neither listed nor resumed, because consent given for
 * that cluster does not apply to this one.
 */
export class RunsDirectory implements RunStore {
  readonly #place: RunsOptions;
  readonly #runs: string;
  readonly #lock: string;

  constructor(options: RunsOptions) {
    this.#place = options;
    this.#runs = join(options.stateDir, 'runs');
    this.#lock = join(options.stateDir, 'lock');
  }

  async open(...[run, planJson]: Parameters<RunStore['open']>): Promise<OpenRun> {
    const runId = this.#place.random.ulid();
    const lock = await acquireLock(this.#lock, runId);
    try {
      const directory = join(this.#runs, runId);
      await orDiskError(directory, () => makeDirectory(directory));
      await createFile(join(directory, 'plan.json'), planJson);
      const by = operatorName();
      const head: RunHead = { type: 'run', schemaVersion: 1, runId, ...run, by, at: this.#place.clock.now() };
      const file = await JournalFile.open(this.#journalPath(runId));
      await file.append(head);
      await syncDirectory(directory);
      return this.#openRun(runId, file, lock, []);
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  async resume(runId: string): Promise<OpenRun & { readonly planJson: string; readonly head: RunHead }> {
    const lock = await acquireLock(this.#lock, runId);
    try {
      const { head, records, soundBytes, planJson } = await this.#read(runId);
      const file = await JournalFile.open(this.#journalPath(runId));
      // Remove a truncated last line. The next write would otherwise leave it as a damaged line in the middle of the
      // file.
      await file.truncate(soundBytes);
      await file.append({ type: 'resumed', at: this.#place.clock.now() });
      return { ...this.#openRun(runId, file, lock, records), planJson, head };
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  async list(): Promise<RunSummary[]> {
    const names = await readdir(this.#runs).catch((error: unknown) => {
      if (errorCode(error) === 'ENOENT') return [];
      throw error;
    });
    const summaries: RunSummary[] = [];
    for (const runId of names.filter((name) => /^[0-9A-Z]{26}$/.test(name)).sort()) {
      const summary = await this.#summary(runId);
      if (summary !== undefined) summaries.push(summary);
    }
    return summaries;
  }

  async show(runId: string): ReturnType<RunStore['show']> {
    const { head, records, planJson } = await this.#read(runId);
    const isAlive = (await currentHolder(this.#lock)) === runId;
    return { head, records, planJson, summary: summarize(records, head, isAlive) };
  }

  /** `undefined` for a run of another cluster. */
  async #summary(runId: string): Promise<RunSummary | undefined> {
    try {
      return (await this.show(runId)).summary;
    } catch (error) {
      if (!(error instanceof DrError)) throw error;
      if (error.code === 'E_WRONG_CLUSTER') return undefined;
      return { runId, command: '', startedAt: 0, state: 'unreadable', stepsDone: 0, stepsBegun: 0 };
    }
  }

  async #read(runId: string): Promise<ReturnType<typeof decodeJournal> & { planJson: string }> {
    try {
      const text = await readFile(this.#journalPath(runId), 'utf8');
      const planJson = await readText(join(this.#runs, runId, 'plan.json'));
      const journal = decodeJournal(text, runId);
      if (isOfCluster(this.#place.config, journal.head.cluster)) return { ...journal, planJson };
      throw wrongCluster(journal.head, this.#place.config);
    } catch (cause) {
      if (errorCode(cause) !== 'ENOENT') throw cause;
      throw new DrError('E_USAGE', {
        message: `There is no run ${runId} in ${this.#runs}. Nothing was done.`,
        hint:
          this.#place.of === 'commands'
            ? '`vlog-dr runs list` shows the runs of this machine.'
            : '`vlog-dr guide` shows the playbooks that were not finished on this machine.',
        cause,
      });
    }
  }

  #openRun(runId: string, file: JournalFile, lock: RunLock, earlier: readonly JournalRecord[]): OpenRun {
    const journal = createJournal({ runId, sink: file, clock: this.#place.clock, earlier });
    const finish = async (outcome: RunOutcome) => {
      try {
        const end = file.append({ type: 'end', at: this.#place.clock.now(), outcome });
        // A failed run reports its own error, so ignore a failure here, even if the run failed because of the journal.
        await (outcome === 'done' ? end : end.catch(() => undefined));
      } finally {
        await file.close();
        await lock.release();
      }
    };
    return { runId, journal, finish };
  }

  #journalPath(runId: string): string {
    return join(this.#runs, runId, 'journal.jsonl');
  }
}

function wrongCluster({ runId, cluster }: RunHead, config: AnyConfig): DrError {
  return new DrError('E_WRONG_CLUSTER', {
    message: `Run ${runId} belongs to cluster ${cluster.name} (${cluster.id}), but ${config.file} describes ${config.cluster.name} (${clusterIdIn(config) ?? 'fingerprint unknown'}). Nothing was done.`,
    hint: 'Pass the `--config` with which the run was started.',
    context: { runId },
  });
}

/** The operator who is responsible for the run. A user who has no name on this system is identified by uid. */
function operatorName(): string {
  try {
    return `${userInfo().username}@${hostname()}`;
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}@${hostname()}`;
  }
}

/**
 * Appends whole lines, and acknowledges records only once their line is durable. Records that arrive during a flush
 * share the next line, so a thousand logs that are restored concurrently do not each wait for a thousand flushes.
 */
class JournalFile implements JournalSink {
  readonly #path: string;
  readonly #file: FileHandle;
  #waiting: JournalRecord[] = [];
  #last: Promise<void> = Promise.resolve();

  private constructor(path: string, file: FileHandle) {
    this.#path = path;
    this.#file = file;
  }

  static async open(path: string): Promise<JournalFile> {
    return new JournalFile(path, await orDiskError(path, () => open(path, 'a', 0o600)));
  }

  append(record: JournalRecord): Promise<void> {
    this.#waiting.push(record);
    // A failed write may leave a partial line, so no later write is attempted.
    if (this.#waiting.length === 1) this.#last = this.#last.then(() => this.#writeLine());
    return this.#last.catch((cause: unknown) => Promise.reject(diskError(this.#path, cause)));
  }

  async #writeLine(): Promise<void> {
    const line = encodeLine(this.#waiting);
    this.#waiting = [];
    await this.#file.appendFile(line);
    await this.#file.datasync();
  }

  async truncate(bytes: number): Promise<void> {
    await this.#file.truncate(bytes);
    await this.#file.datasync();
  }

  async close(): Promise<void> {
    await this.#last.catch(() => undefined);
    await this.#file.close();
  }
}

/**
 * The lock consists of numbered files. The highest-numbered file names the holder, or says that the lock is free.
 *
 *   1. Read the highest number n. If a live process holds it, refuse.
 *   2. Create n+1 exclusively. Of several processes that saw n, one succeeds and the others start again.
 *   3. Check again. If a higher number exists, n was stale, so withdraw and start again.
 *   4. Only then remove the lower numbers. The highest is never removed, so a crash leaves at worst a dead holder.
 *
 * A single file that is deleted on release would not work: two processes that find a dead holder could each delete the
 * other's lock.
 */
interface Holder {
  readonly runId: string;
  readonly process: ProcessIdentity;
}

interface RunLock {
  release(): Promise<void>;
}

async function acquireLock(directory: string, runId: string): Promise<RunLock> {
  await makeDirectory(directory);
  const holder: Holder = { runId, process: await identifySelf() };
  for (;;) {
    const top = await highest(directory);
    const held = await livingHolder(directory, top);
    if (held !== undefined) throw lockedBy(held);
    const mine = top + 1;
    if (!(await createFile(pathOf(directory, mine), JSON.stringify(holder)))) continue;
    if ((await highest(directory)) === mine) {
      await removeBelow(directory, mine);
      return { release: () => release(directory, mine) };
    }
    await unlink(pathOf(directory, mine));
  }
}

/** The run that holds the lock, if its process is alive. */
async function currentHolder(directory: string): Promise<string | undefined> {
  // The directory does not exist if the lock was never taken.
  const top = await highest(directory).catch(() => 0);
  return (await livingHolder(directory, top).catch(() => undefined))?.runId;
}

async function release(directory: string, mine: number): Promise<void> {
  await createFile(pathOf(directory, mine + 1), JSON.stringify({ released: true }));
  await removeBelow(directory, mine + 1);
}

async function livingHolder(directory: string, number: number): Promise<Holder | undefined> {
  if (number === 0) return undefined;
  try {
    const holder = JSON.parse(await readFile(pathOf(directory, number), 'utf8')) as Partial<Holder>;
    if (holder.process === undefined || holder.runId === undefined) return undefined;
    const whole: Holder = { runId: holder.runId, process: holder.process };
    return (await isAlive(whole.process)) ? whole : undefined;
  } catch (error) {
    // If the file was removed in the meantime, a higher number exists, and the next check will find it.
    if (errorCode(error) === 'ENOENT' || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/**
 * Returns an empty string if the file exceeds the maximum string length, so that the run's journal can still be read.
 */
async function readText(file: string): Promise<string> {
  return await readFile(file, 'utf8').catch((error: unknown) => {
    if (error instanceof RangeError || errorCode(error) === 'ERR_STRING_TOO_LONG') return '';
    throw error;
  });
}

async function highest(directory: string): Promise<number> {
  return Math.max(0, ...(await numbersIn(directory)));
}

async function removeBelow(directory: string, limit: number): Promise<void> {
  for (const number of await numbersIn(directory)) {
    if (number < limit) await unlink(pathOf(directory, number)).catch(() => undefined);
  }
}

async function numbersIn(directory: string): Promise<number[]> {
  return (await readdir(directory)).filter((name) => /^\d{12}$/.test(name)).map(Number);
}

function pathOf(directory: string, number: number): string {
  return join(directory, String(number).padStart(12, '0'));
}

function lockedBy(held: Holder): DrError {
  return new DrError('E_LOCKED', {
    message: `Run ${held.runId} (process ${held.process.pid} on ${held.process.host}) is applying changes to this cluster. Nothing was done.`,
    hint: `Wait for it to finish, or inspect it with \`vlog-dr runs show ${held.runId}\`.`,
    context: { runId: held.runId, pid: held.process.pid, host: held.process.host },
  });
}
