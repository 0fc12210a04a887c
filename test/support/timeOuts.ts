import { onTestFinished, vi } from 'vitest';

/** A timeout that never expires during a test, however slow the machine is. */
export const LONG_MS = 3_600_000;

/**
 * Lets a test decide when the timeouts of `LONG_MS` expire. All other timers stay real, because undici has
 * one timer for the whole process, and faking it would stop it for later test files.
 */
export function holdTimeOuts() {
  const [set, clear] = [vi.spyOn(globalThis, 'setTimeout'), vi.spyOn(globalThis, 'clearTimeout')];
  onTestFinished(() => {
    set.mockRestore();
    clear.mockRestore();
  });
  const running = () => {
    const cleared = new Set(clear.mock.calls.flat());
    return set.mock.calls
      .map(([fire, ms], at) => ({ fire, ms, timer: set.mock.results[at]?.value }))
      .filter(({ ms, timer }) => ms === LONG_MS && !cleared.has(timer));
  };
  return {
    count: () => running().length,
    runOut() {
      for (const { fire, timer } of running()) {
        clearTimeout(timer);
        fire();
      }
    },
  };
}
