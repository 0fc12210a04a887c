import { describe, expect, test } from 'vitest';
import { PROFILES } from '../../../simulation/profiles.ts';
import { runSeed } from '../../../simulation/run.ts';
import type { RunReport } from '../../../simulation/tally.ts';
import { runShare } from '../../../simulation/worker.ts';

const SEEDS_OF_EACH = 12;
const SEEDS_OF_STRIPED = 4;
const WITHOUT_DISASTER = new Set(['races', 'tails', 'collectors', 'points']);

describe('simulated disasters', () => {
  test.each(Object.keys(PROFILES))('violate no invariant: %s', async (profile) => {
    const failed: string[] = [];
    const seeds = profile.startsWith('striped-') ? SEEDS_OF_STRIPED : SEEDS_OF_EACH;
    const share = { profiles: [profile], start: 1, seeds, offset: 0, stride: 1, off: [] };
    let recovered = 0;
    await runShare(share, (run: RunReport) => {
      recovered += run.verdicts.proven ?? 0;
      for (const { invariant, message } of run.violations)
        failed.push(`${run.seed}: ${invariant}: ${message}`);
      return true;
    });
    expect(failed).toEqual([]);
    // The test would prove nothing if no run had recovered a log.
    if (!WITHOUT_DISASTER.has(profile.replace('striped-', ''))) expect(recovered).toBeGreaterThan(0);
  });

  const replayed = Object.keys(PROFILES).filter((name) => !/^striped-(?!everything)/.test(name));
  test.each(replayed)('replay byte for byte from the same seed: %s', async (profile) => {
    const [first, second] = [
      await runSeed(profile, 7, { told: true }),
      await runSeed(profile, 7, { told: true }),
    ];
    expect(first.story.length).toBeGreaterThan(20);
    expect(second.story.join('\n')).toBe(first.story.join('\n'));
    expect(second.fingerprint).toBe(first.fingerprint);
    const other = await runSeed(profile, 8);
    expect(other.fingerprint).not.toBe(first.fingerprint);
  });
});
