import { setImmediate } from 'node:timers/promises';
import type { Clock } from '../../../src/system/ports.ts';

interface Timer {
  readonly due: number;
  readonly wake: () => void;
}

/**
 * The true time of one run. Sleepers wake only in `pass`, once each, so an hour costs as little as a second.
 * To the shipped code this looks like a machine that was very slow for a while.
 */
export class TrueTime {
  now = 1_700_000_000_000;
  readonly #timers = new Set<Timer>();

  /** Lets time pass, and runs the woken code until it sleeps again. */
  async pass(ms: number): Promise<void> {
    this.now += ms;
    for (const timer of [...this.#timers].filter(({ due }) => due <= this.now)) timer.wake();
    // No driver does real I/O, so all code is blocked once the promise queue has drained.
    await setImmediate();
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const end = (settle: () => void) => () => {
        this.#timers.delete(timer);
        signal?.removeEventListener('abort', onAbort);
        settle();
      };
      const onAbort = end(() => reject(signal?.reason));
      const timer = { due: this.now + ms, wake: end(resolve) };
      this.#timers.add(timer);
      signal?.addEventListener('abort', onAbort);
    });
  }
}

/**
 * The clock of a machine that runs vlog-dr. Its wall clock may be wrong and may jump; its monotonic clock
 * does not.
 */
export class MachineClock implements Clock {
  aheadMs: number;
  readonly #time: TrueTime;
  readonly #bootedAt: number;

  constructor(time: TrueTime, aheadMs: number) {
    this.#time = time;
    this.#bootedAt = time.now;
    this.aheadMs = aheadMs;
  }

  now(): number {
    return this.#time.now + this.aheadMs;
  }

  monotonic(): number {
    return this.#time.now - this.#bootedAt;
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return this.#time.sleep(ms, signal);
  }
}
