import { setMaxListeners } from 'node:events';
import { isPortError, messageOf, NoCredentials, PortError } from '../../core/errors.ts';
import { Semaphore } from '../../system/concurrency.ts';
import { systemClock } from '../../system/machine.ts';
import { type Clock, steadyClock } from '../../system/ports.ts';
import { rest, retry } from '../../system/retry.ts';
import { type StoreFailure, toPortError } from './bucketFailures.ts';
import { type Attempt, TimedOut, withTimeout } from './progress.ts';
import { Throttling } from './throttling.ts';
import { currentWaitLimit } from './waitLimit.ts';

export interface RequestOptions {
  /** Receives a notice while the store is throttling. */
  readonly warn?: ((message: string) => void) | undefined;
  /** Once this is aborted, long listings fail and requests no longer wait for a throttling store. */
  readonly interrupt?: AbortSignal | undefined;
  /** How long a request may make no progress. */
  readonly requestTimeoutMs?: number;
  /** The timeout for the server's first response. */
  readonly firstAnswerMs?: number;
}

/** What a `Requester` needs to know about an object store's service. */
export interface Service {
  /** Obtains a token in advance, because that can take longer than the timeout for the first response. */
  authenticate(): Promise<void>;
  /** Reads the credentials from their source again, and returns whether they have changed. */
  reloadCredentials?(): Promise<boolean>;
  describe(error: unknown): StoreFailure;
  readonly retries?: Retries;
}

interface Retries {
  readonly everyMs: number;
  /** While the server answers 503, a request is retried for this long, even after its last attempt. */
  readonly busyForMs: number;
  /** The pause after such an attempt. */
  readonly busyEveryMs: number;
}

const RETRIES: Retries = { everyMs: 200, busyForMs: 10_000, busyEveryMs: 200 };
/** There is no limit on the total time, because one attempt may take long while it makes progress. */
const ATTEMPTS = 3;

/**
 * Further requests wait here, where their timeout has not begun. A storage client must therefore allow this many
 * connections.
 */
export const REQUESTS_AT_A_TIME = 128;

/** After the first request to a server has timed out, further requests fail immediately for this long. */
const SILENCE_MS = 30_000;

/** Reloading the credentials may run a program or call a service, so denied requests share one reload. */
const RELOAD_EVERY_MS = 1_000;

/**
 * Sends requests to an object store with timeouts and retries, and converts their failures to `PortError`.
 */
export class Requester {
  readonly interrupt: AbortSignal | undefined;
  readonly #service: Service;
  readonly #requestTimeoutMs: number;
  readonly #firstAnswerMs: number;
  readonly #clock: Clock;
  readonly #throttling: Throttling;
  readonly #turns = new Semaphore(REQUESTS_AT_A_TIME);
  readonly #closing = new AbortController();
  /** Aborted when the repository is closed or the process is interrupted. */
  readonly #ending: AbortSignal;
  #hasAnswered = false;
  #silentUntil = 0;
  /** Counts the reloads that found new credentials. */
  #renewals = 0;
  #reload: { readonly at: number; readonly done: Promise<void> } | undefined;

