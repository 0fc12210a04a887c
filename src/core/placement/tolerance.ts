import { z } from 'zod';
import {
  canHostSuccessor,
  type Durability,
  type NodesetMember,
  type SuccessorRule,
  zoneOf,
} from '../durability.ts';
import type { ServerId } from '../ids.ts';
import {
  containsCommitQuorum,
  isSealQuorum,
  lossesUntilUnsealable,
  type QuorumSystem,
  quorumSystem,
} from '../quorum.ts';
import { byDomain, domainOf, isLost, type Level, type Loss, type Placed } from './losses.ts';

/** So many regions, zones and servers, all of them lost at once. */
export interface Tolerance {
  readonly region: number;
  readonly zone: number;
  readonly server: number;
}

/**
 * Whole domains that are lost, as many as are tolerated: losing fewer is never worse. Which servers of those `left`
 * are lost besides is for who asks to choose.
 */
export function* toleratedDomains<T extends Placed>(
  all: readonly T[],
  { region, zone }: Pick<Tolerance, 'region' | 'zone'>,
): Generator<{ readonly losses: readonly Loss[]; readonly left: readonly T[] }> {
  for (const regions of choices([...byDomain('region', all).keys()], region)) {
    const outside = all.filter((one) => !isIn('region', regions, one));
    for (const zones of choices([...byDomain('zone', outside).keys()], zone)) {
      const losses: readonly Loss[] = [
        { level: 'region', names: regions },
        { level: 'zone', names: zones },
      ];
      yield { losses, left: outside.filter((one) => !isIn('zone', zones, one)) };
    }
  }
}

function isIn(level: Level, names: readonly string[], one: Placed): boolean {
  const name = domainOf(level, one);
  return name !== undefined && names.includes(name);
}

/** Every way to take `count` of them; all of them where there are no more. */
function* choices(names: readonly string[], count: number): Generator<readonly string[]> {
  if (names.length <= count || count === 0) {
    yield names.slice(0, count);
    return;
  }
  for (const [index, name] of names.entries()) {
    if (names.length - index < count) return;
    for (const others of choices(names.slice(index + 1), count - 1)) yield [name, ...others];
  }
}

/** A tolerated loss that leaves the loglet unsealable, with acknowledged entries on lost servers alone perhaps. */
export function toleratedDataLoss(
  { nodeset, durability }: { readonly nodeset: readonly NodesetMember[]; readonly durability: Durability },
  tolerance: Tolerance,
): readonly Loss[] | undefined {
  const system = quorumSystem(durability, nodeset);
  const placed = nodeset.map(({ serverId, location }) => ({ id: serverId, location }));
  for (const { losses, left } of toleratedDomains(placed, tolerance)) {
    const responders = new Set(left.map(({ id }) => id));
    const more = lossesUntilUnsealable(system, responders);
    if (more !== undefined && more <= tolerance.server)
      return [...losses, { level: 'server', names: worstServers(system, responders, more) }];
  }
  return undefined;
}

/** `count` servers whose loss is fatal: one of them always brings it nearer by one. */
function worstServers(system: QuorumSystem, responders: ReadonlySet<ServerId>, count: number): ServerId[] {
  const left = new Set(responders);
  const names: ServerId[] = [];
  for (let need = count; need > 0; need -= 1) {
    const next = [...left].find((id) => lossesUntilUnsealable(system, without(left, id)) === need - 1);
    if (next === undefined) throw new Error(`no server brings ${count} losses nearer`);
    left.delete(next);
    names.push(next);
  }
  return names;
}

function without(all: ReadonlySet<ServerId>, one: ServerId): Set<ServerId> {
  return new Set([...all].filter((id) => id !== one));
}

/** A tolerated loss after which no successor has room, so that appends end with the next failure at the latest. */
export function toleratedHostLoss(
  { nextRules, universe }: Pick<PlacedLoglet, 'nextRules' | 'universe'>,
  tolerance: Tolerance,
): readonly Loss[] | undefined {
  const named = new Set(
    nextRules.flatMap(({ durability: d }) => (d.kind === 'any-of' ? d.quorums.flat() : [])),
  );
  for (const { losses, left } of toleratedDomains(universe, tolerance)) {
    // A server costs a zone where it stands alone, and a policy where it is named.
    const bySize = smallestZonesFirst(left);
    for (const order of [
      bySize,
      [...bySize].sort((a, b) => Number(named.has(b.id)) - Number(named.has(a.id))),
    ]) {
      const names = order.slice(0, tolerance.server).map(({ id }) => id);
      const survivors = left.filter(({ id }) => !names.includes(id));
      const servers = survivors.map(({ id, location }) => ({ serverId: id, location }));
      if (!canHostSuccessor(nextRules, servers)) return [...losses, { level: 'server', names }];
    }
  }
  return undefined;
}

function smallestZonesFirst(servers: readonly PlacedServer[]): PlacedServer[] {
  const zones = byDomain('zone', servers);
  const sizeOf = ({ location }: PlacedServer) => zones.get(zoneOf(location))?.length ?? 0;
  return [...servers].sort(
    (a, b) => sizeOf(a) - sizeOf(b) || (zoneOf(a.location) < zoneOf(b.location) ? -1 : 1),
  );
}

