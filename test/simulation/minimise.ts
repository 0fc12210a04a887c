import { type RunResult, runSeed } from './run.ts';
import { LEAVABLE } from './scenario.ts';

/**
 * Shrinks the scenario of a seed while it still violates the same invariant, and returns the trace of the
 * smaller run.
 */
export async function minimise(
  profile: string,
  seed: number,
  options: Parameters<typeof runSeed>[2],
): Promise<{ off: string[]; result: RunResult } | undefined> {
  const whole = await runSeed(profile, seed, options);
  const wanted = whole.violations[0]?.invariant;
  if (wanted === undefined) return undefined;
  const off = new Set(options?.off);
  for (const one of LEAVABLE) {
    const tried = await runSeed(profile, seed, { ...options, off: new Set([...off, one]) });
    if (tried.violations.some(({ invariant }) => invariant === wanted)) off.add(one);
  }
  return { off: [...off], result: await runSeed(profile, seed, { ...options, off, told: true }) };
}

const NOISE = / → .* (store \d|states|status|acknowledgedTail|read \d|get|list|proveWritable|inventory)/;

/** Keeps the trace lines that show decisions, changes and reports, and drops routine requests. */
export function readable(story: readonly string[]): string[] {
  return story
    .filter((line) => !NOISE.test(line))
    .map((line) => (line.length > 220 ? `${line.slice(0, 219)}…` : line));
}
