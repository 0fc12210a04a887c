import { describe, expect, test } from 'vitest';
import type { Durability } from '../../../src/core/durability.ts';
import { serverId, storeId } from '../../../src/core/ids.ts';
import {
  describeLosses,
  domainOf,
  isLost,
  LEVELS,
  type Loss,
  minimalFatalLosses,
} from '../../../src/core/placement/losses.ts';
import {
  chooseMembers,
  isSegmentAtRisk,
  judgeLoglet,
  toleratedDomains,
  toleratedHostLoss,
  toleratedQuorumLoss,
} from '../../../src/core/placement/tolerance.ts';
import { ALL, rule } from '../../support/evidence.ts';

const MAJORITY: Durability = { kind: 'majority' };

/** Returns servers s1, s2, … at the given locations. */
const at = (...locations: string[]) =>
  locations.map((location, index) => ({ id: serverId(`s${index + 1}`), location }));
const inOneZone = (count: number) => at(...Array.from({ length: count }, () => 'eu/a'));

describe('failure domains', () => {
  test.each([
    ['eu/a/r1', ['eu', 'eu/a', 'eu/a/r1', 's1']],
    ['eu/a', ['eu', 'eu/a', undefined, 's1']],
  ])('of %s have full names, for each level that the location specifies', (location, names) => {
    expect(LEVELS.map((level) => domainOf(level, { id: 's1', location }))).toEqual(names);
  });

  test('that are lost are described by level, omitting levels with no loss', () => {
    const losses: Loss[] = [
      { level: 'region', names: [] },
      { level: 'zone', names: ['eu/a', 'eu/b'] },
      { level: 'server', names: ['s1'] },
    ];
    expect(describeLosses(losses)).toBe('zone eu/a and eu/b; server s1');
  });

  test('may include a member with no location when a zone is lost, but not when only another server is lost', () => {
    const fate = (...zones: string[]) =>
      isLost({ id: 'm1' }, [
        { level: 'zone', names: zones },
        { level: 'server', names: ['m2'] },
      ]);
    expect([fate(), fate('eu/a')]).toEqual([false, 'unknown']);
  });

  test('are enumerated once for each tolerated combination of losses', () => {
    const tolerated = toleratedDomains(at('eu/a', 'eu/b', 'eu/c', 'eu/d'), { region: 0, zone: 2 });
    const survivors = [...tolerated].map(({ left }) => left.map(({ id }) => id).join('+'));
    expect(survivors.sort()).toEqual(['s1+s2', 's1+s3', 's1+s4', 's2+s3', 's2+s4', 's3+s4']);
  });
});

describe('fatal losses', () => {
  test('are listed smallest first', () => {
    const { losses } = minimalFatalLosses(
      'zone',
      at('eu/a', 'eu/b', 'eu/c', 'eu/c'),
      (lost) => lost.length > 1,
    );
    expect(losses.map(({ names }) => names)).toEqual([['eu/c'], ['eu/a', 'eu/b']]);
  });

  test('are capped at 64, and the list is marked as incomplete', () => {
    const { losses, complete } = minimalFatalLosses('server', inOneZone(70), (lost) => lost.length > 0);
    expect([losses.length, complete]).toEqual([64, false]);
  });

  test('are found by a search that skips the sets that cannot become fatal', () => {
    expect(minimalFatalLosses('server', inOneZone(16), (lost) => lost.length === 16).complete).toBe(true);
  });

  test('are found among many irrelevant servers', () => {
    const isFatal = (lost: readonly { id: string }[]) =>
      lost.filter(({ id }) => /^s9[789]$/.test(id)).length > 1;
    const { losses, complete } = minimalFatalLosses('server', inOneZone(100), isFatal);
    expect([describeLosses(losses), complete]).toEqual([
      'server s97 and s98; server s97 and s99; server s98 and s99',
      true,
    ]);
  });

  test('are marked as incomplete if the search gave up', () => {
    const zones = at(...Array.from({ length: 40 }, (_, index) => `eu/z${index % 20}`));
    const takesZone = (lost: readonly { location?: string }[]) =>
      new Set(lost.map(({ location }) => location)).size < lost.length;
    const { losses, complete } = minimalFatalLosses('server', zones, takesZone);
    expect([losses.length > 0, complete]).toEqual([true, false]);
  });
});

describe('the search for a tolerated loss that is fatal', () => {
  const told = (losses: readonly Loss[] | undefined) => losses && describeLosses(losses);
  const servers = (server: number) => ({ region: 0, zone: 0, server });

  test('finds the loss of the server that a policy names', () => {
    const nextRules = [rule(1, { kind: 'any-of', quorums: [[serverId('s3')]] })];
    expect(told(toleratedHostLoss({ nextRules, universe: inOneZone(4) }, servers(1)))).toBe('server s3');
  });

  test('finds server losses that add up to a whole zone', () => {
    const loglet = { nextRules: [rule(1, ALL, 2)], universe: at('eu/b', 'eu/a', 'eu/b', 'eu/a') };
    expect(told(toleratedHostLoss(loglet, servers(2)))).toBe('server s2 and s4');
  });

  test('assumes that a member without a location is in the lost zone', () => {
    const members = [{ id: 'm1' }, ...at('eu/a', 'eu/b', 'eu/c', 'eu/d')];
    expect(told(toleratedQuorumLoss(members, { ...servers(1), zone: 1 }))).toBe('zone eu/a; server s2');
  });
});

describe('a loglet on s1, s2 and s3, of six servers', () => {
  const universe = inOneZone(6);
  const nodeset = universe
    .slice(0, 3)
    .map(({ id, location }) => ({ serverId: id, storeId: storeId(id), location }));

  test.each<[string, Durability, string[], { rebuildProven: boolean; atRisk: boolean }]>([
    ['a commit quorum survives', MAJORITY, ['s1', 's4', 's5'], { rebuildProven: true, atRisk: false }],
    [
      'the lost servers could not host an unseen successor',
      ALL,
      ['s1', 's4'],
      { rebuildProven: true, atRisk: false },
    ],
    [
      'the lost servers could host an unseen successor',
      ALL,
      ['s1', 's4', 's5'],
      { rebuildProven: false, atRisk: false },
    ],
    ['no seal quorum survives', MAJORITY, ['s1', 's2'], { rebuildProven: false, atRisk: true }],
  ])('gets the right rebuildProven and atRisk results when %s', (_, durability, ids, expected) => {
    const loglet = { nodeset, durability, universe, nextRules: [rule(3, durability)] };
    const lost = new Set(ids.map(serverId));
    const { rebuildProven } = judgeLoglet(loglet, lost);
    expect({ rebuildProven, atRisk: isSegmentAtRisk(loglet, lost) }).toEqual(expected);
  });
});

describe('choosing MetaStore members', () => {
  test('spreads them over regions only if losing one zone still leaves a majority', () => {
    const chosen = chooseMembers(at('eu/a', 'eu/b', 'eu/c', 'us/a', 'us/a'), 4);
    expect(chosen.map(({ location }) => location).sort()).toEqual(['eu/a', 'eu/b', 'eu/c', 'us/a']);
  });

  test('uses all candidates if there are too few', () => {
    expect(chooseMembers(inOneZone(2), 3)).toEqual(inOneZone(2));
  });
});
