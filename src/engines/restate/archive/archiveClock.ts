import { ignorePortError } from '../../../core/errors.ts';
import { ClusterClock } from '../client/clusterClock.ts';

/** A query costs a node several milliseconds, so the time is not read in every round. */
const READ_EVERY_MS = 15_000;

/** A `ClusterClock` that the rounds of an archiver keep up to date. */
export class ArchiveClock extends ClusterClock {
  #askedAt = -Infinity;
  #bug: { readonly error: unknown } | undefined;

  /**
   * Throws `PortError` if no node has ever reported its time. Later readings are taken in the background, and
   * if they fail, the time continues from the last one.
   */
  async refresh(addresses: readonly string[]): Promise<void> {
    if (this.#bug !== undefined) throw this.#bug.error;
    const pauseMs = this.monotonic() - this.#askedAt;
    if (pauseMs < READ_EVERY_MS && this.ageMs < Infinity) return;
    this.#askedAt = this.monotonic();
    if (this.ageMs === Infinity) return void (await this.read(addresses));
    const reading = ignorePortError(() => this.read(addresses)).catch((error: unknown) => {
      this.#bug = { error };
    });
    // After a long pause of this process, the last reading is too inexact.
    if (pauseMs > 2 * READ_EVERY_MS) await reading;
  }
}
