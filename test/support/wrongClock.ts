import { execFileSync } from 'node:child_process';

/**
 * Returns environment variables that make `faketime` shift the clock of every process by `offset`, for
 * example `+2h`.
 */
export function wrongClock(offset: string): Readonly<Record<string, string>> {
  const library = execFileSync('faketime', ['1 hour ago', 'printenv', 'LD_PRELOAD'], {
    encoding: 'utf8',
  }).trim();
  // Only the wall clock is shifted. Sleeps and timeouts are not affected.
  return { LD_PRELOAD: library, FAKETIME: offset, FAKETIME_DONT_FAKE_MONOTONIC: '1' };
}