  constructor(service: Service, options: RequestOptions, clock: Clock = steadyClock(systemClock)) {
    const { requestTimeoutMs = 30_000, firstAnswerMs = 5_000, warn = () => {}, interrupt } = options;
    this.interrupt = interrupt;
    this.#clock = clock;
    this.#throttling = new Throttling(clock, warn);
    this.#ending = interrupt ? AbortSignal.any([this.#closing.signal, interrupt]) : this.#closing.signal;
    // Every paused request listens to this signal.
    setMaxListeners(0, this.#ending);
    this.#service = service;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#firstAnswerMs = Math.min(firstAnswerMs, requestTimeoutMs);
  }

  read<T>(subject: string, request: (attempt: Attempt) => Promise<T>): Promise<T> {
    return this.#send(subject, { writes: false }, request);
  }

  /** Throws `outcomeUnknown` if any attempt may have taken effect. */
  write<T>(subject: string, request: (attempt: Attempt) => Promise<T>): Promise<T> {
    return this.#send(subject, { writes: true }, request);
  }

  /** Ends the requests that are waiting for a throttling store, so that they do not keep the process alive. */
  close(): void {
    this.#closing.abort();
  }

  async #send<T>(
    subject: string,
    { writes }: { readonly writes: boolean },
    request: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const { everyMs, busyForMs, busyEveryMs } = this.#service.retries ?? RETRIES;
    const startedAt = this.#clock.now();
    const limit = currentWaitLimit();
    /** The throttled attempts, which do not count towards the limit. */
    let pauses = 0;
    let pauseMs = everyMs;
    let mayRetry = false;
    let unknown: PortError | undefined;
    const once = async (earlier: number): Promise<T> => {
      mayRetry = false;
      if (!this.#hasAnswered) await this.#prepare(subject);
      const renewals = this.#renewals;
      try {
        const result = await this.#turns.take(() =>
          withTimeout(this.#hasAnswered ? this.#requestTimeoutMs : this.#firstAnswerMs, request),
        );
        this.#hasAnswered = true;
        this.#throttling.served();
        return result;
      } catch (error) {
        if (isPortError(error)) throw error;
        if (error instanceof TimedOut && !this.#hasAnswered)
          this.#silentUntil = systemClock.now() + SILENCE_MS;
        // The SDK's error is not kept as the cause, because it holds the request with its credentials.
        const found = this.#service.describe(error);
        const failure = toPortError(subject, found, { writes });
        this.#hasAnswered ||= found.status !== undefined;
        if (failure.failure === 'outcomeUnknown') unknown ??= failure;
        const throttledMs = this.#throttling.pauseAfter(found, { startedAt, pauses, limit });
        // After an interrupt, a request still gets the ordinary attempts, so that the current write can finish.
        if (throttledMs !== undefined && !this.#ending.aborted) {
          pauses += 1;
          pauseMs = 0;
          await rest(this.#clock, throttledMs, this.#ending);
          mayRetry = !this.#closing.signal.aborted;
          throw failure;
        }
        const isBusy = found.status === 503;
        pauseMs = isBusy ? busyEveryMs : everyMs;
        const hasAttemptsLeft =
          earlier - pauses + 1 < ATTEMPTS || (isBusy && this.#clock.now() - startedAt < busyForMs);
        if (failure.failure === 'denied') await this.#reloadCredentials();
        const isCorrected = found.isCorrected === true || this.#renewals !== renewals;
        mayRetry = hasAttemptsLeft && !this.#closing.signal.aborted && (failure.isTransient || isCorrected);
        throw failure;
      }
    };
    try {
      return await retry(this.#clock, { everyMs: () => pauseMs }, once, () => mayRetry);
    } catch (error) {
      // A later attempt that certainly failed says nothing about an earlier one that may have succeeded.
      throw unknown ?? error;
    }
  }

  /** If the source of the credentials fails, the previous ones stay in use, and the denial is reported. */
  #reloadCredentials(): Promise<void> {
    const reload = async (): Promise<void> => {
      const read = async () => await this.#service.reloadCredentials?.();
      if (await withTimeout(this.#firstAnswerMs, read).catch(() => false)) this.#renewals += 1;
    };
    const at = this.#clock.now();
    if (this.#reload === undefined || at - this.#reload.at >= RELOAD_EVERY_MS)
      this.#reload = { at, done: reload() };
    return this.#reload.done;
  }

  /**
   * Runs before each request until the server has responded once. A server that accepts connections and never
   * responds would otherwise cost one timeout for each of the many requests of a command.
   */
  async #prepare(subject: string): Promise<void> {
    if (systemClock.now() < this.#silentUntil) {
      const message = `no answer: no response within ${this.#firstAnswerMs} ms`;
      throw new PortError('unavailable', { subject, message });
    }
    const authenticate = async (): Promise<void> => {
      try {
        await withTimeout(this.#requestTimeoutMs, () => this.#service.authenticate());
      } catch (error) {
        const message = `cannot obtain credentials: ${messageOf(error).split('\n')[0]}`;
        if (error instanceof TimedOut) throw new PortError('unavailable', { subject, message });
        throw new NoCredentials('denied', { subject, message });
      }
    };
    const schedule = { attempts: ATTEMPTS, everyMs: RETRIES.everyMs };
    await retry(this.#clock, schedule, authenticate, (error) => isPortError(error, 'unavailable'));
  }
}
