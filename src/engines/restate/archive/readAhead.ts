import type { ClusterClock } from '../client/clusterClock.ts';

/**
 * During a longer wait, a recovery could roll the logs back, and another archiver could store other records
 * under the same LSNs.
 */
const STALE_MS = 5_000;

/** A round that is read while the previous one is stored. */
export class ReadAhead<T> {
  readonly #clock: Pick<ClusterClock, 'monotonic'>;
  readonly #startedAt: number;
  readonly #result: Promise<T>;
  #decide: (isTaken: boolean) => void = () => {};

  /** `isTaken` resolves when the round is taken or dropped. `read` must not read a large record before. */
  constructor(clock: Pick<ClusterClock, 'monotonic'>, read: (isTaken: Promise<boolean>) => Promise<T>) {
    this.#clock = clock;
    this.#startedAt = clock.monotonic();
    this.#result = read(
      new Promise((resolve) => {
        this.#decide = resolve;
      }),
    );
    // `take` throws the error. This prevents an unhandled rejection until then.
    this.#result.catch(() => undefined);
  }

  /** Returns `undefined` if the round is too old. */
  async take(): Promise<T | undefined> {
    if (this.#clock.monotonic() - this.#startedAt > STALE_MS) return void (await this.drop());
    this.#decide(true);
    return await this.#result;
  }

  /** Waits for the reads in progress. If their failure lasts, the next round reports it. */
  async drop(): Promise<void> {
    this.#decide(false);
    await this.#result.catch(() => undefined);
  }
}
