import { z } from 'zod';
import {
  canHostSuccessor,
  type Durability,
  type NodesetMember,
  type SuccessorRule,
  zoneOf,
} from '../durability.ts';
import type { ServerId } from '../ids.ts';
import { mayHaveHosted } from '../native/pastLocations.ts';
import {
  containsCommitQuorum,
  isSealQuorum,
  lossesUntilUnsealable,
  type QuorumSystem,
  quorumSystem,
} from '../quorum.ts';
import { byDomain, domainOf, isIn, isLost, type Loss, type ServerLocation } from './losses.ts';

/** The numbers of regions, zones and servers that may all be lost at the same time. */
export interface Tolerance {
  readonly region: number;
  readonly zone: number;
  readonly server: number;
}

/**
 * Yields each way to lose the tolerated number of whole regions and zones. Smaller losses are skipped,
 * because they are never worse. The caller chooses which of the servers in `left` are lost in addition.
 */
export function* toleratedDomains<T extends ServerLocation>(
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

/** Yields every combination of `count` names, or all names if there are no more than `count`. */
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

/**
 * Finds a tolerated loss that leaves the loglet unsealable, so that acknowledged entries may exist only on
 * lost servers.
 */
export function toleratedDataLoss(
  { nodeset, durability }: Pick<PlacedLoglet, 'nodeset' | 'durability'>,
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

/**
 * Picks `count` servers whose loss makes the loglet unsealable. At each step, there is always a server whose
 * loss reduces the remaining margin by one.
 */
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

/**
 * Finds a tolerated loss after which the remaining servers cannot host a successor. Appends then stop with
 * the next failure, if not earlier.
 */
export function toleratedHostLoss(
  { nextRules, universe }: Pick<PlacedLoglet, 'nextRules' | 'universe'>,
  tolerance: Tolerance,
): readonly Loss[] | undefined {
  const named = new Set(
    nextRules.flatMap(({ durability: d }) => (d.kind === 'any-of' ? d.quorums.flat() : [])),
  );
  for (const { losses, left } of toleratedDomains(universe, tolerance)) {
    // Try two orders: losing the only server of a zone loses the zone, and losing a server that an `any-of`
    // policy names breaks the policy.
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

/** Finds a tolerated loss after which a majority of the MetaStore's members is not certain to survive. */
export function toleratedQuorumLoss(
  members: readonly ServerLocation[],
  tolerance: Tolerance,
): readonly Loss[] | undefined {
  for (const { losses, left } of toleratedDomains(members, tolerance)) {
    // Lose members with a known location first, because the others may already be lost with the domains.
    const placedFirst = [...left].sort((a, b) => Number(!a.location) - Number(!b.location));
    const names = placedFirst.slice(0, tolerance.server).map(({ id }) => id);
    const all: readonly Loss[] = [...losses, { level: 'server', names }];
    if (quorumAfter(members, all) !== 'kept') return all;
  }
  return undefined;
}

/** A loglet that accepts appends, and the locations of the servers on which the log could continue. */
export interface PlacedLoglet {
  readonly nodeset: readonly NodesetMember[];
  readonly durability: Durability;
  readonly sequencer?: ServerId;
  /** The servers that run the sequencers of a striped loglet. Appends need all of them. */
  readonly stripes?: readonly ServerId[];
  readonly nextRules: readonly SuccessorRule[];
  /** All LogServers. */
  readonly universe: readonly PlacedServer[];
}

export interface PlacedServer extends ServerLocation {
  readonly id: ServerId;
  readonly location: string;
}

/**
 * The state of a log after some LogServers are lost. No other failure is assumed, and the MetaStore is judged
 * separately.
 */
export const logletOutcomeSchema = z.object({
  /**
   * Whether no acknowledged entry exists only on lost servers, and the survivors can seal. For every policy
   * these two conditions are equivalent (protocol §2).
   */
  sealable: z.boolean(),
  /** Whether the survivors can form the nodeset of an admissible successor. */
  canHost: z.boolean(),
  appends: z.enum(['go on', 'go on after a reconfiguration', 'stop']),
  /** Whether a rebuild would be proven if the MetaStore and the repository were lost too. */
  rebuildProven: z.boolean(),
});

export function judgeLoglet(
  loglet: PlacedLoglet,
  lost: ReadonlySet<ServerId>,
): z.infer<typeof logletOutcomeSchema> {
  const { nodeset, durability, sequencer, stripes = [], nextRules, universe } = loglet;
  const system = quorumSystem(durability, nodeset);
  const left = new Set(system.members.filter((id) => !lost.has(id)));
  const sealable = isSealQuorum(system, left);
  const canHost = canHostSuccessor(nextRules, universe.filter(({ id }) => !lost.has(id)).map(member));
  const commits = containsCommitQuorum(system, left);
  const isUntouched =
    commits && sequencer !== undefined && ![sequencer, ...stripes].some((id) => lost.has(id));
  const moves = sealable && canHost ? 'go on after a reconfiguration' : 'stop';
  // Only the nodeset is certain to record where its servers were.
  const couldHide = mayHaveHosted(nextRules, universe.filter(({ id }) => lost.has(id)).map(member), {
    locations: new Map(
      nodeset.map(({ serverId, storeId, location }) => [serverId, { location, stores: new Set([storeId]) }]),
    ),
    oldStores: new Set(nodeset.map(({ storeId }) => storeId)),
  });
  return {
    sealable,
    canHost,
    appends: isUntouched ? 'go on' : moves,
    // Either the loglet is active on a commit quorum, or the lost servers cannot host an unseen successor
    // (protocol §5).
    rebuildProven: commits || (sealable && !couldHide),
  };
}

function member({ id, location }: PlacedServer) {
  return { serverId: id, location };
}

/**
 * Reports whether the policy no longer guarantees that every entry of a sealed segment has a surviving copy.
 */
export function isSegmentAtRisk(
  { nodeset, durability }: Pick<PlacedLoglet, 'nodeset' | 'durability'>,
  lost: ReadonlySet<ServerId>,
): boolean {
  const system = quorumSystem(durability, nodeset);
  return !isSealQuorum(system, new Set(system.members.filter((id) => !lost.has(id))));
}

/** Whether a majority of the MetaStore's members is left. */
type MemberQuorum = 'kept' | 'lost' | 'unknown';

export function quorumAfter(members: readonly ServerLocation[], losses: readonly Loss[]): MemberQuorum {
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
 * Chooses `count` members for a MetaStore, so that the failure of any one region or zone loses as few as
 * possible. The members in `keep` are always chosen, wherever they are. Ties follow the order of
 * `candidates`.
 */
export function chooseMembers<T extends ServerLocation>(
  candidates: readonly T[],
  count: number,
  keep: readonly T[] = [],
): T[] {
  const chosen = [...keep];
  const left = candidates.filter((one) => !keep.includes(one));
  /** If one domain has more members than this, its failure loses the majority. */
  const most = Math.floor((count - 1) / 2);
  while (chosen.length < count && left.length > 0) {
    const costs = left.map((one) => costOf(one, chosen, most));
    const best = costs.reduce((least, cost, place) => (isLess(cost, costs[least] ?? []) ? place : least), 0);
    chosen.push(...left.splice(best, 1));
  }
  return chosen;
}

/** Costs are compared lexicographically, and smaller is better. */
function costOf(one: ServerLocation, chosen: readonly ServerLocation[], most: number): number[] {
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
