import { describe, expect, it } from 'vitest';
import type { Verdict } from '../../../src/core/evidence.ts';
import { judge, longestSilence, toRanges } from '../../../src/lab/drill/truth.ts';

const acked = [
  { position: 0n, at: 100 },
  { position: 1n, at: 200 },
  { position: 2n, at: 4_000 },
];

function judged(change: {
  readonly verdict?: Verdict;
  readonly expected?: Verdict;
  readonly loss?: 'none' | 'as stated';
  readonly lost?: readonly bigint[];
  readonly stated?: readonly { from: bigint; to?: bigint }[];
  readonly ended?: string;
}) {
  const {
    verdict = 'proven',
    expected = 'proven',
    loss = 'none',
    lost = [],
    stated = [],
    ended = 'done',
  } = change;
  const words = { expect: { verdict: expected, loss }, verdict, ended, stated } as const;
  return judge({ ...words, disasterAt: 5_000 }, { lost, acked });
}

describe('a drill passes', () => {
  it('when nothing is lost and the verdict is right', () => {
    expect(judged({})).toMatchObject({ ok: true, problems: [], rpoSeconds: 0 });
  });

  it('when the loss was stated and accepted', () => {
    const stated = {
      verdict: 'unproven',
      expected: 'unproven',
      loss: 'as stated',
      stated: [{ from: 1n }],
    } as const;
    expect(judged({ ...stated, lost: [1n, 2n] })).toMatchObject({
      ok: true,
      lostEntries: 2,
      rpoSeconds: 4.8,
    });
  });
});

describe('a drill fails', () => {
  it.each([
    ['an entry is lost that no plan reported', { lost: [0n] }, 'no plan reported the loss, the first at 0'],
    [
      'only one of two lost entries was reported',
      { lost: [0n, 1n], stated: [{ from: 1n, to: 2n }], loss: 'as stated' as const },
      '1 acknowledged entry is gone although no plan',
    ],
    [
      'a loss was reported but the scenario allows none',
      { lost: [2n], stated: [{ from: 0n }] },
      'this scenario allows no loss',
    ],
    [
      'the recovery is proven but should be unproven',
      { expected: 'unproven' as const },
      'should have been unproven',
    ],
    [
      'the recovery is unproven but should be proven',
      { verdict: 'unproven' as const },
      'should have been proven',
    ],
    ['the playbook was stopped early', { ended: 'stopped by decision' }, 'ended as "stopped by decision"'],
  ])('when %s', (_, change, problem) => {
    const { ok, problems } = judged(change);
    expect(ok).toBe(false);
    expect(problems?.join(' ')).toContain(problem);
  });
});

describe('the longest time without an acknowledgement', () => {
  it.each([
    ['starts at the last acknowledgement before the disaster', [90, 400, 500], 310],
    ['ignores a gap that ended before the disaster', [0, 80, 120, 300, 500], 200],
    ['lasts until the end if acknowledgements never resume', [90, 150], 350],
  ])('%s', (_, times, expected) => {
    expect(longestSilence(times, { from: 100, to: 500 })).toBe(expected);
  });
});

it('toRanges merges adjacent positions, whatever their order', () => {
  expect(toRanges([7n, 3n, 4n, 5n, 9n])).toEqual([
    { from: 3n, to: 6n },
    { from: 7n, to: 8n },
    { from: 9n, to: 10n },
  ]);
});
