import {
  canHostSuccessor,
  type Location,
  type NodesetMember,
  type SuccessorRule,
  zoneOf,
} from '../durability.ts';
import type { Observation, ObservedServer } from '../evidence.ts';
import type { ServerId, StoreId } from '../ids.ts';
import { once } from './reconstruct/order.ts';

/**
 * Where servers were when they may have hosted a loglet that we have not seen (protocol §5, the
 * configuration).
 *
 * Example: a rule requires two zones, and the log fails over to zones b and c. Both zones are lost, and their
 * servers are replaced in zone d. By today's locations these servers are in one zone, and cannot have hosted
 * that loglet. A proof therefore takes a location only from a nodeset that recorded it.
 */
export interface RecordedLocation {
  readonly location: Location;
  /** The server's stores for which a nodeset has recorded the zone. */
  readonly stores: ReadonlySet<StoreId>;
}

export type RecordedLocations = Pick<ReadonlyMap<ServerId, RecordedLocation>, 'get'>;

export const NO_LOCATIONS: RecordedLocations = new Map();

/** The evidence is searched on first use, because most rules do not mention zones. */
export function recordedLocations(observation: Observation): RecordedLocations {
  return { get: (serverId) => findLocations(observation).get(serverId) };
}

/** A server that is known to have moved is left out, because nothing shows when it moved. */
const findLocations = once((observation: Observation): ReadonlyMap<ServerId, RecordedLocation> => {
  const found = new Map<ServerId, { location: Location; stores: Set<StoreId> }>();
  const moved = new Set<ServerId>();
  for (const nodeset of listNodesets(observation))
    for (const { serverId, storeId, location } of nodeset) {
      const known = found.get(serverId) ?? { location, stores: new Set() };
      if (zoneOf(known.location) !== zoneOf(location)) moved.add(serverId);
      known.stores.add(storeId);
      found.set(serverId, known);
    }
  for (const server of observation.servers) {
    const known = found.get(server.serverId);
    if (known !== undefined && (moved.has(server.serverId) || isElsewhereToday(server, known)))
      found.delete(server.serverId);
  }
  return found;
});

function listNodesets({ servers, chains }: Observation): Set<readonly NodesetMember[]> {
  const nodesets = new Set<readonly NodesetMember[]>();
  for (const { chain } of chains) for (const { nodeset } of chain.segments) nodesets.add(nodeset);
  for (const { answer } of servers)
    for (const { descriptor, close } of answer.kind === 'answered' ? answer.loglets : []) {
      nodesets.add(descriptor.nodeset);
      for (const { nodeset } of descriptor.lineage) nodesets.add(nodeset);
      if (close !== undefined) nodesets.add(close.successor.nodeset);
    }
  return nodesets;
}

/**
 * Today's location can cast doubt on a record, but never replace it. The location of a replacement disk says
 * nothing about the recorded disk.
 */
function isElsewhereToday(
  { location, configured, answer }: ObservedServer,
  known: RecordedLocation,
): boolean {
  const differs = (today: Location) => zoneOf(today) !== zoneOf(known.location);
  if (answer.kind === 'silent' || answer.kind === 'other cluster') return configured && differs(location);
  return known.stores.has(answer.status.storeId) && differs(answer.status.location);
}

/** What is known about the time at which a successor could have been placed. */
export interface AtTheTime {
  readonly locations: RecordedLocations;
  /** The stores that already existed then. A record of a later disk does not locate an earlier one. */
  readonly oldStores: Pick<ReadonlySet<StoreId>, 'has'>;
}

/**
 * Whether these servers may have hosted a successor under one of the rules. A server whose location at the
 * time is unknown counts as a region and a zone of its own.
 */
export function mayHaveHosted(
  rules: readonly SuccessorRule[],
  servers: readonly { readonly serverId: ServerId }[],
  { locations, oldStores }: AtTheTime,
): boolean {
  const isLocated = rules.some(dependsOnLocations);
  const located = servers.map(({ serverId }) => {
    const recorded = isLocated ? locations.get(serverId) : undefined;
    const isKnown = recorded !== undefined && [...recorded.stores].some((store) => oldStores.has(store));
    // A real location cannot contain a space.
    return { serverId, location: isKnown ? recorded.location : `unknown ${serverId}/unknown` };
  });
  return canHostSuccessor(rules, located);
}

/** Like `mayHaveHosted`, if the servers may have been in any zones. */
export function mayHaveHostedAnywhere(
  rules: readonly SuccessorRule[],
  servers: readonly { readonly serverId: ServerId }[],
): boolean {
  return mayHaveHosted(rules, servers, { locations: NO_LOCATIONS, oldStores: new Set() });
}

export function dependsOnLocations({ minZones, durability }: SuccessorRule): boolean {
  return minZones > 1 || durability.kind === 'spread' || durability.kind === 'scopes';
}
