import { type Span, within, without } from '../archive.ts';
import type { Chain } from '../chain.ts';
import { largest } from '../compare.ts';
import { type Location, type NodesetMember, zoneOf } from '../durability.ts';
import type { Copy } from '../evidence.ts';
import type { Position, ServerId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import { type CloseRecord, closeRecordOf } from '../logletState.ts';
import { containsCommitQuorum, quorumSystem } from '../quorum.ts';
import { liveCopies, liveMembers } from '../reconstruct/candidates.ts';
import type { LogletFacts } from '../reconstruct/facts.ts';
import { givenTail, uncovered } from '../reconstruct/segments.ts';
import { factsOf, type LogSituation, type Situation } from './situation.ts';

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
export function redundancyOf(
  situation: Situation,
  log: LogSituation,
  replace: ReadonlySet<ServerId> = new Set(),
): Redundancy[] {
  const { register } = log;
  if (register === undefined) return [];
  const segments = endedSegments(log, register);
  const held = copiesHeld(segments);
  return segments.map((ended) => {
    const { facts, end } = ended;
    const from = facts.start > register.trimPoint ? facts.start : register.trimPoint;
    // A later copy that ended below the trim point is begun again: a copy has no holes.
    const live = liveCopies(facts).filter(({ state }) => state.later !== true || state.localTail >= from);
    const completions = live.flatMap((copy) => completionOf(copy, { live, from, end }) ?? []);
    const whole = live.filter((copy) => becomesWhole(copy, { completions, from, end, facts }));
    const awaited = mayReturn(situation, log, facts).filter(({ serverId }) => !replace.has(serverId));
    const kept = whole.filter(({ serverId }) => !replace.has(serverId));
    const there = [...kept.map(({ serverId }) => locationOf(situation, serverId)), ...awaited.map(located)];
    const wanted = log.rebuilt.segments.find((one) => one.logletId === facts.logletId)?.copiesWanted ?? 0;
    const record = recordOf(situation, log, { ended, register });
    const lost = givenUp(live, { from, end, facts });
    // Without a record nobody could tell a new store where the segment ends.
    const canCopy =
      from < end && record !== undefined && lost !== undefined && facts.descriptor !== undefined;
    const newCopies = canCopy
      ? place(candidates(situation, log, { facts, live, replace }), { there, wanted, held })
      : [];
    // One that is listed and lost an entry still gives the others.
    const isListed = ({ storeId }: Copy) => facts.laterCopies?.some((one) => one.storeId === storeId);
    const later = live.filter((copy) => copy.state.later && (whole.includes(copy) || isListed(copy)));
    const laterCopies = [
      ...later.map(({ serverId, storeId }) => ({
        serverId,
        storeId,
        location: locationOf(situation, serverId),
      })),
      ...awaited.filter((member) => facts.laterCopies?.includes(member)),
      ...newCopies,
    ].sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
    const short = Math.max(0, wanted - kept.length - newCopies.length);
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

function recordOf(
  situation: Situation,
  log: LogSituation,
  { ended: { facts, next, end }, register }: { readonly ended: Ended; readonly register: Chain },
): CloseRecord | undefined {
  const inRegister = register.segments.find(({ logletId }) => logletId === facts.logletId);
  if (next.descriptor !== undefined) return closeRecordOf(inRegister, next.descriptor);
  // Another copy may have been told the end of a successor that is not in the chain.
  if (facts.close?.successor.logletId === next.logletId) return facts.close;
  if (mayReturn(situation, log, next).length > 0) return undefined;
  // It is gone with its disks, and with them which version installed it. The register's was not an earlier one.
  return closeRecordOf(inRegister, { ...next, start: end, chainVersion: register.version });
}

/** `undefined` when the copy lacks nothing that another one has. */
function completionOf(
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
  segment: Pick<Redundancy, 'completions' | 'from' | 'end' | 'facts'>,
): boolean {
  const planned = segment.completions.find((one) => one.copy === copy);
  const reaches = planned?.missing?.to ?? givenTail(copy.state);
  const { from, end, facts } = segment;
  const unhealed = within({ from, to: end }, copy.state.corrupt ?? []).flatMap((span) =>
    without(span, [...(planned?.damaged ?? []), ...(facts.lost ?? [])]),
  );
  return reaches >= segment.end && unhealed.length === 0;
}

/** `undefined` where these copies lack more than what was given up, or more than a store can list. */
function givenUp(
  live: readonly Copy[],
  { from, end, facts }: Pick<Redundancy, 'from' | 'end' | 'facts'>,
): Span[] | undefined {
  const gaps = uncovered({ from, to: end }, live);
  const isAccepted = gaps.every((gap) => without(gap, facts.lost ?? []).length === 0);
  return isAccepted && gaps.length <= LIMITS.corruptPerCopy ? gaps : undefined;
}

/** Holders that do not answer, and were not retired: one for each server. */
function mayReturn({ servers }: Situation, { rebuilt }: LogSituation, facts: LogletFacts): NodesetMember[] {
  const silent = [...(facts.laterCopies ?? []), ...facts.nodeset].filter(({ serverId, storeId }) => {
    const state = servers.get(serverId)?.state ?? 'unreachable';
    return (state === 'unreachable' || state === 'foreign') && !rebuilt.retired.includes(storeId);
  });
  return [...new Map(silent.reverse().map((member) => [member.serverId, member])).values()];
}

/** Servers that can take a copy now: in service, fenced, and without one. */
function candidates(
  { servers }: Situation,
  { rebuilt }: LogSituation,
  of: {
    readonly facts: LogletFacts;
    readonly live: readonly Copy[];
    readonly replace: ReadonlySet<ServerId>;
  },
): NodesetMember[] {
  const holders = new Set(of.live.map(({ serverId }) => serverId));
  return [...servers.values()].flatMap(({ server: { serverId, location, answer, configured }, state }) => {
    if (state !== 'ok' || answer.kind !== 'answered' || !configured) return [];
    if (holders.has(serverId) || of.replace.has(serverId)) return [];
    const { storeId } = answer.status;
    const isMember = of.facts.nodeset.some((member) => member.storeId === storeId);
    return isMember || rebuilt.retired.includes(storeId) ? [] : [{ serverId, storeId, location }];
  });
}

/** How many of these segments each server has: an empty disk takes over what the one before it held. */
function copiesHeld(segments: readonly Ended[]): Map<ServerId, number> {
  const held = new Map<ServerId, number>();
  for (const { serverId } of segments.flatMap(({ facts }) => liveCopies(facts)))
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

function locationOf({ servers }: Situation, serverId: ServerId): Location {
  return servers.get(serverId)?.server.location ?? '';
}

interface Ended {
  readonly facts: LogletFacts;
  readonly end: Position;
  readonly next: LogletFacts;
}

/** The segments whose end is final and not wholly trimmed: a later one was activated on a commit quorum, or closed. */
export function endedSegments(log: LogSituation, { segments, trimPoint }: Chain): Ended[] {
  const ended: Ended[] = [];
  let isFinal = false;
  for (let place = segments.length - 1; place > 0; place -= 1) {
    const [segment, before] = [segments[place], segments[place - 1]];
    const next = segment && factsOf(log, segment.logletId);
    const facts = before && factsOf(log, before.logletId);
    isFinal ||= (next !== undefined && showsActive(next)) || facts?.close !== undefined;
    if (!isFinal || facts === undefined || next === undefined) continue;
    // An empty one stays: servers may hold what was given up, and have to know that it ends there.
    if (next.start <= trimPoint && facts.start < next.start) continue;
    ended.push({ facts, end: next.start, next });
  }
  return ended.reverse();
}

function showsActive(facts: LogletFacts): boolean {
  if (facts.durability === undefined) return false;
  const active = liveMembers(facts).filter((copy) => copy.state.activatedAt !== undefined);
  const system = quorumSystem(facts.durability, facts.nodeset);
  return containsCommitQuorum(system, new Set(active.map((copy) => copy.serverId)));
}
