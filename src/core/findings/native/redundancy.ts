import { type Span, within, without } from '../../archive.ts';
import { largest, smallest, sumBy } from '../../compare.ts';
import type { NodesetMember } from '../../durability.ts';
import type { Copy } from '../../evidence.ts';
import type { Position, ServerId } from '../../ids.ts';
import { LIMITS } from '../../limits.ts';
import { type Chain, findSegment } from '../../native/chain.ts';
import type { LogletKind } from '../../native/descriptor.ts';
import { isOnEnsemble } from '../../native/ensemble.ts';
import { isHosted } from '../../native/logletKinds.ts';
import { type CloseRecord, isRefillable, toCloseRecord } from '../../native/logletState.ts';
import { isActiveOnQuorum, liveCopies, liveMembers } from '../../native/reconstruct/candidates.ts';
import { findKind, isMemberStore, type LogletInfo } from '../../native/reconstruct/logletInfo.ts';
import {
  copiesOffEnsemble,
  givenTail,
  hasPositions,
  isEmptyAndDescribed,
  type StripeInfo,
  splitByStripe,
  toLaterCopy,
  uncovered,
} from '../../native/reconstruct/segments.ts';
import { ownPart, ownSpans } from '../../native/stripes.ts';
import { type ClusterState, findLoglet, findVerdict, type LogState } from './clusterState.ts';
import { countConfiguredCopies } from './configuredCopies.ts';
import { byServer, candidates, copiesHeld, located, locationOf, place } from './copyPlacement.ts';

/**
 * The plan that restores the copies of one ended segment, and the number of copies that are still missing
 * afterwards.
 */
export interface Redundancy extends EndedSegment {
  /** The current start of the segment. Positions below it were trimmed. */
  readonly from: Position;
  /** The copies that can serve entries now. */
  readonly live: readonly Copy[];
  /** Tells a store where the segment ends. Absent while only unreachable servers know the successor. */
  readonly record?: CloseRecord;
  /** The entries that live copies lack and that other copies can supply. */
  readonly completions: readonly Completion[];
  /** Servers that do not hold the segment, and get a copy of it. */
  readonly newCopies: readonly NodesetMember[];
  /**
   * Positions that no server holds and that an operator gave up. New copies are made without them. The key is
   * the stripe of the copies, if they have one.
   */
  readonly lost: ReadonlyMap<number | undefined, readonly Span[]>;
  /** The later copies that the chain lists once the plan is applied. */
  readonly laterCopies: readonly NodesetMember[];
  /**
   * The number of complete copies still missing afterwards, because their servers are awaited or no copy can
   * be made.
   */
  readonly short: number;
  /** Set if the segment is read from the repository, and will no longer need it. This is its original kind. */
  readonly restored?: LogletKind;
}

interface Completion {
  readonly copy: Copy;
  /** The positions to append at the copy's tail. */
  readonly missing?: Span;
  /** The positions to replace, because they failed their checksum. */
  readonly damaged: readonly Span[];
}

/**
 * Plans the copies of all ended segments of a log. This function is pure.
 *
 * A copy is replaced if it cannot return, because its disk was replaced or its store was retired. An
 * unreachable server may return soon, so the plan waits for it unless it is in `replace`. A server in
 * `replace` that answers is still used as a source.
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
    // A store has one copy of a loglet, so a server that holds one stripe cannot take another.
    const taken = new Set<ServerId>();
    const stripes = splitByStripe(ended.info).map((info) => {
      const plan = planStripe({ state, log, register, replace, held, taken }, { ...ended, info }, ended.info);
      for (const { serverId } of plan.newCopies) taken.add(serverId);
      return plan;
    });
    const plan = combine(ended.info, stripes);
    const isRestored = ended.info.archive !== undefined && stripes.every(({ isOnServers }) => isOnServers);
    return isRestored ? { ...plan, restored: findOriginalKind(state, ended.info) } : plan;
  });
}

/** An archived segment does not record its kind, but an ensemble holds only loglets of its own kind. */
function findOriginalKind({ servers }: ClusterState, info: LogletInfo): LogletKind {
  const [member] = info.nodeset;
  return (member && servers.get(member.serverId)?.server.kind) ?? findKind(info);
}

function combine(info: LogletInfo, stripes: readonly Redundancy[]): Redundancy {
  const [first] = stripes;
  if (first === undefined) throw new Error(`loglet ${info.logletId} has no nodeset`);
  if (stripes.length === 1) return first;
  return {
    ...first,
    info,
    live: stripes.flatMap(({ live }) => live),
    completions: stripes.flatMap(({ completions }) => completions),
    newCopies: stripes.flatMap(({ newCopies }) => newCopies),
    lost: new Map(stripes.flatMap(({ lost }) => [...lost])),
    laterCopies: stripes.flatMap(({ laterCopies }) => laterCopies).sort(byServer),
    short: sumBy(stripes, ({ short }) => short),
  };
}

