import { asFailure, type Failure } from '../../../core/errors.ts';
import { Semaphore } from '../../../system/concurrency.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import type { Clock } from '../../../system/ports.ts';
import { backOffMs, pollUntil } from '../../../system/retry.ts';
import type { ArchivedLog } from './archivedLog.ts';

/** The backups share the connections with the rounds, which must not wait behind them. */
const LOGS_AT_A_TIME = 4;
/** A new log is ready within this time, so it does not cost a moment. */
const WAIT_MS = 250;
const SHORT_BACKUP = { forMs: 5_000, everyMs: 20 } as const;
const RETRY = { firstMs: 2_000, mostMs: 30_000 } as const;

/**
 * Runs ordinary backups beside the rounds: for a log that is new to the follower, and for one that the rounds
 * fail to archive. A log with a long backlog therefore does not delay the entries of the others.
 */
export class CatchUps {
  readonly #clock: Clock;
  readonly #run: (log: ArchivedLog) => Promise<void>;
  readonly #turns = new Semaphore(LOGS_AT_A_TIME);
  readonly #running = new Set<ArchivedLog>();
  readonly #stuck = new Map<ArchivedLog, { readonly tries: number; dueAt?: number }>();
  readonly #errors = new Map<ArchivedLog, unknown>();
  #isStopped = false;

  constructor(clock: Clock, run: (log: ArchivedLog) => Promise<void>) {
    this.#clock = clock;
    this.#run = run;
  }

  /** The error of a log whose last backup failed. An unexpected error is thrown instead. */
  findFailure(): Failure | undefined {
    return [...this.#errors.values()].map(asFailure)[0];
  }

  /** Starts the backups that are due. `isBusy` means that the last round had no room for all entries. */
  async start(logs: Iterable<ArchivedLog>, { isBusy }: { readonly isBusy: boolean }): Promise<void> {
    const now = this.#clock.now();
    const started: Promise<void>[] = [];
    for (const log of logs) {
      if (this.#running.has(log)) continue;
      if (log.isCaughtUp || (isBusy && log.layout !== undefined)) {
        this.#stuck.delete(log);
        continue;
      }
      const stuck = this.#stuck.get(log) ?? { tries: 0, dueAt: now + (log.layout ? RETRY.firstMs : 0) };
      this.#stuck.set(log, stuck);
      // The wait begins only here, so that a whole round can read the log before it counts as stuck again.
      stuck.dueAt ??= now + backOffMs(RETRY, stuck.tries - 1);
      if (now >= stuck.dueAt) started.push(this.#catchUp(log, stuck.tries));
    }
    if (started.length > 0) await waitAtMost(this.#clock, WAIT_MS, Promise.all(started));
  }

  /** Waits for the running backups, unless they have a long backlog. No moment is complete while one runs. */
  async awaitRunning(): Promise<void> {
    const isIdle = (running: number): boolean => running === 0;
    await pollUntil(this.#clock, SHORT_BACKUP, () => this.#running.size, isIdle);
  }

  /** A log whose missing entries were trimmed is not stuck, and a backup would only keep it out of the moments. */
  noteTrim(log: ArchivedLog): void {
    this.#stuck.delete(log);
  }

  /** Makes the next round back up the log again, without the pause that follows an unsuccessful backup. */
  request(log: ArchivedLog): void {
    log.layout = undefined;
    this.#stuck.delete(log);
  }

  /** The backups that have begun are not awaited, because the next follower resumes them. */
  stop(): void {
    this.#isStopped = true;
  }

  async #catchUp(log: ArchivedLog, tries: number): Promise<void> {
    this.#running.add(log);
    log.layout = undefined;
    try {
      await this.#turns.take(async () => (this.#isStopped ? undefined : await this.#run(log)));
      this.#errors.delete(log);
    } catch (error) {
      this.#errors.set(log, error);
    }
    this.#running.delete(log);
    this.#stuck.set(log, { tries: tries + 1 });
  }
}
