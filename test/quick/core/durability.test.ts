import { expect, test } from 'vitest';
import {
  type Durability,
  describeRule,
  durabilityProblems,
  parseDurability,
} from '../../../src/core/durability.ts';
import { serverId, storeId } from '../../../src/core/ids.ts';
import {
  isSealQuorum,
  lossesUntilUnsealable,
  quorumSystem,
  setsThatWouldSeal,
} from '../../../src/core/quorum.ts';
import { ALL, rule } from '../../support/evidence.ts';

const nodeset = (size: number) =>
  Array.from({ length: size }, (_, n) => ({
    serverId: serverId(`s${n}`),
    storeId: storeId(`s${n}-disk`),
    location: 'eu/z1',
  }));
const anyOf = (quorums: number): Durability => ({
  kind: 'any-of',
  quorums: Array.from({ length: quorums }, () => [serverId('s0')]),
});

test.each([
  'everybody',
  'any-of:',
  'any-of:a+b,',
  'any-of:a++b',
  '{}',
  '{zone: 2',
  '{rack: 2}',
  '{zone: 2, rack: 3}',
  '{zone: 2, zone: 3}',
])('rejects %s as a policy', (text) => {
  expect(parseDurability(text)).toBeUndefined();
});

test('accepts a nodeset of 64 servers and a policy of 256 quorums', () => {
  expect(durabilityProblems(anyOf(256), nodeset(64))).toEqual([]);
});

test.each<[string, Durability, number]>([
  ['A nodeset holds at most 64 servers, not 65.', ALL, 65],
  ['A policy may have at most 256 quorums, not 257.', anyOf(257), 3],
  ['A replication must name at least one scope.', { kind: 'scopes', copies: {} }, 3],
  ['A replication must require at least one zone.', { kind: 'scopes', copies: { node: 2, zone: 0 } }, 3],
])('rejects a policy with the reason: %s', (problem, policy, size) => {
  expect(durabilityProblems(policy, nodeset(size))).toEqual([problem]);
});

test('the description of a rule mentions zones only if it requires more than one', () => {
  expect([0, 1, 2].map((zones) => describeRule(rule(3, { kind: 'majority' }, zones)))).toEqual([
    'majority on at least 3 servers',
    'majority on at least 3 servers',
    'majority on at least 3 servers in 2 zones',
  ]);
});

test('lossesUntilUnsealable returns undefined for a loglet that can never commit', () => {
  const system = quorumSystem({ kind: 'count', copies: 4 }, nodeset(3));
  expect(lossesUntilUnsealable(system, new Set(system.members))).toBeUndefined();
});

test('lists only 64 of the billions of seal quorums of a large nodeset', () => {
  const system = quorumSystem({ kind: 'majority' }, nodeset(41));
  const sets = setsThatWouldSeal(system, new Set());
  expect(new Set(sets.map(String)).size).toBe(64);
  for (const set of sets) expect([set.length, isSealQuorum(system, new Set(set))]).toEqual([21, true]);
});
