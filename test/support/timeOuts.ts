import { onTestFinished, vi } from 'vitest';

/** A time-out that no test lives to see, however slow the machine. */
export const LONG_MS = 3_600_000;

/**
 * Lets a test say when the time-outs of `LONG_MS` run out. All other timers stay real: undici has one for the whole process,
 * and a fake one would stop it for the files that come later.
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
