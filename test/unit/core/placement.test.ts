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

/** Servers s1, s2, … at these locations. */
const at = (...locations: string[]) =>
  locations.map((location, index) => ({ id: serverId(`s${index + 1}`), location }));
const inOneZone = (count: number) => at(...Array.from({ length: count }, () => 'eu/a'));

describe('domains', () => {
  test.each([
    ['eu/a/r1', ['eu', 'eu/a', 'eu/a/r1', 's1']],
    ['eu/a', ['eu', 'eu/a', undefined, 's1']],
  ])('of %s are named whole, as far as the location says', (location, names) => {
    expect(LEVELS.map((level) => domainOf(level, { id: 's1', location }))).toEqual(names);
  });

  test('that are lost are told by level, without the levels that lose nothing', () => {
    const losses: Loss[] = [
      { level: 'region', names: [] },
      { level: 'zone', names: ['eu/a', 'eu/b'] },
      { level: 'server', names: ['s1'] },
    ];
    expect(describeLosses(losses)).toBe('zone eu/a and eu/b; server s1');
  });

  test('may take a member without a location along only if a place is lost', () => {
    const fate = (...zones: string[]) =>
      isLost({ id: 'm1' }, [
        { level: 'zone', names: zones },
        { level: 'server', names: ['m2'] },
      ]);
    expect([fate(), fate('eu/a')]).toEqual([false, 'unknown']);
  });

  test('are tolerated in every combination, each once', () => {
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

  test('are listed up to 64, and said to be more', () => {
    const { losses, complete } = minimalFatalLosses('server', inOneZone(70), (lost) => lost.length > 0);
    expect([losses.length, complete]).toEqual([64, false]);
  });

  test('are not searched among sets that cannot become fatal', () => {
    expect(minimalFatalLosses('server', inOneZone(16), (lost) => lost.length === 16).complete).toBe(true);
  });

  test('are found among many servers that do not matter', () => {
    const isFatal = (lost: readonly { id: string }[]) =>
      lost.filter(({ id }) => /^s9[789]$/.test(id)).length > 1;
    const { losses, complete } = minimalFatalLosses('server', inOneZone(100), isFatal);
    expect([describeLosses(losses), complete]).toEqual([
      'server s97 and s98; server s97 and s99; server s98 and s99',
      true,
    ]);
  });

  test('are not called complete by a search that gave up, however few it found', () => {
    const zones = at(...Array.from({ length: 40 }, (_, index) => `eu/z${index % 20}`));
    const takesZone = (lost: readonly { location?: string }[]) =>
      new Set(lost.map(({ location }) => location)).size < lost.length;
    const { losses, complete } = minimalFatalLosses('server', zones, takesZone);
    expect([losses.length > 0, complete]).toEqual([true, false]);
  });
});

describe('a tolerated loss is found', () => {
  const told = (losses: readonly Loss[] | undefined) => losses && describeLosses(losses);
  const servers = (server: number) => ({ region: 0, zone: 0, server });

  test('that takes the server which a policy names', () => {
    const nextRules = [rule(1, { kind: 'any-of', quorums: [[serverId('s3')]] })];
    expect(told(toleratedHostLoss({ nextRules, universe: inOneZone(4) }, servers(1)))).toBe('server s3');
  });

  test('that takes a zone server by server', () => {
    const loglet = { nextRules: [rule(1, ALL, 2)], universe: at('eu/b', 'eu/a', 'eu/b', 'eu/a') };
    expect(told(toleratedHostLoss(loglet, servers(2)))).toBe('server s2 and s4');
  });

  test('that takes the majority if a member without a location stands in the lost zone', () => {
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
    ['a commit quorum is left', MAJORITY, ['s1', 's4', 's5'], { rebuildProven: true, atRisk: false }],
    ['the lost cannot hide a successor', ALL, ['s1', 's4'], { rebuildProven: true, atRisk: false }],
    ['the lost can hide a successor', ALL, ['s1', 's4', 's5'], { rebuildProven: false, atRisk: false }],
    ['no seal quorum is left', MAJORITY, ['s1', 's2'], { rebuildProven: false, atRisk: true }],
  ])('has a proven rebuild, or is at risk, by who is lost: %s', (_, durability, ids, expected) => {
    const loglet = { nodeset, durability, universe, nextRules: [rule(3, durability)] };
    const lost = new Set(ids.map(serverId));
    const { rebuildProven } = judgeLoglet(loglet, lost);
    expect({ rebuildProven, atRisk: isSegmentAtRisk(loglet, lost) }).toEqual(expected);
  });
});

describe('members of the MetaStore', () => {
  test('are spread over regions only as long as no zone takes the majority along', () => {
    const chosen = chooseMembers(at('eu/a', 'eu/b', 'eu/c', 'us/a', 'us/a'), 4);
    expect(chosen.map(({ location }) => location).sort()).toEqual(['eu/a', 'eu/b', 'eu/c', 'us/a']);
  });

  test('are all candidates where these are too few', () => {
    expect(chooseMembers(inOneZone(2), 3)).toEqual(inOneZone(2));
  });
});
