import { ascending } from './compare.ts';
import { type Durability, domainOf, type NodesetMember, namedScopes, zoneOf } from './durability.ts';
import { assertNever } from './errors.ts';
import type { ServerId } from './ids.ts';
import { replicaGroups } from './native/stripes.ts';

/**
 * Quorum systems (Flexible Paxos). A system is a list of alternatives, and each alternative is a list of
 * requirements. A set of stores meets a requirement if it has a member in at least `need` of the
 * requirement's groups. The set is a commit quorum if it meets every requirement of some alternative. All
 * policies can be written in this form:
 *
 *   all         one requirement: all n stores
 *   count:k     one requirement: k stores
 *   spread z,k  two requirements: k stores, and z zones
 *   any-of      one alternative for each listed quorum
 *   scopes      one requirement for each named scope; a store without a location in that scope is in none of its groups
 *
 * All other quorums are derived. S is a *seal quorum* if it intersects every commit quorum. Equivalently,
 * every alternative has a requirement of which more than (groups − need) groups are entirely inside S.
 *
 * If a loglet's stripes have separate nodesets, the policy applies to each of them. A commit quorum then
 * consists of a commit quorum of every stripe, and a seal quorum of a seal quorum of every stripe. Sealing
 * one stripe would already stop acknowledgements, but would not show how far the other stripes were written.
 */
export interface QuorumSystem {
  readonly members: readonly ServerId[];
  /** The alternatives of each stripe. There is one item unless the stripes have separate nodesets. */
  readonly stripes: readonly (readonly Alternative[])[];
  /** The alternatives of all stripes. */
  readonly alternatives: readonly Alternative[];
}

type Alternative = readonly Requirement[];

interface Requirement {
  readonly need: number;
  readonly groups: readonly Mask[];
}

/** A set of members, one bit for each, in the order of `members`. */
type Mask = bigint;

/** The maximum number of minimal sets listed. More would not help an operator choose. */
const LISTED_SETS = 64;

/** The fields of a member that quorums depend on. */
export type Voter = Pick<NodesetMember, 'serverId' | 'location' | 'stripe'>;

export function quorumSystem(policy: Durability, nodeset: readonly Voter[]): QuorumSystem {
  const members = nodeset.map((member) => member.serverId);
  const stripes = replicaGroups(nodeset).map((group) => {
    const singles = group.map((member) => 1n << BigInt(nodeset.indexOf(member)));
    return listAlternatives(policy, group, singles);
  });
  return { members, stripes, alternatives: stripes.flat() };
}

function listAlternatives(
  policy: Durability,
  nodeset: readonly Voter[],
  singles: readonly Mask[],
): Requirement[][] {
  switch (policy.kind) {
    case 'all':
      return [[{ need: singles.length, groups: singles }]];
    case 'majority':
      return [[{ need: Math.floor(singles.length / 2) + 1, groups: singles }]];
    case 'count':
      return [[{ need: policy.copies, groups: singles }]];
    case 'spread':
      return [
        [
          { need: policy.copies, groups: singles },
          {
            need: policy.zones,
            groups: groupsBy(nodeset, singles, (member) => zoneOf(member.location)),
          },
        ],
      ];
    case 'any-of':
      return policy.quorums.map((quorum) => {
        const wanted = new Set(quorum);
        const groups = singles.filter((_, bit) => wanted.has(nodeset[bit]?.serverId as ServerId));
        // A quorum that names a server outside the nodeset can never be met. `durabilityProblems` rejects
        // such a policy earlier.
        return [{ need: wanted.size, groups }];
      });
    case 'scopes':
      return [
        namedScopes(policy.copies).map(({ scope, need }) => ({
          need,
          groups: groupsBy(nodeset, singles, (member) => domainOf(scope, member)),
        })),
      ];
    default:
      return assertNever(policy);
  }
}

function groupsBy(
  nodeset: readonly Voter[],
  singles: readonly Mask[],
  domain: (member: Voter) => string | undefined,
): Mask[] {
  const groups = new Map<string, Mask>();
  nodeset.forEach((member, bit) => {
    const name = domain(member);
    if (name !== undefined) groups.set(name, (groups.get(name) ?? 0n) | (singles[bit] ?? 0n));
  });
  return [...groups.values()];
}

function toMask(system: QuorumSystem, servers: ReadonlySet<ServerId>): Mask {
  let mask = 0n;
  system.members.forEach((id, bit) => {
    if (servers.has(id)) mask |= 1n << BigInt(bit);
  });
  return mask;
}

function fromMask(system: QuorumSystem, mask: Mask): ServerId[] {
  return system.members.filter((_, bit) => (mask >> BigInt(bit)) & 1n);
}

function wholeMask(system: QuorumSystem): Mask {
  return (1n << BigInt(system.members.length)) - 1n;
}

function commits(alternatives: readonly Alternative[], mask: Mask): boolean {
  return alternatives.some((requirements) =>
    requirements.every(({ need, groups }) => touched(groups, mask) >= need),
  );
}

