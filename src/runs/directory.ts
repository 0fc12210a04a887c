import { readdir } from 'node:fs/promises';
import { hostname, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { type AnyConfig, clusterIdIn, isOfCluster } from '../config/config.ts';
import { replaceFingerprint } from '../config/fingerprint.ts';
import { DrError, ignoreDrError } from '../core/errors.ts';
import { OverLimit } from '../core/limits.ts';
import { makeDirectory, openForAppending, orMissing, syncDirectory } from '../system/durableFile.ts';
import { createFile, diskError, errorCode, orDiskError, replaceFile } from '../system/files.ts';
import { readBytes, readJsonText, readText } from '../system/input.ts';
import type { Clock, Random } from '../system/ports.ts';
import {
  createJournal,
  type JournalRecord,
  type RunHead,
  type RunOutcome,
  type RunSummary,
  toEndRecord,
} from './journal.ts';
import { acquireLock, currentHolder } from './lock.ts';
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
 * Stores one cluster's runs under `<stateDir>/runs/<ulid>/{plan.json, journal.jsonl}`, with the lock next to
 * them. Clusters may share the directory. Runs of another cluster are neither listed nor resumed, because
 * consent given for that cluster does not apply to this one. `withPast` also shows the runs of the clusters
 * that a restore has replaced with this one.
 */
export class RunsDirectory implements RunStore {
  readonly #place: RunsOptions;
  readonly #runs: string;
  readonly #lock: string;
  readonly #earlierIds: ReadonlySet<string>;

  constructor(options: RunsOptions, earlierIds: ReadonlySet<string> = new Set()) {
    this.#earlierIds = earlierIds;
    this.#place = options;
    this.#runs = join(options.stateDir, 'runs');
    this.#lock = join(options.stateDir, 'lock');
  }

  async open(...[run, planJson]: Parameters<RunStore['open']>): Promise<OpenRun> {
    const runId = this.#place.random.ulid();
    return await this.#openRun(runId, async () => {
      const directory = join(this.#runs, runId);
      await orDiskError(directory, () => makeDirectory(directory));
      await createFile(join(directory, 'plan.json'), planJson);
      const by = operatorName();
      const head: RunHead = { type: 'run', schemaVersion: 1, runId, ...run, by, at: this.#place.clock.now() };
      const file = await openJournalFile(this.#journalPath(runId));
      await file.append(head);
      await syncDirectory(directory);
      return { file, earlier: [] };
    });
  }

  async resume(runId: string): Promise<OpenRun> {
    return await this.#openRun(runId, async () => {
      const { records, soundBytes } = await this.#read(runId);
      const file = await openJournalFile(this.#journalPath(runId));
      // Remove a truncated last line. The next write would otherwise leave it as a damaged line in the middle
      // of the file.
      await file.truncate(soundBytes);
      await file.append({ type: 'resumed', at: this.#place.clock.now() });
      return { file, earlier: records };
    });
  }

  async withPast(): Promise<Pick<RunStore, 'list' | 'show'>> {
    const { config, stateDir, of } = this.#place;
    // Only the runs of commands are sure to record a change of the id.
    const runs = join(of === 'commands' ? stateDir : dirname(stateDir), 'runs');
    const earlier = new Set<string>();
    for (const runId of await listNewestFirst(runs)) {
      const id = await readSuccessor(join(runs, runId));
      const cluster = id === undefined ? undefined : await readCluster(runs, runId);
      if (id === undefined || cluster === undefined) continue;
      if (earlier.has(id) || isOfCluster(config, { ...cluster, id })) earlier.add(cluster.id);
    }
    return new RunsDirectory(this.#place, earlier);
  }

  async list({ newest } = { newest: Infinity }): Promise<RunSummary[]> {
    const summaries: RunSummary[] = [];
    for (const runId of await listNewestFirst(this.#runs)) {
      if (summaries.length >= newest) break;
      const summary = await this.#summary(runId);
      if (summary !== undefined) summaries.push(summary);
    }
    return summaries.reverse();
  }

  async show(runId: string): ReturnType<RunStore['show']> {
    const { head, records, planJson } = await this.#read(runId);
    const isAlive = (await currentHolder(this.#lock)) === runId;
    const resultJson = await readText(join(this.#runs, runId, RESULT)).catch(() => undefined);
    return { head, records, planJson, resultJson, summary: summarize(records, head, isAlive) };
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
      // A resumed run truncates the journal by the length of this text, so every byte must count.
      const text = (await readBytes(this.#journalPath(runId))).toString();
      const planJson = await readPlanText(join(this.#runs, runId, 'plan.json'));
      const journal = decodeJournal(text, runId);
      if (await this.#isOwn(journal.head)) return { ...journal, planJson };
      throw new DrError('E_WRONG_CLUSTER', {
        message:
          `Run ${journal.head.runId} belongs to cluster ` +
          `${journal.head.cluster.name} (${journal.head.cluster.id}), ` +
          `but ${this.#place.config.file} describes ${this.#place.config.cluster.name} ` +
          `(${clusterIdIn(this.#place.config) ?? 'fingerprint unknown'}). Nothing was done.`,
        hint: 'Pass the `--config` with which the run was started.',
        context: { runId: journal.head.runId },
      });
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

  async #isOwn({ runId, cluster }: RunHead): Promise<boolean> {
    const { config } = this.#place;
    if (isOfCluster(config, cluster) || this.#earlierIds.has(cluster.id)) return true;
    const id = await readSuccessor(join(this.#runs, runId));
    return id !== undefined && isOfCluster(config, { ...cluster, id });
  }

  /** Takes the lock, and keeps it only if the journal can be opened. */
  async #openRun(runId: string, prepare: () => Promise<{ file: JournalFile; earlier: JournalRecord[] }>) {
    const lock = await acquireLock(this.#lock, runId);
    const { file, earlier } = await prepare().catch(async (error: unknown) => {
      await lock.release();
      throw error;
    });
    const journal = createJournal({ runId, sink: file, clock: this.#place.clock, earlier });
    const finish = async (outcome: RunOutcome, resultJson?: string) => {
      try {
        // Only the report needs this file, so a full disk must not fail a run that is complete.
        if (resultJson !== undefined)
          await ignoreDrError(() => replaceFile(join(this.#runs, runId, RESULT), resultJson), 'E_DISK');
        const end = file.append(toEndRecord(outcome, this.#place.clock.now()));
        // A failed run reports its own error, so ignore a failure here, even if the run failed because of the
        // journal.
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

/** The file in a run's directory that holds the id which the run gave to its cluster. */
const SUCCESSOR = 'successor';
const RESULT = 'result.json';

async function readSuccessor(run: string): Promise<string | undefined> {
  return (await readText(join(run, SUCCESSOR)).catch(() => undefined))?.trim();
}

/** Returns `undefined` if the journal cannot be trusted. */
async function readCluster(runs: string, runId: string): Promise<RunHead['cluster'] | undefined> {
  const text = await readText(join(runs, runId, 'journal.jsonl')).catch(() => '');
  return await ignoreDrError(async () => decodeJournal(text, runId).head.cluster);
}

async function listNewestFirst(runs: string): Promise<string[]> {
  const names = (await readdir(runs).catch(orMissing)) ?? [];
  return names
    .filter((name) => /^[0-9A-Z]{26}$/.test(name))
    .sort()
    .reverse();
}

/** The state directory of playbook runs, which have their own lock. */
export function playbooksDir(stateDir: string): string {
  return join(stateDir, 'playbooks');
}

/**
 * Records that the running command gives its cluster a new id. That run, and the playbook that started it,
 * then belong to the new cluster too. Other runs of the old cluster do not.
 */
export async function handOverRuns(
  stateDir: string,
  ids: { readonly from: string; readonly to: string },
): Promise<void> {
  for (const dir of [stateDir, playbooksDir(stateDir)]) {
    const runId = await currentHolder(join(dir, 'lock'));
    if (runId === undefined) continue;
    const run = join(dir, 'runs', runId);
    // Another cluster's playbook may hold the lock, and may not have written its journal yet.
    const journal = await readText(join(run, 'journal.jsonl')).catch(() => '');
    if (journal !== '' && decodeJournal(journal, runId).head.cluster.id === ids.from)
      await replaceFile(join(run, SUCCESSOR), `${ids.to}\n`);
  }
}

/** Returns an empty string if the plan exceeds a limit, so that the run's journal can still be read. */
async function readPlanText(file: string): Promise<string> {
  return await readJsonText(file).catch((error: unknown) => {
    if (error instanceof OverLimit) return '';
    throw error;
  });
}

/**
 * The operator who is responsible for the run. A user who has no name on this system is identified by uid.
 */
function operatorName(): string {
  try {
    return `${userInfo().username}@${hostname()}`;
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}@${hostname()}`;
  }
}

type JournalFile = Awaited<ReturnType<typeof openJournalFile>>;

/**
 * Appends whole lines, and acknowledges records only once their line is durable. Records that arrive during a
 * flush share the next line, so a thousand logs that are restored concurrently do not each wait for a
 * thousand flushes.
 */
async function openJournalFile(path: string) {
  const file = await orDiskError(path, () => openForAppending(path));
  const waiting: JournalRecord[] = [];
  let last = Promise.resolve();
  const writeLine = async (): Promise<void> => {
    await file.appendFile(encodeLine(waiting.splice(0)));
    await file.datasync();
  };
  return {
    append: (record: JournalRecord): Promise<void> => {
      waiting.push(record);
      // A failed write may leave a partial line, so no later write is attempted.
      if (waiting.length === 1) last = last.then(writeLine);
      return last.catch((cause: unknown) => Promise.reject(diskError(path, cause)));
    },
    truncate: (bytes: number) => file.truncate(bytes).then(() => file.datasync()),
    close: () => last.catch(() => undefined).then(() => file.close()),
  };
}

/**
 * Gives the runs and the configuration file to the cluster that replaces another. Returns whether the file
 * names it.
 */
export async function adoptFingerprint(
  config: { readonly file: string; readonly stateDir: string },
  { from, to }: { readonly from: string; readonly to: string },
): Promise<boolean> {
  await handOverRuns(config.stateDir, { from, to });
  return await replaceFingerprint(config.file, BigInt(from), BigInt(to));
}