interface StripeInput {
  readonly state: ClusterState;
  readonly log: LogState;
  readonly register: Chain;
  readonly replace: ReadonlySet<ServerId>;
  readonly held: Map<ServerId, number>;
  /** The servers that already get a copy of another stripe. */
  readonly taken: ReadonlySet<ServerId>;
}

/**
 * Plans the copies of one stripe of `loglet`, or of the whole loglet unless its stripes have separate
 * nodesets.
 */
function planStripe(
  input: StripeInput,
  ended: EndedSegment & { readonly info: StripeInfo },
  loglet: LogletInfo,
): Redundancy & { readonly isOnServers: boolean } {
  const { state, log, register, replace, held, taken } = input;
  const { info, end } = ended;
  const from = largest(info.start, register.trimPoint);
  // A later copy that ends below the trim point is started again, because a copy cannot have holes.
  const live = liveCopies(info).filter(({ state }) => !isRefillable(state) || state.localTail >= from);
  const completions = live.flatMap((copy) => planCompletion(copy, { live, from, end, info }) ?? []);
  const whole = live.filter((copy) => becomesWhole(copy, { completions, from, end, info }));
  const awaited = mayReturn(state, log, info).filter(({ serverId }) => !replace.has(serverId));
  const retained = whole.filter(({ serverId }) => !replace.has(serverId));
  const wanted = countWanted(input, info);
  const record = findCloseRecord(state, log, { ended, register });
  const lost = givenUp(live, { from, end, info });
  // Without a close record, a new store cannot learn where the segment ends.
  const isEmpty = !hasPositions(info, { from, to: end });
  const hasSource = live.length > 0 || (info.archived?.spans.length ?? 0) > 0;
  const isNeeded = !isEmpty || isEmptyAndDescribed(info, { from, to: end });
  const canCopy = isNeeded && hasSource && record !== undefined && lost !== undefined;
  // An unfinished copy may have stopped at entries that were given up since. It must be told to skip them.
  const resumed = live
    .filter(
      (copy) =>
        canCopy &&
        isRefillable(copy.state) &&
        copy.state.localTail < end &&
        !whole.includes(copy) &&
        !replace.has(copy.serverId),
    )
    .map((copy) => toLaterCopy(copy, locationOf(state, copy.serverId)));
  // An operator who restores a segment has stopped waiting for its servers.
  const expected = info.archive === undefined ? [...resumed, ...awaited] : resumed;
  const there = [...retained.map(({ serverId }) => locationOf(state, serverId)), ...expected.map(located)];
  const stripe = info.stripe?.index;
  const holding = [...live, ...liveCopies(loglet).filter((copy) => copy.state.stripe?.index !== stripe)];
  const free = canCopy ? candidates(state, log, { info: loglet, stripe, live: holding, replace }) : [];
  const unused = free.filter(({ serverId }) => !taken.has(serverId));
  const configured = isEmpty ? 0 : countConfiguredCopies(state, loglet, replace);
  const limit = Math.min(Math.max(wanted, configured), there.length + countShare(info, unused.length));
  const placed = place(unused, { there, wanted: limit, held }).map((member) =>
    stripe === undefined ? member : { ...member, stripe },
  );
  const newCopies = [...resumed, ...placed];
  // A listed copy that has lost an entry stays listed, because it still serves its other entries.
  const isListed = ({ storeId }: Copy) => info.laterCopies?.some((one) => one.storeId === storeId);
  const later = live.filter((copy) => copy.state.later && (whole.includes(copy) || isListed(copy)));
  const laterCopies = [
    ...later.map((copy) => toLaterCopy(copy, locationOf(state, copy.serverId))),
    ...awaited.filter((member) => info.laterCopies?.includes(member)),
    ...newCopies,
  ]
    .filter(({ storeId }) => !isMemberStore(loglet, storeId))
    .sort(byServer);
  const short =
    isEmpty && info.stripe !== undefined ? 0 : Math.max(0, wanted - retained.length - newCopies.length);
  return {
    ...ended,
    from,
    live,
    completions,
    newCopies,
    lost: new Map([[stripe, lost ?? []]]),
    laterCopies,
    short,
    isOnServers: lost !== undefined && (isEmpty || !hasSource || whole.length + newCopies.length > 0),
    ...(record && { record }),
  };
}

function countWanted({ state, log, register, replace }: StripeInput, info: LogletInfo): number {
  const isLeavingEnsemble =
    info.archive === undefined
      ? isOnEnsemble(info) && info.nodeset.some(({ serverId }) => replace.has(serverId))
      : isHosted({ kind: findOriginalKind(state, info) }) && liveMembers(info).length === 0;
  return isLeavingEnsemble
    ? copiesOffEnsemble(info, register)
    : (findVerdict(log, info.logletId)?.copiesWanted ?? 0);
}

/** Every stripe of a restored segment needs a first copy, so a stripe leaves servers for the stripes after it. */
function countShare({ archive, stripe }: StripeInfo, free: number): number {
  return archive === undefined || stripe === undefined
    ? free
    : Math.ceil(free / (stripe.count - stripe.index));
}

