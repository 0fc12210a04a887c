import type { z } from 'zod';
import { canonicalJson } from './canonical.ts';
import type { durabilitySchema, Frozen, nodesetMemberSchema, successorRulesSchema } from './codec/common.ts';
import { grouped } from './compare.ts';
import { assertNever } from './errors.ts';
import { type ServerId, serverId } from './ids.ts';
import { LIMITS } from './limits.ts';
import { plural } from './text.ts';

/** A server's location, as `region/zone/rack`. Zones with the same name in different regions are distinct. */
export type Location = string;

/** One store of a loglet. */
export type NodesetMember = Frozen<z.infer<typeof nodesetMemberSchema>>;
/** Which sets of stores make an entry durable. */
export type Durability = Frozen<z.infer<typeof durabilitySchema>>;
/** A rule that a loglet imposes on its successor. */
export type SuccessorRule = Frozen<z.infer<typeof successorRulesSchema>>[number];

type LocatedMember = Pick<NodesetMember, 'serverId' | 'location'>;

/** The kinds of failure domain: a node, a zone with all its nodes, or a region with all its zones. */
export const SCOPES = ['node', 'zone', 'region'] as const;
export type Scope = (typeof SCOPES)[number];

/**
 * For each named scope, the number of its domains in which an entry must have a copy (Bifrost's replication
 * property).
 */
export type ScopedCopies = { readonly [S in Scope]?: number };

export function zoneOf(location: Location): string {
  const [region = '', zone = ''] = location.split('/');
  return `${region}/${zone}`;
}

/** Returns a member's failure domain at this scope, or `undefined` if its location does not specify one. */
export function domainOf(scope: Scope, { serverId: id, location }: LocatedMember): string | undefined {
  const [region = '', zone = ''] = location.split('/');
  switch (scope) {
    case 'node':
      return id;
    case 'zone':
      return region === '' || zone === '' ? undefined : `${region}/${zone}`;
    case 'region':
      return region === '' ? undefined : region;
    default:
      return assertNever(scope);
  }
}

/** The scopes that a replication names, the widest last. */
export function namedScopes(copies: ScopedCopies): { readonly scope: Scope; readonly need: number }[] {
  return SCOPES.flatMap((scope) => {
    const need = copies[scope];
    return need === undefined ? [] : [{ scope, need }];
  });
}

/**
 * Groups members by their failure domain at this scope. A member whose location specifies none is omitted.
 */
export function byDomain<M extends LocatedMember>(scope: Scope, members: readonly M[]): Map<string, M[]> {
  return grouped(members, (member) => domainOf(scope, member));
}

export function countZones(members: Iterable<{ readonly location: Location }>): number {
  return new Set([...members].map((member) => zoneOf(member.location))).size;
}

/**
 * Formats a policy as users write it: `all`, `majority`, `count:2`, `spread:zone=2,copies=3`,
 * `any-of:a+b,a+c` or `{zone: 2, node: 3}`.
 */
export function describeDurability(policy: Durability): string {
  switch (policy.kind) {
    case 'all':
    case 'majority':
      return policy.kind;
    case 'count':
      return `count:${policy.copies}`;
    case 'spread':
      return `spread:zone=${policy.zones},copies=${policy.copies}`;
    case 'any-of':
      return `any-of:${policy.quorums.map((quorum) => quorum.join('+')).join(',')}`;
    case 'scopes':
      return `{${namedScopes(policy.copies)
        .reverse()
        .map(({ scope, need }) => `${scope}: ${need}`)
        .join(', ')}}`;
    default:
      return assertNever(policy);
  }
}

/** The inverse of `describeDurability`. Returns `undefined` if the text is not a policy. */
export function parseDurability(given: string): Durability | undefined {
  // Keywords may have any case. Server ids, which follow `any-of:`, keep theirs.
  const text = given.trim().replace(/^any-of:|^.*$/i, (keywords) => keywords.toLowerCase());
  if (text === 'all' || text === 'majority') return { kind: text };
  const count = /^count:(\d{1,2})$/.exec(text);
  if (count) return { kind: 'count', copies: Number(count[1]) };
  const spread = /^spread:zone=(\d{1,2}),copies=(\d{1,2})$/.exec(text);
  if (spread) return { kind: 'spread', zones: Number(spread[1]), copies: Number(spread[2]) };
  if (text.startsWith('{')) return parseScopes(text);
  if (!text.startsWith('any-of:')) return undefined;
  const quorums = text
    .slice('any-of:'.length)
    .split(',')
    .map((quorum) => quorum.split('+').map(serverId));
  return quorums.flat().some((id) => id === '') ? undefined : { kind: 'any-of', quorums };
}

function parseScopes(text: string): Durability | undefined {
  const inner = /^\{([^{}]+)\}$/.exec(text)?.[1];
  const parts =
    inner?.split(',').map((part) => /^\s*(node|zone|region)\s*:\s*(\d{1,3})\s*$/.exec(part)) ?? [];
  const pairs = parts.flatMap((part) => (part === null ? [] : [[part[1], Number(part[2])] as const]));
  const isWhole = parts.length > 0 && pairs.length === parts.length;
  if (!isWhole || new Set(pairs.map(([scope]) => scope)).size !== pairs.length) return undefined;
  return { kind: 'scopes', copies: Object.fromEntries(pairs) };
}

/**
 * Lists the reasons why a policy is invalid for a nodeset, as full sentences for the operator. Empty if it is
 * valid.
 */
