import { isPortError, messageOf, NoCredentials, PortError } from '../../core/errors.ts';
import { OverLimit, toClause } from '../../core/limits.ts';
import { OPEN_FILES, processBudget } from '../../system/budget.ts';
import { Semaphore } from '../../system/concurrency.ts';
import { systemClock, systemRandom } from '../../system/machine.ts';
import { type Clock, steadyClock } from '../../system/ports.ts';
import { retry } from '../../system/retry.ts';
import { type StoreFailure, toPortError } from './bucketFailures.ts';
import { type Attempt, TimedOut, withTimeout } from './progress.ts';
import {
  type Access,
  type FailedAttempt,
  ORDINARY_ATTEMPTS,
  type Pauses,
  Retries,
  USUAL_PAUSES,
} from './retries.ts';

export interface RequestOptions {
  /** Receives a notice while the store is throttling. */
  readonly warn?: ((message: string) => void) | undefined;
  /** Once this is aborted, long listings fail and requests get only their ordinary attempts. */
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
  readonly retries?: Pauses;
}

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
  readonly #retries: Retries;
  /** Further requests wait here, where their timeout has not begun. A storage client must allow as many connections. */
  readonly #turns = new Semaphore(OPEN_FILES.bucket);
  #hasAnswered = false;
  #silentUntil = 0;
  /** Counts the reloads that found new credentials. */
  #renewals = 0;
  #reload: { readonly at: number; readonly done: Promise<void> } | undefined;

  constructor(service: Service, options: RequestOptions, clock: Clock = steadyClock(systemClock)) {
    const { requestTimeoutMs = 30_000, firstAnswerMs = 5_000, warn, interrupt } = options;
    this.interrupt = interrupt;
    this.#clock = clock;
    const pauses = service.retries ?? USUAL_PAUSES;
    this.#retries = new Retries({ clock, random: systemRandom(), pauses, warn, interrupt });
    this.#service = service;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#firstAnswerMs = Math.min(firstAnswerMs, requestTimeoutMs);
  }

  read<T>(subject: string, request: (attempt: Attempt) => Promise<T>): Promise<T> {
    return this.#send(subject, 'read', request);
  }

  /** Throws `outcomeUnknown` if any attempt may have taken effect. */
  write<T>(subject: string, request: (attempt: Attempt) => Promise<T>): Promise<T> {
    return this.#send(subject, 'write', request);
  }

  close(): void {
    this.#retries.close();
  }

  #send<T>(subject: string, access: Access, request: (attempt: Attempt) => Promise<T>): Promise<T> {
    let renewals = this.#renewals;
    // A store may close a reply that this client has paused. Later attempts are never paused, so only one is excused.
    let wasPaused = false;
    let isReserved = false;
    const onPause = (): void => {
      wasPaused = true;
    };
    const send = (): Promise<T> =>
      withTimeout(this.#hasAnswered ? this.#requestTimeoutMs : this.#firstAnswerMs, (one) =>
        request({ ...one, onPause, isReserved }),
      );
    const attempt = async (): Promise<T> => {
      if (!this.#hasAnswered) await this.#prepare(subject);
      renewals = this.#renewals;
      isReserved = wasPaused;
      // The turn comes first, because the requests that have the turns may be waiting for memory.
      const result = await this.#turns.take(isReserved ? () => withReservedMemory(send) : send);
      this.#hasAnswered = true;
      return result;
    };
    const explain = async (error: unknown): Promise<FailedAttempt> => {
      if (isPortError(error)) return { failure: error, mayPass: false };
      if (error instanceof OverLimit) {
        const details = { subject, message: toClause(error), isTransient: false };
        const failure = new PortError(access === 'write' ? 'outcomeUnknown' : 'unavailable', details);
        return { failure, mayPass: false };
      }
      const isTimeout = error instanceof TimedOut;
      const isExcused = wasPaused && !isReserved;
      this.#hasAnswered ||= wasPaused;
      if (isTimeout && !this.#hasAnswered) this.#silentUntil = systemClock.now() + SILENCE_MS;
      // The SDK's error is not kept as the cause, because it holds the request with its credentials.
      const found = this.#service.describe(error);
      const failure = toPortError(subject, found, { writes: access === 'write' });
      this.#hasAnswered ||= found.status !== undefined;
      if (failure.failure === 'denied') await this.#reloadCredentials();
      const mayPass = failure.isTransient || found.isCorrected === true || this.#renewals !== renewals;
      return { failure, mayPass, isTimeout, isExcused, found };
    };
    return this.#retries.send(access, attempt, explain);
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
    const schedule = { attempts: ORDINARY_ATTEMPTS, everyMs: USUAL_PAUSES.everyMs };
    await retry(this.#clock, schedule, authenticate, (error) => isPortError(error, 'unavailable'));
  }
}

/** Waits until the budget has room for a reply of any size. */
async function withReservedMemory<T>(send: () => Promise<T>): Promise<T> {
  const read = processBudget.beginRead();
  try {
    await read.reserve(Infinity);
    return await send();
  } finally {
    read.end();
  }
}
