import { causeOf, ignorePortError, isPortError } from '../../../../core/errors.ts';
import { HOUR_MS } from '../../../../core/quantities.ts';
import type { TestRestore } from '../../../../core/testRestore.ts';
import { durationText } from '../../../../core/text.ts';
import type { CheckResults } from '../../../../repository/checks/documents.ts';
import { rest } from '../../../../system/retry.ts';
import type { Exited } from '../../../../system/subprocess.ts';
import { runTask, type TaskContext } from '../loop.ts';

interface TestRestorerOptions extends TaskContext {
  /** Returns `undefined` while the follower does not know yet which cluster it follows. */
  readonly results: () => CheckResults<TestRestore> | undefined;
  /** Whether the follower has completed its first backup. */
  readonly isReady: () => Promise<boolean>;
  /** Runs one test in another process, which stores its own result. */
  readonly test: (signal: AbortSignal) => Promise<Exited>;
}

export interface TestSchedule {
  readonly everyMs: number;
  readonly hasCheck: boolean;
}

export interface TestRestoreStatus {
  readonly everyMs: number;
  /** When the last test began, or when the follower started if there has been none. */
  readonly since: number;
  readonly last: TestRestore | undefined;
}

const READY_POLL_MS = 1_000;
/** Another follower or an operator may store a result meanwhile. */
const RESULT_POLL_MS = 60_000;
/** A failed test is repeated after this time at the latest. */
const RETRY_MS = HOUR_MS;

/** Restores the newest backup at intervals. The schedule continues from the result in the repository. */
export class TestRestorer {
  readonly #deps: TestRestorerOptions;
  readonly #schedule: TestSchedule;
  readonly #startedAt: number;
  #last: TestRestore | undefined;
  /** The result that was last read from the repository, as text. */
  #stored: string | undefined;

  constructor(deps: TestRestorerOptions, schedule: TestSchedule) {
    this.#deps = deps;
    this.#schedule = schedule;
    this.#startedAt = deps.clock.now();
  }

  get status(): TestRestoreStatus {
    const last = this.#last;
    return { everyMs: this.#schedule.everyMs, since: last?.startedAt ?? this.#startedAt, last };
  }

  run(signal: AbortSignal): Promise<void> {
    const { clock, reporter } = this.#deps;
    const pollMs = Math.min(RESULT_POLL_MS, this.#schedule.everyMs);
    return runTask(clock, signal, {
      round: async () => Math.min(pollMs, await this.#testIfDue(signal)),
      failed: (error, failures) => {
        if (!isPortError(error)) throw error;
        if (failures === 1)
          reporter.warn(`Cannot read or store the test restore's result: ${causeOf(error)}`);
        return pollMs;
      },
    });
  }

  /** Returns the time until the next test. */
  async #testIfDue(signal: AbortSignal): Promise<number> {
    const { clock, emit, isReady } = this.#deps;
    const results = this.#deps.results();
    if (results === undefined) return READY_POLL_MS;
    await this.#adopt(results);
    // The repository has lost the result, or refused it earlier.
    if (this.#last !== undefined && this.#stored === undefined) await results.add(this.#last, clock.now());
    if (this.#timeLeft() > 0) return this.#timeLeft();
    if (this.#last === undefined && !(await isReady())) return READY_POLL_MS;
    const startedAt = clock.now();
    const problem = await this.#runTest(signal);
    if (signal.aborted) return 0;
    const failed = { ...this.#schedule, ok: false, startedAt, durationMs: clock.now() - startedAt };
    const isStored = await ignorePortError(() => this.#adopt(results));
    const result = (isStored && this.#last) || { ...failed, problems: [problem] };
    emit({ event: 'testRestore', ...result });
    this.#show(result);
    if (!isStored) await results.add(result, clock.now());
    return this.#timeLeft();
  }

  /** Returns the problem to report if the process has stored no result. */
  async #runTest(signal: AbortSignal): Promise<string> {
    const limitMs = Math.max(this.#schedule.everyMs, HOUR_MS);
    const ended = new AbortController();
    const end = (): void => ended.abort();
    signal.addEventListener('abort', end);
    const timer = rest(this.#deps.clock, limitMs, ended.signal).then(end);
    try {
      const { status, lastLine } = await this.#deps.test(ended.signal);
      return ended.signal.aborted
        ? `The test did not finish within ${durationText(limitMs)}.`
        : `The test ended with ${status} and stored no result. ${lastLine}`.trim();
    } finally {
      end();
      signal.removeEventListener('abort', end);
      await timer;
    }
  }

  /** Returns whether the repository has a new result. */
  async #adopt(results: CheckResults<TestRestore>): Promise<boolean> {
    const result = await results.newest();
    if (result === undefined) this.#stored = undefined;
    if (result === undefined || JSON.stringify(result) === this.#stored) return false;
    this.#stored = JSON.stringify(result);
    this.#show(result);
    return true;
  }

  #show(result: TestRestore): void {
    const { alarms } = this.#deps;
    this.#last = result;
    if (result.ok) alarms.clear(null, 'testRestoreFailing');
    else
      alarms.raise('testRestoreFailing', null, `The last test restore failed. ${result.problems.join(' ')}`);
  }

  /**
   * A result that is dated in the future came from a wrong clock, and one without the check command proves
   * less.
   */
  #timeLeft(): number {
    const { everyMs, hasCheck } = this.#schedule;
    const [last, now] = [this.#last, this.#deps.clock.now()];
    if (last === undefined || last.startedAt > now || (hasCheck && !last.hasCheck)) return 0;
    const waitMs = last.ok ? everyMs : Math.min(everyMs, RETRY_MS);
    return Math.max(0, last.startedAt + waitMs - now);
  }
}
