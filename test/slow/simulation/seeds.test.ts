import { describe, expect, test } from 'vitest';
import { PROFILES } from '../../simulation/profiles.ts';
import { runSeed } from '../../simulation/run.ts';
import type { RunReport } from '../../simulation/tally.ts';
import { advised, runShare } from '../../simulation/worker.ts';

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

describe('seeds that once failed', () => {
  /**
   * A change to the simulator may change the scenario of a seed. The unit test for the bug then remains as
   * its regression test.
   */
  test.each([
    ['quorums', 31],
    ['disks', 274],
    ['disks', 98],
    ['crash', 1467],
    ['crash', 51053],
    ['twins', 69587],
    ['twins', 80195],
    ['chores', 91307],
    ['repository', 48515],
    ['disks', 85166],
    ['chores', 106217],
    ['disks', 169360],
    ['slowwriter', 151782],
    ['quorums', 178818],
    ['crash', 185603],
    ['everything', 67640],
    ['chores', 28593],
    ['disks', 93676],
    ['advice', 5193],
    ['advice', 14],
    ['advice', 82],
    ['crash', 201],
    ['advice', 2000684],
    ['disks', 3002531],
    ['advice', 8004779],
    ['mixed', 1795],
    ['mixed', 2541],
    ['mixed', 3238],
    ['mixed', 11028],
    ['mixed', 11605],
    ['mixed', 24866],
    ['mixed', 25841],
    ['mixed', 26329],
    ['mixed', 28621],
    ['mixed', 2299],
    ['mixed', 32865],
    ['mixed', 34064],
  ])('%s %i violates no invariant', async (profile, seed) => {
    expect((await runSeed(profile, seed)).violations).toEqual([]);
  });

  /** These seeds run with an operator who follows the advice of `assess`. */
  test.each([
    ['disks', 6006],
    ['disks', 6061],
    ['everything', 6012],
    ['repository', 30082],
    ['quorums', 30225],
    ['disks', 21296],
    ['disks', 40612],
    ['oldplane', 21089],
    ['calm', 2003212],
    ['chores', 2002557],
    ['everything', 7112671],
    ['quorums', 7128201],
    ['advice', 7132199],
    ['advice', 7159779],
    ['chores', 7158930],
    ['disks', 7159023],
    ['everything', 7152631],
    ['long', 7149669],
    ['worst', 7201086],
    ['repository', 7200984],
    ['chores', 7191470],
    ['advice', 7242259],
    ['chores', 7318570],
    ['calm', 7407080],
    ['quorums', 13042],
    ['crash', 47749],
    ['crash', 88629],
    ['long', 130870],
    ['advice', 154720],
    ['striped-advice', 6850],
    ['striped-chores', 10709],
  ])('%s %i violates no invariant when the operator follows advice', async (profile, seed) => {
    expect((await runSeed(profile, seed, { change: advised })).violations).toEqual([]);
  });
});
