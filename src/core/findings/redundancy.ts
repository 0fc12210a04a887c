import { type Span, within, without } from '../archive.ts';
import type { Chain } from '../chain.ts';
import { largest } from '../compare.ts';
import { type Location, type NodesetMember, zoneOf } from '../durability.ts';
import type { Copy } from '../evidence.ts';
import type { Position, ServerId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import { type CloseRecord, toCloseRecord } from '../logletState.ts';
import { containsCommitQuorum, quorumSystem } from '../quorum.ts';
import { liveCopies, liveMembers } from '../reconstruct/candidates.ts';
import type { LogletInfo } from '../reconstruct/logletInfo.ts';
import { givenTail, uncovered } from '../reconstruct/segments.ts';
import { type ClusterState, findLoglet, type LogState } from './clusterState.ts';

/** What would make the copies of one ended segment whole, and what is then still short. */
export interface Redundancy extends Ended {
  /** Where the segment begins by now: what is below was trimmed. */
  readonly from: Position;
  /** Copies that give entries now. */
  readonly live: readonly Copy[];
  /** Tells a store where the segment ends. Absent while only silent servers know the successor. */
  readonly record?: CloseRecord;
  /** What these lack, and others have. */
  readonly completions: readonly Completion[];
  /** Servers that do not hold the segment, and get a copy of it. */
  readonly newCopies: readonly NodesetMember[];
  /** What nobody has, and an operator gave up: new copies go on without it. */
  readonly lost: readonly Span[];
  /** The later copies that the chain names once all this is done. */
  readonly laterCopies: readonly NodesetMember[];
  /** How many whole copies it lacks even then, of those that are awaited or cannot be made. */
  readonly short: number;
}

interface Completion {
  readonly copy: Copy;
  /** Added at its tail. */
  readonly missing?: { readonly from: Position; readonly to: Position };
  /** Replaced: they failed their checksum. */
  readonly damaged: readonly Span[];
}

/**
 * Plans the copies of all ended segments of a log. What cannot return is replaced: a disk that was changed, a store that
 * was retired. What is only silent may return in a minute, and is waited for, unless it is in `replace`. A server in
 * `replace` that answers still gives its copies to others. Pure.
 */
export function planRedundancy(
  state: ClusterState,
  log: LogState,
  replace: ReadonlySet<ServerId> = new Set(),
): Redundancy[] {
  const { register } = log;
  if (register === undefined) return [];
  const segments = endedSegments(log, register);
  const held = copiesHeld(segments);
  return segments.map((ended) => {
    const { info, end } = ended;
    const from = info.start > register.trimPoint ? info.start : register.trimPoint;
    // A later copy that ended below the trim point is begun again: a copy has no holes.
    const live = liveCopies(info).filter(({ state }) => state.later !== true || state.localTail >= from);
    const completions = live.flatMap((copy) => planCompletion(copy, { live, from, end }) ?? []);
    const whole = live.filter((copy) => becomesWhole(copy, { completions, from, end, info }));
    const awaited = mayReturn(state, log, info).filter(({ serverId }) => !replace.has(serverId));
    const retained = whole.filter(({ serverId }) => !replace.has(serverId));
    const there = [...retained.map(({ serverId }) => locationOf(state, serverId)), ...awaited.map(located)];
    const wanted = log.rebuilt.segments.find((one) => one.logletId === info.logletId)?.copiesWanted ?? 0;
    const record = findCloseRecord(state, log, { ended, register });
    const lost = givenUp(live, { from, end, info });
    // Without a record nobody could tell a new store where the segment ends.
    const canCopy = from < end && record !== undefined && lost !== undefined && info.descriptor !== undefined;
    const newCopies = canCopy
      ? place(candidates(state, log, { info, live, replace }), { there, wanted, held })
      : [];
    // One that is listed and lost an entry still gives the others.
    const isListed = ({ storeId }: Copy) => info.laterCopies?.some((one) => one.storeId === storeId);
    const later = live.filter((copy) => copy.state.later && (whole.includes(copy) || isListed(copy)));
    const laterCopies = [
      ...later.map(({ serverId, storeId }) => ({
        serverId,
        storeId,
        location: locationOf(state, serverId),
      })),
      ...awaited.filter((member) => info.laterCopies?.includes(member)),
      ...newCopies,
    ].sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
    const short = Math.max(0, wanted - retained.length - newCopies.length);
    return {
      ...ended,
      from,
      live,
      completions,
      newCopies,
      lost: lost ?? [],
      laterCopies,
      short,
      ...(record && { record }),
    };
  });
}

function findCloseRecord(
  state: ClusterState,
  log: LogState,
  { ended: { info, next, end }, register }: { readonly ended: Ended; readonly register: Chain },
): CloseRecord | undefined {
  const inRegister = register.segments.find(({ logletId }) => logletId === info.logletId);
  if (next.descriptor !== undefined) return toCloseRecord(inRegister, next.descriptor);
  // Another copy may have been told the end of a successor that is not in the chain.
  if (info.close?.successor.logletId === next.logletId) return info.close;
  if (mayReturn(state, log, next).length > 0) return undefined;
  // It is gone with its disks, and with them which version installed it. The register's was not an earlier one.
  return toCloseRecord(inRegister, { ...next, start: end, chainVersion: register.version });
}

/** `undefined` when the copy lacks nothing that another one has. */
function planCompletion(
  copy: Copy,
  { live, from, end }: { readonly live: readonly Copy[]; readonly from: Position; readonly end: Position },
): Completion | undefined {
  const { localTail, firstHeld, corrupt = [] } = copy.state;
  const others = live.filter((one) => one !== copy);
  const damaged = within({ from: largest(firstHeld, from), to: end }, corrupt).flatMap((span) =>
    without(span, uncovered(span, others)),
  );
  // It can grow only as far as the others follow without a hole, but for what it was begun without.
  const gaps = localTail < end ? uncovered({ from: localTail, to: end }, others) : [];
  const [gap] = gaps.flatMap((one) => without(one, corrupt));
  const reach = gap === undefined ? end : gap.from;
  // One that was closed by a successor which a recovery left out takes nothing beyond that end, for good.
  const { close } = copy.state;
  const to = close !== undefined && close.end < reach ? close.end : reach;
  if (localTail >= to) return damaged.length === 0 ? undefined : { copy, damaged };
  return { copy, missing: { from: localTail, to }, damaged };
}

/** Whether it holds all of the segment, or will once it is completed. */
export function becomesWhole(
  copy: Copy,
  segment: Pick<Redundancy, 'completions' | 'from' | 'end' | 'info'>,
): boolean {
  const planned = segment.completions.find((one) => one.copy === copy);
  const reaches = planned?.missing?.to ?? givenTail(copy.state);
  const { from, end, info } = segment;
  const unhealed = within({ from, to: end }, copy.state.corrupt ?? []).flatMap((span) =>
    without(span, [...(planned?.damaged ?? []), ...(info.lost ?? [])]),
  );
  return reaches >= segment.end && unhealed.length === 0;
}

/** `undefined` where these copies lack more than what was given up, or more than a store can list. */
function givenUp(
  live: readonly Copy[],
  { from, end, info }: Pick<Redundancy, 'from' | 'end' | 'info'>,
): Span[] | undefined {
  const gaps = uncovered({ from, to: end }, live);
  const isAccepted = gaps.every((gap) => without(gap, info.lost ?? []).length === 0);
  return isAccepted && gaps.length <= LIMITS.corruptPerCopy ? gaps : undefined;
}

/** Holders that do not answer, and were not retired: one for each server. */
function mayReturn({ servers }: ClusterState, { rebuilt }: LogState, info: LogletInfo): NodesetMember[] {
  const silent = [...(info.laterCopies ?? []), ...info.nodeset].filter(({ serverId, storeId }) => {
    const state = servers.get(serverId)?.state ?? 'unreachable';
    return (state === 'unreachable' || state === 'foreign') && !rebuilt.retired.includes(storeId);
  });
  return [...new Map(silent.reverse().map((member) => [member.serverId, member])).values()];
}

/** Servers that can take a copy now: in service, fenced, and without one. */
function candidates(
  { servers }: ClusterState,
  { rebuilt }: LogState,
  of: {
    readonly info: LogletInfo;
    readonly live: readonly Copy[];
    readonly replace: ReadonlySet<ServerId>;
  },
): NodesetMember[] {
  const holders = new Set(of.live.map(({ serverId }) => serverId));
  return [...servers.values()].flatMap(({ server: { serverId, location, answer, configured }, state }) => {
    if (state !== 'ok' || answer.kind !== 'answered' || !configured) return [];
    if (holders.has(serverId) || of.replace.has(serverId)) return [];
    const { storeId } = answer.status;
    const isMember = of.info.nodeset.some((member) => member.storeId === storeId);
    return isMember || rebuilt.retired.includes(storeId) ? [] : [{ serverId, storeId, location }];
  });
}

/** How many of these segments each server has: an empty disk takes over what the one before it held. */
function copiesHeld(segments: readonly Ended[]): Map<ServerId, number> {
  const held = new Map<ServerId, number>();
  for (const { serverId } of segments.flatMap(({ info }) => liveCopies(info)))
    held.set(serverId, (held.get(serverId) ?? 0) + 1);
  return held;
}

/** Each copy into the zone that has the fewest; there, on the server that has the fewest. */
function place(
  candidates: readonly NodesetMember[],
  need: {
    readonly there: readonly Location[];
    readonly wanted: number;
    /** Counted on, from segment to segment. */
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
      .sort(
        (a, b) =>
          inZone(a.location) - inZone(b.location) || load(a) - load(b) || (a.serverId < b.serverId ? -1 : 1),
      );
    if (next === undefined) break;
    chosen.push(next);
    need.held.set(next.serverId, load(next) + 1);
  }
  return chosen;
}

function located({ location }: NodesetMember): Location {
  return location;
}

function locationOf({ servers }: ClusterState, serverId: ServerId): Location {
  return servers.get(serverId)?.server.location ?? '';
}

interface Ended {
  readonly info: LogletInfo;
  readonly end: Position;
  readonly next: LogletInfo;
}

/** The segments whose end is final and not wholly trimmed: a later one was activated on a commit quorum, or closed. */
export function endedSegments(log: LogState, { segments, trimPoint }: Chain): Ended[] {
  const ended: Ended[] = [];
  let isFinal = false;
  for (let index = segments.length - 1; index > 0; index -= 1) {
    const [segment, before] = [segments[index], segments[index - 1]];
    const next = segment && findLoglet(log, segment.logletId);
    const info = before && findLoglet(log, before.logletId);
    isFinal ||= (next !== undefined && showsActive(next)) || info?.close !== undefined;
    if (!isFinal || info === undefined || next === undefined) continue;
    // An empty one stays: servers may hold what was given up, and have to know that it ends there.
    if (next.start <= trimPoint && info.start < next.start) continue;
    ended.push({ info, end: next.start, next });
  }
  return ended.reverse();
}

function showsActive(info: LogletInfo): boolean {
  if (info.durability === undefined) return false;
  const active = liveMembers(info).filter((copy) => copy.state.activatedAt !== undefined);
  const system = quorumSystem(info.durability, info.nodeset);
  return containsCommitQuorum(system, new Set(active.map((copy) => copy.serverId)));
}
