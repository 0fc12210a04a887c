import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type Chain, trimChain } from '../../../../src/core/native/chain.ts';
import { diffChains } from '../../../../src/core/native/chainDiff.ts';
import { planPrune } from '../../../../src/engines/native/backup/prune.ts';
import { aChain, chainVersions } from '../../../support/chains.ts';

describe('planPrune', () => {
  const versions = (taken: readonly number[], kind: 'snapshot' | 'gap' = 'snapshot') =>
    taken.map((takenAt, index) => ({ version: index + 1, kind, takenAt }));
  const deleted = (taken: readonly number[], retention: { keep: number; keepFrom?: number }) =>
    planPrune(versions(taken), retention).map(({ version }) => version);

  test.each([
    [[10, 20, 30, 40], { keep: 2 }, [1, 2]],
    [[10, 20, 30, 40], { keep: 9 }, []],
    [[10, 20, 30, 40], { keep: 1, keepFrom: 20 }, [1]],
    [[10, 20, 30, 40], { keep: 1, keepFrom: 99 }, [1, 2, 3]],
    [[10, 20, 30, 40], { keep: 0 }, [1, 2, 3]],
    // A wrong timestamp can cause more snapshots to be kept, but never fewer.
    [[90, 20, 30, 40], { keep: 1, keepFrom: 80 }, []],
    [[], { keep: 1 }, []],
  ])('given timestamps %o and retention %o, deletes versions %o', (taken, retention, expected) => {
    expect(deleted(taken, retention)).toEqual(expected);
  });

  test('deletes only the oldest versions and keeps the newest snapshots, for any input', () => {
    const place = fc.record({
      kind: fc.constantFrom('snapshot' as const, 'gap' as const),
      takenAt: fc.nat(100),
    });
    fc.assert(
      fc.property(
        fc.array(place),
        fc.nat(5),
        fc.option(fc.nat(100), { nil: undefined }),
        (places, keep, from) => {
          const all = places.map((one, index) => ({ ...one, version: index + 1 }));
          const gone = planPrune(all, { keep, ...(from !== undefined && { keepFrom: from }) });
          expect(gone).toEqual(all.slice(0, gone.length));
          const snapshots = all.filter(({ kind }) => kind === 'snapshot');
          const kept = all.slice(gone.length);
          expect(kept).toEqual(expect.arrayContaining(snapshots.slice(-Math.max(1, keep))));
          if (from !== undefined)
            expect(kept).toEqual(expect.arrayContaining(snapshots.filter(({ takenAt }) => takenAt >= from)));
        },
      ),
    );
  });
});

describe('diffChains', () => {
  const changes = (from: Chain, to: Chain) =>
    diffChains(from, to).map(({ change, index }) => [change, index]);
  const [first, second, third] = chainVersions(aChain(), 3) as [Chain, Chain, Chain];

  test.each([
    ['nothing', first, first, []],
    [
      'a reconfiguration',
      first,
      second,
      [
        ['segmentEnded', 0],
        ['segmentAdded', 1],
      ],
    ],
    [
      'two',
      first,
      third,
      [
        ['segmentEnded', 0],
        ['segmentAdded', 1],
        ['segmentAdded', 2],
      ],
    ],
    [
      'a trim',
      third,
      trimChain(third, 10n),
      [
        ['segmentRemoved', 0],
        ['trimPoint', undefined],
      ],
    ],
    ['a freeze', first, { ...first, frozen: true }, [['frozen', undefined]]],
  ] as const)('lists the changes for: %s', (_, from, to, expected) => {
    expect(changes(from, to)).toEqual(expected);
  });

  test('reports a segment that vanished or was modified', () => {
    const vanished = { ...third, segments: third.segments.slice(1) };
    expect(diffChains(third, vanished)[0]?.message).toContain('missing although it was not trimmed');
    const moved = {
      ...first,
      segments: first.segments.map((one) => ({ ...one, durability: { kind: 'majority' } as const })),
    };
    expect(changes(first, moved)).toEqual([['segmentChanged', 0]]);
  });
});
