import { describe, expect, test } from 'vitest';
import { NO_CONSENT } from '../../../../src/core/native/reconstruct/consent.ts';
import { reconstructLog } from '../../../../src/core/native/reconstruct/reconstruct.ts';
import { possibleChains } from '../../../simulation/possible.ts';
import { LOG } from '../../../support/evidence.ts';
import { type Dangers, Historian } from '../../../support/property/history.ts';

const CASES = Number(process.env.VLOG_DR_CASES ?? 1_500);
const SEED = Number(process.env.VLOG_DR_SEED ?? 1);
const CALM: Dangers = { wipes: false, trims: false, damage: false };

/**
 * Generates histories of a small cluster, and gives only the surviving evidence to both the product and the
 * enumeration.
 */
function judge(dangers: Dangers) {
  const wrong: string[] = [];
  const refused: string[] = [];
  const doubted: string[] = [];
  let oneChain = 0;
  let several = 0;
  for (let seed = SEED; seed < SEED + CASES; seed += 1) {
    const observation = new Historian(seed, dangers).run(10 + (seed % 7) * 12).world.observe();
    const possible = possibleChains(observation, LOG);
    if (possible.kind === 'not judged') continue;
    const { verdict, segments, end, problems } = reconstructLog(observation, LOG, NO_CONSENT);
    const tip = segments.at(-1)?.logletId;
    if (possible.kind === 'one chain') oneChain += 1;
    else several += 1;
    const isPossible = possible.kind === 'one chain' && tip !== undefined && possible.tips.has(tip);
    if (verdict === 'proven' && !isPossible) wrong.push(`${seed}: ${tip} by ${end?.proof.kind}`);
    if (verdict === 'proven' || possible.kind !== 'one chain') continue;
    // The enumeration has no worlds in which the register was rolled back, so it cannot judge a fork on a
    // lost disk.
    const isForkOnLostDisk = dangers.wipes && problems.every(({ kind }) => kind === 'fork may be hidden');
    (isForkOnLostDisk ? doubted : refused).push(`${seed}: ${verdict}`);
  }
  return { wrong, refused, doubted, oneChain, several };
}

describe.each([
  ['racing reconfigurers and unreachable servers', CALM],
  ['replaced disks', { ...CALM, wipes: true }],
])('all worlds that the evidence allows, with %s', (_, dangers) => {
  const judged = judge(dangers);
  test('a proven chain is correct in every world', () => {
    expect(judged.several).toBeGreaterThan(CASES / 20);
    expect(judged.wrong).toEqual([]);
  });

  test('at most 1% of the logs with only one possible chain are not proven', () => {
    expect(judged.oneChain).toBeGreaterThan(CASES / 5);
    expect(judged.refused.length / judged.oneChain, judged.refused.join('; ')).toBeLessThanOrEqual(0.01);
  });

  test('a replaced disk raises the doubt of a hidden fork in few of those logs', () => {
    expect(judged.doubted.length / judged.oneChain, judged.doubted.join('; ')).toBeLessThanOrEqual(0.1);
  });
});