/** Whether an entry held by these servers is durable. Servers outside the nodeset do not count. */
export function containsCommitQuorum(system: QuorumSystem, servers: ReadonlySet<ServerId>): boolean {
  const mask = toMask(system, servers);
  return system.stripes.every((alternatives) => commits(alternatives, mask));
}

/**
 * Reports whether these servers intersect every commit quorum. Once they are sealed, no append can be
 * acknowledged.
 */
export function isSealQuorum(system: QuorumSystem, servers: ReadonlySet<ServerId>): boolean {
  return !commits(system.alternatives, wholeMask(system) & ~toMask(system, servers));
}

/**
 * Returns the smallest number of responders whose loss leaves the others without a seal quorum. It is 0 if
 * they already lack one, and `undefined` if no loss can have that effect.
 */
export function lossesUntilUnsealable(
  system: QuorumSystem,
  responders: ReadonlySet<ServerId>,
): number | undefined {
  const alive = toMask(system, responders);
  const missing = wholeMask(system) & ~alive;
  const losses = system.alternatives.map((requirements) => additionsToMeet(requirements, missing, alive));
  const possible = losses.filter((loss) => loss !== undefined);
  return possible.length === 0 ? undefined : Math.min(...possible);
}

/**
 * Returns the smallest number of candidates that must be added to `have` to meet every requirement.
 * Requirements are nested partitions (servers in zones in regions), so a greedy choice is optimal: always
 * take the candidate that helps the most unmet requirements.
 */
function additionsToMeet(
  requirements: readonly Requirement[],
  have: Mask,
  candidates: Mask,
): number | undefined {
  let held = have;
  let left = candidates;
  for (let additions = 0; ; additions += 1) {
    const unmet = requirements.filter(({ need, groups }) => touched(groups, held) < need);
    if (unmet.length === 0) return additions;
    const best = mostServing(unmet, held, left);
    if (best === undefined) return undefined;
    held |= best;
    left &= ~best;
  }
}

function touched(groups: readonly Mask[], set: Mask): number {
  return groups.filter((group) => (group & set) !== 0n).length;
}

function mostServing(unmet: readonly Requirement[], held: Mask, candidates: Mask): Mask | undefined {
  let best: Mask | undefined;
  let most = 0;
  for (let one = 1n; one <= candidates; one <<= 1n) {
    if ((candidates & one) === 0n) continue;
    const serves = unmet.filter(({ groups }) => touched(groups, held | one) > touched(groups, held)).length;
    if (serves <= most) continue;
    most = serves;
    best = one;
  }
  return best;
}

/**
 * Returns the minimal sets of unreachable servers whose return would give the responders a seal quorum. Any
 * one set is enough. At most 64 are listed, smallest first. The result is `[[]]` if the responders are
 * already a seal quorum.
 */
export function setsThatWouldSeal(system: QuorumSystem, responders: ReadonlySet<ServerId>): ServerId[][] {
  const alive = toMask(system, responders);
  let sets: Mask[] = [0n];
  // Berge's multiplication: the minimal sets that break every alternative, one alternative at a time.
  for (const requirements of system.alternatives) {
    const breaking = minimalOnly(requirements.flatMap((requirement) => waysToBreak(requirement, alive)));
    sets = minimalOnly(sets.flatMap((set) => breaking.map((way) => set | way))).slice(0, LISTED_SETS * 4);
  }
  return sets.slice(0, LISTED_SETS).map((set) => fromMask(system, set));
}

/**
 * Returns the sets of servers that break a requirement when added to `alive`. A requirement is broken if
 * fewer than `need` of its groups have a member outside the combined set.
 */
function waysToBreak({ need, groups }: Requirement, alive: Mask): Mask[] {
  const missing = groups.map((group) => group & ~alive).filter((rest) => rest !== 0n);
  const wholeNeeded = groups.length - need + 1;
  const wholeMore = wholeNeeded - (groups.length - missing.length);
  if (wholeMore <= 0) return [0n];
  return choose(missing.sort(bySize), wholeMore);
}

/** Returns the union of each combination of `count` masks, in order, up to a fixed limit. */
function choose(masks: readonly Mask[], count: number): Mask[] {
  const unions: Mask[] = [];
  const pick = (from: number, left: number, union: Mask): void => {
    if (unions.length >= LISTED_SETS * 4) return;
    if (left === 0) {
      unions.push(union);
      return;
    }
    for (let next = from; next <= masks.length - left; next += 1) {
      pick(next + 1, left - 1, union | (masks[next] ?? 0n));
    }
  };
  pick(0, count, 0n);
  return unions;
}

function minimalOnly(masks: readonly Mask[]): Mask[] {
  const retained: Mask[] = [];
  for (const mask of [...masks].sort(bySize)) {
    if (!retained.some((smaller) => (smaller & mask) === smaller)) retained.push(mask);
  }
  return retained;
}

function bySize(a: Mask, b: Mask): number {
  return sizeOf(a) - sizeOf(b) || ascending(a, b);
}

function sizeOf(mask: Mask): number {
  let size = 0;
  for (let rest = mask; rest > 0n; rest &= rest - 1n) size += 1;
  return size;
}
