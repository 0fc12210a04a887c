import { describe, expect, test } from 'vitest';
import { incarnation, logletId, serverId, storeId } from '../../../../src/core/ids.ts';
import {
  type Chain,
  chainProblems,
  lastSegment,
  rewrittenSegments,
  type Segment,
  trimChain,
} from '../../../../src/core/native/chain.ts';
import { aChain, extended } from '../../../support/chains.ts';

/** Segments 0, 1 and 2, which start at 0, 10 and 20. */
const sound = extended(extended(aChain()));

function changed(index: number, change: Partial<Segment>, chain = sound): Chain {
  const segments = chain.segments.map((one) => (one.index === index ? { ...one, ...change } : one));
  return { ...chain, segments };
}

const without = (index: number): Chain => ({
  ...sound,
  segments: sound.segments.filter((one) => one.index !== index),
});
const place = (...spans: [bigint, bigint][]) => ({
  repositoryId: 'r',
  manifest: 'm',
  spans: spans.map(([from, to]) => ({ from, to })),
});
const archived = (...spans: [bigint, bigint][]) => changed(1, { kind: 'archive', archive: place(...spans) });
const elsewhere = [{ serverId: serverId('s2'), storeId: storeId('s2-disk'), location: 'r1/z2' }];

describe('chain validation', () => {
  test.each<[string, Chain]>([
    ['an empty segment', extended(extended(sound, 0n))],
    ['its first segment trimmed away', trimChain(sound, 10n)],
    ['an archive of a whole segment', archived([10n, 20n])],
    ['an archive with a hole', archived([10n, 12n], [15n, 20n])],
    ['a later copy of a closed segment', changed(1, { copies: elsewhere })],
  ])('accepts a chain with %s', (_, chain) => {
    expect(chainProblems(chain)).toEqual([]);
  });

  test.each<[string, Chain]>([
    ['It has no segment.', { ...sound, segments: [] }],
    ['Version 3 is below the first version of its generation, 4.', { ...sound, generationStart: 4 }],
    ['The last segment, 2, has an end.', changed(2, { end: 30n })],
    ['Segment 1 is followed by 3.', changed(2, { index: 3 })],
    ['Segment 1 ends at 19, the next starts at 20.', changed(1, { end: 19n })],
    ['Segment 1 ends at 21, the next starts at 20.', changed(1, { end: 21n })],
    ['Segment 2 starts before its predecessor.', changed(2, { start: 9n }, changed(1, { end: 9n }))],
    ['It names a loglet twice.', changed(0, { logletId: lastSegment(sound).logletId })],
    ['Segment 1 is archive, and does not name an archive.', changed(1, { kind: 'archive' })],
    ['Segment 1 is native, and names an archive.', changed(1, { archive: place([10n, 20n]) })],
    ['Segment 2 is an archive without an end.', changed(2, { kind: 'archive', archive: place() })],
    ['Segment 2 has later copies, but no end.', changed(2, { copies: elsewhere })],
    ['Segment 1 names a store twice.', changed(1, { copies: lastSegment(sound).nodeset })],
  ])('reports the problem: %s', (problem, chain) => {
    expect(chainProblems(chain)).toEqual([problem]);
  });

  test.each<[string, Chain]>([
    ['begins before its segment', archived([9n, 12n], [15n, 20n])],
    ['ends after its segment', archived([10n, 12n], [15n, 21n])],
    ['is empty', archived([15n, 15n])],
  ])('rejects an archive if one of its spans %s', (_, chain) => {
    expect(chainProblems(chain)).toEqual(['The archive of segment 1 holds positions outside the segment.']);
  });
});

test.each([
  [9n, [0, 1, 2, 3]],
  [10n, [1, 2, 3]],
  [20n, [2, 3]],
  [21n, [3]],
])('trimming to %s leaves segments %j, and keeps an empty segment at the trim point', (trimPoint, left) => {
  const { segments } = trimChain(extended(sound, 0n), trimPoint);
  expect(segments.map(({ index }) => index)).toEqual(left);
});

describe('a later version of a chain', () => {
  test.each<[string, Chain]>([
    ['end the last segment', extended(sound)],
    ['omit a segment that ends at the trim point', trimChain(sound, 10n)],
    ['turn a segment into an archive', archived([10n, 20n])],
    ['add later copies', changed(1, { copies: elsewhere })],
    ['accept a loss', changed(2, { loss: { from: 25n, fencedOutside: [], reason: '' } })],
  ])('may %s', (_, later) => {
    expect(rewrittenSegments(sound, later)).toEqual([]);
  });

  test.each<[string, Partial<Segment>]>([
    ['loglet', { logletId: logletId('another') }],
    ['start', { start: 11n }],
    ['end', { end: 19n }],
    ['nodeset', { nodeset: elsewhere }],
    ['durability', { durability: { kind: 'majority' } }],
    ['sequencer', { sequencer: { serverId: serverId('s1'), incarnation: incarnation('another') } }],
  ])('counts as a rewrite if it changes the %s of a segment', (_, change) => {
    expect(rewrittenSegments(sound, changed(1, change))).toEqual([1]);
  });

  test('counts as a rewrite if it omits a segment that was not trimmed from the front', () => {
    expect(rewrittenSegments(sound, { ...without(0), trimPoint: 9n })).toEqual([0]);
    expect(rewrittenSegments(sound, { ...without(2), trimPoint: 20n })).toEqual([2]);
  });
});