/** A tolerated loss after which no majority of the MetaStore's members is surely left. */
export function toleratedQuorumLoss(
  members: readonly Placed[],
  tolerance: Tolerance,
): readonly Loss[] | undefined {
  for (const { losses, left } of toleratedDomains(members, tolerance)) {
    // One whose place nobody knows may be lost with the domains already.
    const placedFirst = [...left].sort((a, b) => Number(!a.location) - Number(!b.location));
    const names = placedFirst.slice(0, tolerance.server).map(({ id }) => id);
    const all: readonly Loss[] = [...losses, { level: 'server', names }];
    if (quorumAfter(members, all) !== 'kept') return all;
  }
  return undefined;
}

/** A loglet that takes appends, and where the servers stand on which the log could go on. */
export interface PlacedLoglet {
  readonly nodeset: readonly NodesetMember[];
  readonly durability: Durability;
  readonly sequencer?: ServerId;
  readonly nextRules: readonly SuccessorRule[];
  /** All LogServers. */
  readonly universe: readonly PlacedServer[];
}

export interface PlacedServer extends Placed {
  readonly id: ServerId;
  readonly location: string;
}

/** What is left of a log when these servers are lost. Nothing else is: the MetaStore is looked at by itself. */
export const logletOutcomeSchema = z.object({
  /**
   * No acknowledged entry is on lost servers alone, and those left can seal: for any policy one statement (protocol §2).
   */
  sealable: z.boolean(),
  /** Whether those left can be the nodeset of an admissible successor. */
  canHost: z.boolean(),
  appends: z.enum(['go on', 'go on after a reconfiguration', 'stop']),
  /** Whether a rebuild would be proven, were the MetaStore lost too and no repository left. */
  rebuildProven: z.boolean(),
});

export function judgeLoglet(
  loglet: PlacedLoglet,
  lost: ReadonlySet<ServerId>,
): z.infer<typeof logletOutcomeSchema> {
  const { nodeset, durability, sequencer, nextRules, universe } = loglet;
  const system = quorumSystem(durability, nodeset);
  const left = new Set(system.members.filter((id) => !lost.has(id)));
  const sealable = isSealQuorum(system, left);
  const canHost = canHostSuccessor(nextRules, universe.filter(({ id }) => !lost.has(id)).map(member));
  const commits = containsCommitQuorum(system, left);
  const isUntouched = commits && sequencer !== undefined && !lost.has(sequencer);
  const moves = sealable && canHost ? 'go on after a reconfiguration' : 'stop';
  const couldHide = canHostSuccessor(nextRules, universe.filter(({ id }) => lost.has(id)).map(member));
  return {
    sealable,
    canHost,
    appends: isUntouched ? 'go on' : moves,
    // Active on a commit quorum, or no room for a successor that nobody saw (protocol §5).
    rebuildProven: commits || (sealable && !couldHide),
  };
}

function member({ id, location }: PlacedServer) {
  return { serverId: id, location };
}

/** Whether a sealed segment has no copy left that its policy vouches for. */
export function isSegmentAtRisk(
  { nodeset, durability }: Pick<PlacedLoglet, 'nodeset' | 'durability'>,
  lost: ReadonlySet<ServerId>,
): boolean {
  const system = quorumSystem(durability, nodeset);
  return !isSealQuorum(system, new Set(system.members.filter((id) => !lost.has(id))));
}

/** Whether a majority of the MetaStore's members is left. */
type MemberQuorum = 'kept' | 'lost' | 'unknown';

export function quorumAfter(members: readonly Placed[], losses: readonly Loss[]): MemberQuorum {
  const fates = members.map((member) => isLost(member, losses));
  const left = fates.filter((fate) => fate === false).length;
  const perhapsLeft = fates.filter((fate) => fate !== true).length;
  if (isMajority(left, members.length)) return 'kept';
  return isMajority(perhapsLeft, members.length) ? 'unknown' : 'lost';
}

export function isMajority(count: number, of: number): boolean {
  return count * 2 > of;
}

/**
 * Members for a MetaStore of `count`, spread so that the fewest are lost with any one region, and with any one zone.
 * Those to `keep` are taken whatever their place; among equals the order given decides.
 */
export function chooseMembers<T extends Placed>(
  candidates: readonly T[],
  count: number,
  keep: readonly T[] = [],
): T[] {
  const chosen = [...keep];
  const left = candidates.filter((one) => !keep.includes(one));
  /** A domain with more of them takes the majority along. */
  const most = Math.floor((count - 1) / 2);
  while (chosen.length < count && left.length > 0) {
    const costs = left.map((one) => costOf(one, chosen, most));
    const best = costs.reduce((least, cost, place) => (isLess(cost, costs[least] ?? []) ? place : least), 0);
    chosen.push(...left.splice(best, 1));
  }
  return chosen;
}

/** Smaller is better, the first difference decides. */
function costOf(one: Placed, chosen: readonly Placed[], most: number): number[] {
  const withIt = (level: 'region' | 'zone') => {
    const name = domainOf(level, one);
    return name === undefined ? 1 : chosen.filter((other) => domainOf(level, other) === name).length + 1;
  };
  const [zone, region] = [withIt('zone'), withIt('region')];
  return [Math.max(0, zone - most), Math.max(0, region - most), region, zone];
}

function isLess(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((value, index) => value !== b[index]);
  return at >= 0 && (a[at] ?? 0) < (b[at] ?? 0);
}