/** The parts of a span that neither these copies nor the segment's archive can supply. */
function unavailable(span: Span, copies: readonly Copy[], { archived }: LogletInfo): Span[] {
  return uncovered(span, copies).flatMap((gap) => without(gap, archived?.spans ?? []));
}

function findCloseRecord(
  state: ClusterState,
  log: LogState,
  { ended: { info, next, end }, register }: { readonly ended: EndedSegment; readonly register: Chain },
): CloseRecord | undefined {
  const inRegister = findSegment(register, info.logletId);
  if (next.descriptor !== undefined) return toCloseRecord(inRegister, next.descriptor);
  // A copy's close record may name a successor that is not in the chain, so check the successor.
  if (info.close?.successor.logletId === next.logletId) return info.close;
  if (info.archive === undefined && mayReturn(state, log, next).length > 0) return undefined;
  // The successor's disks are out of reach, so the chain version that installed it is unknown. Use the
  // register's version, which is at least as high.
  return toCloseRecord(inRegister, { ...next, start: end, chainVersion: register.version });
}

/**
 * Plans how to complete a copy from the other copies. Returns `undefined` if they have no entry that it
 * lacks.
 */
function planCompletion(
  copy: Copy,
  { live, from, end, info }: Pick<Redundancy, 'live' | 'from' | 'end' | 'info'>,
): Completion | undefined {
  const { localTail, firstHeld, corrupt = [] } = copy.state;
  const others = live.filter((one) => one !== copy);
  const damaged = within({ from: largest(firstHeld, from), to: end }, corrupt).flatMap((span) =>
    without(span, unavailable(span, others, info)),
  );
  // The copy can grow only up to the first position that no other copy holds. Positions that were already
  // lost when the copy was created do not stop it.
  const gaps = localTail < end ? unavailable({ from: localTail, to: end }, others, info) : [];
  const [gap] = gaps.flatMap((one) => without(one, corrupt));
  const reach = gap === undefined ? end : gap.from;
  // A copy never accepts entries beyond its close record, even if a recovery left out the successor that
  // closed it.
  const to = smallest(reach, copy.state.close?.end ?? reach);
  if (localTail >= to) return damaged.length === 0 ? undefined : { copy, damaged };
  return { copy, missing: { from: localTail, to }, damaged };
}

/** Reports whether a copy holds the whole segment, or will once it is completed. */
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
  return reaches >= segment.end && ownSpans(unhealed, copy.state).length === 0;
}

/**
 * Returns the gaps in these copies. Returns `undefined` if a gap was not given up, or if there are more gaps
 * than a store can list.
 */
function givenUp(
  live: readonly Copy[],
  { from, end, info }: Pick<Redundancy, 'from' | 'end'> & { readonly info: StripeInfo },
): Span[] | undefined {
  const gaps = unavailable({ from, to: end }, live, info);
  // Earlier releases left restored positions marked as lost. They must not be skipped during an outage.
  const unexamined = info.archived?.unreachable === undefined ? [] : (info.archive?.spans ?? []);
  if (gaps.some((gap) => within(gap, unexamined).length > 0)) return undefined;
  const isAccepted = gaps
    .flatMap((gap) => without(gap, info.lost ?? []))
    .every((gap) => ownPart(gap, info.start, info.stripe).length === 0);
  return isAccepted && gaps.length <= LIMITS.corruptPerCopy ? gaps : undefined;
}

/** Returns the holders that are unreachable and not retired, with one entry for each server. */
function mayReturn({ servers }: ClusterState, { rebuilt }: LogState, info: LogletInfo): NodesetMember[] {
  const silent = [...(info.laterCopies ?? []), ...info.nodeset].filter(({ serverId, storeId }) => {
    const state = servers.get(serverId)?.state ?? 'unreachable';
    return (state === 'unreachable' || state === 'foreign') && !rebuilt.retired.includes(storeId);
  });
  return [...new Map(silent.reverse().map((member) => [member.serverId, member])).values()];
}

interface EndedSegment {
  readonly info: LogletInfo;
  readonly end: Position;
  readonly next: LogletInfo;
}

/**
 * Returns the segments that are not entirely trimmed and whose end is final. An end is final once the segment
 * or a later one was closed or restored, or a later one was activated on a commit quorum.
 */
export function endedSegments(log: LogState, { segments, trimPoint }: Chain): EndedSegment[] {
  const ended: EndedSegment[] = [];
  let isFinal = false;
  for (let index = segments.length - 1; index > 0; index -= 1) {
    const [segment, before] = [segments[index], segments[index - 1]];
    const next = segment && findLoglet(log, segment.logletId);
    const info = before && findLoglet(log, before.logletId);
    isFinal ||= (next !== undefined && isActiveOnQuorum(next)) || info?.close !== undefined;
    isFinal ||= before?.archive !== undefined;
    if (!isFinal || info === undefined || next === undefined) continue;
    // An empty segment is kept: servers may hold entries that were given up, and must learn where the segment
    // ends.
    if (next.start <= trimPoint && info.start < next.start) continue;
    ended.push({ info, end: next.start, next });
  }
  return ended.reverse();
}
