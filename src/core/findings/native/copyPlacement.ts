import { type Location, type NodesetMember, zoneOf } from '../../durability.ts';
import type { Copy } from '../../evidence.ts';
import type { ServerId } from '../../ids.ts';
import { isEnsemble } from '../../native/logletKinds.ts';
import { isRefillable } from '../../native/logletState.ts';
import { liveCopies } from '../../native/reconstruct/candidates.ts';
import type { LogletInfo } from '../../native/reconstruct/logletInfo.ts';
import type { ClusterState, LogState } from './clusterState.ts';

/** Returns the servers that can take a copy now: they are in service, are fenced, and hold no copy yet. */
export function candidates(
  { servers }: ClusterState,
  { rebuilt }: LogState,
  of: {
    readonly info: LogletInfo;
    readonly stripe: number | undefined;
    readonly live: readonly Copy[];
    readonly replace: ReadonlySet<ServerId>;
  },
): NodesetMember[] {
  const holders = new Set(of.live.map(({ serverId }) => serverId));
  return [...servers.values()].flatMap(({ server: { serverId, location, answer, configured }, state }) => {
    if (state !== 'ok' || answer.kind !== 'answered' || !configured) return [];
    if (isEnsemble(answer.status)) return [];
    if (holders.has(serverId) || of.replace.has(serverId)) return [];
    const { storeId } = answer.status;
    const member = of.info.nodeset.find((one) => one.storeId === storeId);
    // A member lacks the loglet if its disk was put back from an older copy. Readers expect its own stripe there.
    const mayHold =
      answer.damaged.length > 0 ||
      of.info.copies.some((copy) => copy.storeId === storeId && !isRefillable(copy.state));
    if (member !== undefined && (mayHold || member.stripe !== of.stripe)) return [];
    return rebuilt.retired.includes(storeId) ? [] : [{ serverId, storeId, location }];
  });
}

/**
 * Counts the segments that each server holds, so that an empty replacement disk takes over the copies of its
 * predecessor.
 */
export function copiesHeld(segments: readonly { readonly info: LogletInfo }[]): Map<ServerId, number> {
  const held = new Map<ServerId, number>();
  for (const { serverId } of segments.flatMap(({ info }) => liveCopies(info)))
    held.set(serverId, (held.get(serverId) ?? 0) + 1);
  return held;
}

/**
 * Places each copy in the zone with the fewest copies, and within that zone on the server with the fewest.
 */
export function place(
  candidates: readonly NodesetMember[],
  need: {
    readonly there: readonly Location[];
    readonly wanted: number;
    /** Updated by each call, so that the counts carry over from segment to segment. */
    readonly held: Map<ServerId, number>;
  },
): NodesetMember[] {
  const chosen: NodesetMember[] = [];
  const inZone = (location: Location): number =>
    [...need.there, ...chosen.map(located)].filter((one) => zoneOf(one) === zoneOf(location)).length;
  const load = ({ serverId }: NodesetMember): number => need.held.get(serverId) ?? 0;
  while (need.there.length + chosen.length < need.wanted) {
    const [next] = candidates
      .filter((one) => !chosen.includes(one))
      .sort((a, b) => inZone(a.location) - inZone(b.location) || load(a) - load(b) || byServer(a, b));
    if (next === undefined) break;
    chosen.push(next);
    need.held.set(next.serverId, load(next) + 1);
  }
  return chosen;
}

export function located({ location }: NodesetMember): Location {
  return location;
}

export function locationOf({ servers }: ClusterState, serverId: ServerId): Location {
  return servers.get(serverId)?.server.location ?? '';
}

export function byServer(a: NodesetMember, b: NodesetMember): number {
  return a.serverId < b.serverId ? -1 : 1;
}