export function durabilityProblems(policy: Durability, nodeset: readonly NodesetMember[]): string[] {
  const size = nodeset.length;
  if (size === 0) return ['A nodeset needs at least one server.'];
  if (size > LIMITS.nodesetSize)
    return [`A nodeset holds at most ${LIMITS.nodesetSize} servers, not ${size}.`];
  if (new Set(nodeset.map((member) => member.serverId)).size !== size)
    return ['A nodeset names a server twice.'];
  switch (policy.kind) {
    case 'all':
    case 'majority':
      return [];
    case 'count':
      return copiesProblems(policy.copies, size);
    case 'spread':
      return [...copiesProblems(policy.copies, size), ...zonesProblems(policy, countZones(nodeset))];
    case 'any-of':
      return anyOfProblems(policy.quorums, new Set(nodeset.map((member) => member.serverId)));
    case 'scopes':
      return scopesProblems(policy.copies, nodeset);
    default:
      return assertNever(policy);
  }
}

function copiesProblems(copies: number, size: number): string[] {
  if (copies < 1) return ['A commit quorum needs at least one copy.'];
  return copies > size ? [`${copies} copies do not fit on ${plural(size, 'server')}.`] : [];
}

function zonesProblems(policy: { zones: number; copies: number }, zones: number): string[] {
  if (policy.zones < 1) return ['A spread needs at least one zone.'];
  if (policy.zones > policy.copies)
    return [`${policy.copies} copies cannot be spread over ${policy.zones} zones.`];
  return policy.zones > zones
    ? [`The nodeset spans ${plural(zones, 'zone')}, but the policy requires ${policy.zones}.`]
    : [];
}

function scopesProblems(copies: ScopedCopies, nodeset: readonly NodesetMember[]): string[] {
  const scopes = namedScopes(copies);
  if (scopes.length === 0) return ['A replication must name at least one scope.'];
  return scopes.flatMap(({ scope, need }) => {
    if (need < 1) return [`A replication must require at least one ${scope}.`];
    const domains = byDomain(scope, nodeset).size;
    return need > domains
      ? [`The nodeset spans ${domains} of the ${need} ${scope}s that the replication requires.`]
      : [];
  });
}

function anyOfProblems(quorums: readonly (readonly ServerId[])[], members: ReadonlySet<ServerId>): string[] {
  if (quorums.length === 0) return ['An any-of policy without a quorum can never commit.'];
  if (quorums.length > LIMITS.quorumsPerPolicy)
    return [`A policy may have at most ${LIMITS.quorumsPerPolicy} quorums, not ${quorums.length}.`];
  const problems: string[] = [];
  for (const quorum of quorums) {
    if (quorum.length === 0)
      problems.push('An empty quorum would acknowledge entries that no server stored.');
    const strangers = quorum.filter((id) => !members.has(id));
    if (strangers.length > 0)
      problems.push(
        `Quorum ${quorum.join('+')} names servers that are not in the nodeset: ${strangers.join(', ')}.`,
      );
  }
  return problems;
}

/** Formats a successor rule, such as `majority on at least 3 servers in 2 zones`. */
export function describeRule({ durability, minNodesetSize, minZones }: SuccessorRule): string {
  const zones = minZones > 1 ? ` in ${minZones} zones` : '';
  return `${describeDurability(durability)} on at least ${plural(minNodesetSize, 'server')}${zones}`;
}

/**
 * The rule that allows a successor on a ZooKeeper ensemble. Its policy equals `all` on that one store, but it
 * names the store. A rule that allowed `all` on any one store would let every unreachable LogServer hide a
 * successor.
 */
export function ensembleRule(ensemble: ServerId): SuccessorRule {
  return { durability: { kind: 'any-of', quorums: [[ensemble]] }, minNodesetSize: 1, minZones: 0 };
}

/** Returns the store that a rule names, if the rule has the form of `ensembleRule`. */
export function ensembleOf({ durability, minNodesetSize }: SuccessorRule): ServerId | undefined {
  const named = durability.kind === 'any-of' && minNodesetSize === 1 ? durability.quorums.flat() : [];
  return named.length === 1 ? named[0] : undefined;
}

/** Whether some subset of these servers may be the nodeset of a successor under one of the rules. */
export function canHostSuccessor(
  rules: readonly SuccessorRule[],
  servers: readonly LocatedMember[],
): boolean {
  return rules.some((rule) => canHostUnder(rule, servers));
}

/** Every condition is monotone in the set of servers, so it is enough to check the full set. */
function canHostUnder(rule: SuccessorRule, servers: readonly LocatedMember[]): boolean {
  if (servers.length < Math.max(1, rule.minNodesetSize)) return false;
  const zones = countZones(servers);
  if (zones < rule.minZones) return false;
  const policy = rule.durability;
  switch (policy.kind) {
    case 'all':
    case 'majority':
      return true;
    case 'count':
      return servers.length >= policy.copies;
    case 'spread':
      return servers.length >= policy.copies && zones >= policy.zones;
    case 'any-of': {
      const ids = new Set(servers.map((server) => server.serverId));
      return policy.quorums.flat().every((id) => ids.has(id));
    }
    case 'scopes':
      return namedScopes(policy.copies).every(({ scope, need }) => byDomain(scope, servers).size >= need);
    default:
      return assertNever(policy);
  }
}

export function sameDurability(a: Durability, b: Durability): boolean {
  return canonicalJson(a) === canonicalJson(b);
}

/** Whether a nodeset with this policy may succeed a loglet with these rules. */
export function isAdmissible(
  rules: readonly SuccessorRule[],
  successor: { readonly durability: Durability; readonly nodeset: readonly NodesetMember[] },
): boolean {
  return rules.some(
    (rule) =>
      sameDurability(rule.durability, successor.durability) &&
      successor.nodeset.length >= rule.minNodesetSize &&
      countZones(successor.nodeset) >= rule.minZones,
  );
}
