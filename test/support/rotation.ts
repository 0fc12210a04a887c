import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';

/** The text that selects the variants of this run: `ROTATION`, or else the commit. */
export function rotationKey(): string {
  if (process.env.ROTATION) return process.env.ROTATION;
  try {
    const options = { cwd: import.meta.dirname, encoding: 'utf8', stdio: 'pipe' } as const;
    return execFileSync('git', ['rev-parse', 'HEAD'], options).slice(0, 8);
  } catch {
    // A source archive has no commit.
    return 'none';
  }
}

/** Chooses `count` variants, in their given order. The key `all` chooses every variant. */
export function choose<T>(key: string, name: string, variants: readonly T[], count: number): T[] {
  if (key === 'all') return [...variants];
  const offset = createHash('sha256').update(`${key} ${name}`).digest().readUInt32BE();
  return variants.filter((_, index) => (index + offset) % variants.length < count);
}

/** Returns the variants that this commit runs, and prints how to replay that choice. */
export function rotate<T>(name: string, variants: readonly T[], count = 1): T[] {
  const key = rotationKey();
  const chosen = choose(key, name, variants, count);
  if (chosen.length < variants.length)
    console.info(`${name}: ${chosen.length} of ${variants.length} variants; ROTATION=${key} replays them`);
  return chosen;
}

/**
 * Returns a function to call once for each of `total` tests that vary one feature, as in `test.runIf(hasTurn())`.
 * If `ROTATION` is set, as in `.ci/run`, only `count` of them have their turn.
 */
export function takeTurns(name: string, total: number, count = 1): () => boolean {
  const chosen = choose(process.env.ROTATION || 'all', name, [...Array(total).keys()], count);
  let next = 0;
  return () => {
    if (next === total) throw new Error(`${name} has more than ${total} tests`);
    return chosen.includes(next++);
  };
}

/** Returns one variant under `.ci/nightly`, and the next one on the following night. Elsewhere it returns all. */
export function takeTonight<T>(variants: readonly T[], offset: number): T[] {
  const { NIGHT } = process.env;
  return NIGHT ? [variants[(Number(NIGHT) + offset) % variants.length]] : [...variants];
}
