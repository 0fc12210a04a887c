import { MIB } from '../core/quantities.ts';
import type { Clock } from './ports.ts';

/** Measures the copy rate and keeps it below a limit. */
export class Pace {
  readonly #clock: Clock;
  readonly #bytesPerSecond: number | undefined;
  readonly #began: number;
  #bytes = 0;

  constructor(clock: Clock, limitMiB: number | undefined) {
    this.#clock = clock;
    this.#bytesPerSecond = limitMiB === undefined ? undefined : limitMiB * MIB;
    this.#began = clock.now();
  }

  /** Waits until these bytes and all earlier ones fit within the rate limit. */
  async spend(bytes: number): Promise<void> {
    this.#bytes += bytes;
    if (this.#bytesPerSecond === undefined) return;
    const due = this.#began + (this.#bytes / this.#bytesPerSecond) * 1_000;
    const early = due - this.#clock.now();
    if (early > 0) await this.#clock.sleep(early);
  }

  /** The average rate, such as `12.3 MiB/s`. */
  get rate(): string {
    const seconds = Math.max(0.001, (this.#clock.now() - this.#began) / 1_000);
    return `${(this.#bytes / MIB / seconds).toFixed(1)} MiB/s`;
  }
}
