import type { LogletId } from '../../../core/ids.ts';
import type { Answer } from '../../logServer.ts';

const LONGEST_WAIT_SECONDS = 10;

/** A client sends the repairs of a copy on several connections, so a request can overtake its predecessor. */
export class RepairOrder {
  readonly #waiting = new Set<{ readonly logletId: LogletId; readonly wake: (hasGrown: boolean) => void }>();

  /**
   * Runs a repair. If it leaves a gap, and the header `Prefer: wait=SECONDS` (RFC 7240) allows it, it runs again
   * whenever another repair of the loglet has succeeded. It is refused when none has for that long.
   */
  async run<T>(logletId: LogletId, prefer: unknown, repair: () => Promise<Answer<T>>): Promise<Answer<T>> {
    const [, seconds = 0] = /\bwait=(\d+)/.exec(String(prefer)) ?? [];
    const waitMs = 1_000 * Math.min(Number(seconds), LONGEST_WAIT_SECONDS);
    for (;;) {
      // The predecessor may finish before this refusal returns, so the wait begins first.
      const { hasGrown, cancel } = this.#watch(logletId, waitMs);
      try {
        const answer = await repair();
        if (answer.ok) for (const other of this.#waiting) if (other.logletId === logletId) other.wake(true);
        if (answer.ok || answer.refusal.code !== 'gap' || !(await hasGrown)) return answer;
      } finally {
        cancel();
      }
    }
  }

  #watch(logletId: LogletId, waitMs: number): { hasGrown: Promise<boolean>; cancel(): void } {
    let cancel = (): void => {};
    const hasGrown = new Promise<boolean>((wake) => {
      if (waitMs === 0) return wake(false);
      const waiter = { logletId, wake };
      const timer = setTimeout(wake, waitMs, false);
      this.#waiting.add(waiter);
      cancel = () => {
        clearTimeout(timer);
        this.#waiting.delete(waiter);
      };
    });
    return { hasGrown, cancel };
  }
}
