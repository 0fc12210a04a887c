import { type Span, union, within, without } from '../../archive.ts';
import { ascending, largest, smallest } from '../../compare.ts';
import type { Durability, Location, NodesetMember, SuccessorRule } from '../../durability.ts';
import type { Copy, ObservedServer } from '../../evidence.ts';
import type { Interval, LogletId, Position, ServerId, StoreId } from '../../ids.ts';
import { isOnEnsemble, logServerRules } from '../ensemble.ts';
import type { LogletState } from '../logletState.ts';
import { copiesOf, membersOf, ownPart, ownSpans, type Stripe, storedStripes } from '../stripes.ts';
import { highestTail, type InstallEvidence, isMemberStore, type LogletInfo } from './logletInfo.ts';

/** One segment of the rebuilt chain: its state, the evidence for it, and how much of its data survives. */
export interface SegmentVerdict {
  readonly index: number;
  readonly logletId: LogletId;
  readonly start: Position;
  readonly end?: Position;
  /** `archived`: its entries are read from a repository. */
  readonly state: 'active' | 'sealed' | 'lost' | 'trimmed' | 'archived';
  readonly nodeset: readonly NodesetMember[];
  readonly durability?: Durability;
  /** Servers that hold a copy and answered. */
  readonly responders: readonly ServerId[];
  /** True if there are fewer complete copies than `copiesWanted`. */
  readonly underReplicated: boolean;
  /**
   * The size of the nodeset (of one stripe, if each has its own), capped at the servers that could hold it.
   */
  readonly copiesWanted: number;
  readonly evidence: readonly InstallEvidence[];
  /** Positions from the trim point to the segment's end that no responder can return. */
  readonly missing: readonly MissingInterval[];
  /**
   * Positions in the same range that no responder has, and that only a snapshot or a cache reports as
   * trimmed.
   */
  readonly trimmed: readonly Span[];
}

export interface MissingInterval {
  readonly logletId: LogletId;
  readonly from: Position;
  readonly to: Position;
  /**
   * Unreachable servers of the nodeset, any of which may still have the entries. See `isPermanent`.
   */
  readonly wouldReturn: readonly ServerId[];
  /** The positions were restored from a repository that could not be examined. */
  readonly mayBeArchived?: true;
  /** No server that answered holds any of the segment. */
  readonly whole: boolean;
  /** True if the chain records that an operator accepted this loss. */
  readonly accepted: boolean;
}

/** Whether neither an unreachable server nor an unreachable repository can still hold the entries. */
export function isPermanent({ wouldReturn, mayBeArchived }: MissingInterval): boolean {
  return wouldReturn.length === 0 && mayBeArchived !== true;
}

/** Facts about the cluster that are needed to judge a loglet. */
interface ServerCensus {
  readonly servers: ReadonlyMap<ServerId, ObservedServer>;
  readonly retired: ReadonlySet<StoreId>;
  /** How many servers are not retired, whether or not they answer now. */
  readonly inService: number;
  /** The log's latest rules for a new loglet. */
  readonly nextRules: readonly SuccessorRule[];
}

interface Bounds {
  /** The end of the segment, or `undefined` while the loglet is active. */
  readonly end: Position | undefined;
  readonly trimPoint: Position;
  /** The largest trim point that any source claims (see `TrimFinding`). It is never below `trimPoint`. */
  readonly claimed: Position;
  readonly active: boolean;
}

/** A loglet, or one of its stripes if they have separate nodesets. All its copies hold the same positions. */
export type StripeInfo = LogletInfo & { readonly stripe?: Stripe };

export function splitByStripe(info: LogletInfo): StripeInfo[] {
  return storedStripes(info.nodeset).map((stripe) =>
    stripe === undefined
      ? info
      : {
          ...info,
          stripe,
          nodeset: membersOf(info.nodeset, stripe),
          copies: copiesOf(info.copies, stripe),
          ...(info.laterCopies && { laterCopies: membersOf(info.laterCopies, stripe) }),
        },
  );
}

/**
 * A segment is as healthy as its worst stripe. A range counts as missing if one stripe lacks it, because a
 * reader cannot continue past that stripe's first position in it.
 */
export function judgeSegment(info: LogletInfo, bounds: Bounds, context: ServerCensus): SegmentVerdict {
  const stripes = splitByStripe(info).map((stripe, _, all) =>
    judgeStripe(stripe, bounds, all.length === 1 ? context : withoutOtherStripes(stripe, all, context)),
  );
  const worst =
    stripes.find(({ state }) => state === 'lost') ??
    stripes.find(({ state }) => state !== 'trimmed') ??
    stripes[0];
  if (worst === undefined) throw new Error(`loglet ${info.logletId} has no nodeset`);
  if (stripes.length === 1) return worst;
  // If the gaps of two stripes overlap, the permanent one is reported.
  const gaps = stripes
    .flatMap(({ missing }) => missing)
    .sort((a, b) => a.wouldReturn.length - b.wouldReturn.length);
  const missing = gaps.flatMap((gap, at) =>
    without(gap, gaps.slice(0, at)).map((span) => ({ ...gap, ...span })),
  );
  return {
    ...worst,
    nodeset: info.nodeset,
    responders: stripes.flatMap(({ responders }) => responders),
    underReplicated: stripes.some(({ underReplicated }) => underReplicated),
    missing: missing.sort((a, b) => ascending(a.from, b.from)),
    trimmed: union(stripes.flatMap(({ trimmed }) => trimmed)),
  };
}

/** A store has one copy of a loglet, so a server that holds another stripe cannot take a copy of this one. */
function withoutOtherStripes(
  stripe: StripeInfo,
  all: readonly StripeInfo[],
  context: ServerCensus,
): ServerCensus {
  const holders = all
    .filter((other) => other !== stripe)
    .flatMap((other) => [...giving(other).map(({ serverId }) => serverId), ...silentMembers(other, context)]);
  return { ...context, inService: context.inService - new Set(holders).size };
}

function judgeStripe(
  info: StripeInfo,
  { end, trimPoint, claimed, active }: Bounds,
  context: ServerCensus,
): SegmentVerdict {
  const copies = giving(info);
  const from = largest(info.start, trimPoint);
  const gone = copies.length === 0 ? claimed : trimPoint;
  const isTrimmed = end !== undefined && end <= gone && end > info.start;
  const archived = end === undefined ? [] : (info.archived?.spans ?? []);
  const unexamined = info.archived?.unreachable === undefined ? [] : (info.archive?.spans ?? []);
  const below = claimed > from ? [{ from, to: claimed }] : [];
  const absent =
    end !== undefined && end <= trimPoint
      ? []
      : uncovered({ from, to: end ?? highestTail(copies, from) }, copies).flatMap((gap) =>
          without(gap, archived),
        );
  const gaps = absent
    .flatMap((gap) => without(gap, below))
    .flatMap((gap) => ownPart(gap, info.start, info.stripe));
  const silent = gaps.length > 0 || isOnEnsemble(info) ? silentMembers(info, context) : [];
  const isOffEnsemble =
    isOnEnsemble(info) && !copies.some(({ state }) => !state.later) && !isAwaited(info, silent);
  const size = isOffEnsemble ? copiesOffEnsemble(info, context) : info.nodeset.length;
  const copiesWanted = Math.min(size, Math.max(1, context.inService));
  const isArchived = archived.length + unexamined.length > 0;
  const isLost = !isTrimmed && !isArchived && copies.length === 0 && !active;
  const { lost = [] } = info;
  // An empty segment has no entries to lose, but later proofs need its descriptor.
  const isShort =
    end === undefined || hasPositions(info, { from, to: end })
      ? wholeCopies(copies, { from, to: end }, lost) < copiesWanted
      : isEmptyAndDescribed(info, { from, to: end }) &&
        copies.length + silentMembers(info, context).length < Math.min(2, copiesWanted);
  const missing = (span: Span, accepted: boolean): MissingInterval => ({
    ...span,
    logletId: info.logletId,
    wouldReturn: silent,
    ...(within(span, unexamined).length > 0 && { mayBeArchived: true }),
    whole: isLost,
    accepted,
  });
  return {
    index: info.index,
    logletId: info.logletId,
    start: info.start,
    ...(end !== undefined && { end }),
    state: active ? 'active' : isTrimmed ? 'trimmed' : isArchived ? 'archived' : isLost ? 'lost' : 'sealed',
    nodeset: info.nodeset,
    ...(info.durability && { durability: info.durability }),
    responders: copies.map((copy) => copy.serverId),
    underReplicated: !isTrimmed && !isArchived && isShort,
    copiesWanted,
    evidence: info.installed,
    missing: gaps.flatMap((gap) => [
      ...without(gap, lost)
        .flatMap((span) => ownPart(span, info.start, info.stripe))
        .map((span) => missing(span, false)),
      ...within(gap, lost).map((span) => missing(span, true)),
    ]),
    trimmed: absent.flatMap((gap) => within(gap, below)),
  };
}

/**
 * Whether the loglet, or this stripe of it, owns any position of the span. If not, there is nothing to copy.
 */
export function hasPositions({ start, stripe }: StripeInfo, span: Span): boolean {
  return span.from < span.to && ownPart(span, start, stripe).length > 0;
}

/** Whether the segment has no entries, is not trimmed, and still has a descriptor that can be copied. */
export function isEmptyAndDescribed({ start, descriptor }: LogletInfo, { from, to }: Span): boolean {
  return start === to && from === to && descriptor !== undefined;
}

function isAwaited({ nodeset }: LogletInfo, silent: readonly ServerId[]): boolean {
  return nodeset.some(({ serverId }) => silent.includes(serverId));
}

/**
 * The number of copies that replace an ensemble, which replicated the segment by itself. It is the smallest
 * nodeset that the log allowed on LogServers, or that it allows now if the descriptor is lost.
 */
export function copiesOffEnsemble({ descriptor }: LogletInfo, log: Pick<ServerCensus, 'nextRules'>): number {
  return Math.max(1, ...logServerRules((descriptor ?? log).nextRules).map((rule) => rule.minNodesetSize));
}

/**
 * Returns the first position of the span that a member holds, or that an unreachable member may hold. Returns
 * the end of the span if there is none.
 */
export function firstPossible(
  span: Span,
  path: readonly LogletInfo[],
  context: Pick<ServerCensus, 'retired'> & { readonly servers: readonly ObservedServer[] },
): Position {
  const servers = new Map(context.servers.map((one) => [one.serverId, one]));
  for (const [index, info] of path.entries()) {
    const next = path[index + 1]?.start;
    const copies = giving(info);
    const mayReturn = silentMembers(info, { servers, retired: context.retired }).length > 0;
    const from = largest(info.start, span.from);
    const to = next ?? (mayReturn ? span.to : highestTail(copies, from));
    if (from >= span.to) return span.to;
    if (to <= from && next !== undefined) continue;
    const held = mayReturn ? from : lowestHeld(copies, { from, to });
    // The log cannot begin above its last entry.
    if (held !== undefined) return smallest(held, span.to);
    if (next === undefined) return from;
  }
  return span.from;
}

function lowestHeld(copies: readonly Copy[], span: Span): Position | undefined {
  const [first] = uncovered(span, copies);
  if (first?.from !== span.from) return span.from;
  return first.to < span.to ? first.to : undefined;
}

/** Returns the entry of a segment's `copies` that lists a later copy. */
export function toLaterCopy({ serverId, storeId, state }: Copy, location: Location): NodesetMember {
  return { serverId, storeId, location, ...(state.stripe && { stripe: state.stripe.index }) };
}

/** The copies that may serve entries: those of nodeset members, and later copies. */
function giving(info: LogletInfo): Copy[] {
  return info.copies.filter(
    ({ retired, storeId, state }) =>
      retired !== true && (isMemberStore(info, storeId) || state.later === true),
  );
}

/**
 * Lists the unreachable members that may still return with their data. A member that answered with a
 * different store has lost the data. A retired store is refused permanently, whatever its disk holds. If
 * another cluster answers, the address may be wrong, so the member counts as unreachable.
 */
function silentMembers(
  info: LogletInfo,
  { servers, retired }: Pick<ServerCensus, 'servers' | 'retired'>,
): ServerId[] {
  const silent = [...info.nodeset, ...(info.laterCopies ?? [])]
    .filter((member) => !retired.has(member.storeId))
    .map((member) => member.serverId)
    .filter((id) => ['silent', 'other cluster'].includes(servers.get(id)?.answer.kind ?? 'silent'));
  return [...new Set(silent)];
}

/** Counts the complete copies. A copy that lacks only entries whose loss was accepted counts as complete. */
function wholeCopies(
  copies: readonly Copy[],
  { from, to }: { from: Position; to: Position | undefined },
  lost: readonly Span[],
): number {
  if (to === undefined) return copies.length;
  const lacks = (copy: Copy) => uncovered({ from, to }, [copy]).flatMap((gap) => without(gap, lost));
  return copies.filter(
    (copy) => holdsAll(copy, { from, to }) || ownSpans(lacks(copy), copy.state).length === 0,
  ).length;
}

/** Like `uncovered`, for the copies of a loglet whose stripes may have separate nodesets. */
export function uncoveredInAnyStripe(
  span: Span,
  { nodeset, start }: Pick<LogletInfo, 'nodeset' | 'start'>,
  copies: readonly Copy[],
): Span[] {
  const gaps = storedStripes(nodeset).flatMap((stripe) =>
    uncovered(span, copiesOf(copies, stripe)).flatMap((gap) => ownPart(gap, start, stripe)),
  );
  return union(gaps);
}

/** The parts of a span that no copy holds intact, ascending. All copies must hold the same stripe. */
export function uncovered(span: Span, copies: readonly Copy[]): Span[] {
  return copies.some((copy) => holdsAll(copy, span)) ? [] : without(span, copies.flatMap(intactRuns));
}

/** Detects the usual case, an undamaged copy of the whole span, without computing any intervals. */
function holdsAll({ state }: Copy, { from, to }: Span): boolean {
  return state.corrupt === undefined && state.firstHeld <= from && givenTail(state) >= to;
}

/** A copy serves [firstHeld, givenTail), except for the positions whose checksum failed. */
function intactRuns({ state }: Copy): Span[] {
  return without({ from: state.firstHeld, to: givenTail(state) }, state.corrupt ?? []);
}

/**
 * A store never serves entries at or above the end at which its copy was closed. This holds even if a
 * recovery left out that successor and ended the segment at a higher position.
 */
export function givenTail({ localTail, close }: LogletState): Position {
  return close !== undefined && close.end < localTail ? close.end : localTail;
}

/** Merges adjacent and overlapping intervals, and returns them in ascending order. */
export function joined(intervals: readonly Interval[]): Interval[] {
  const result: Interval[] = [];
  for (const next of [...intervals].sort((a, b) => ascending(a.from, b.from))) {
    const last = result.at(-1);
    if (last?.to !== undefined && last.to >= next.from) {
      const to = next.to === undefined ? undefined : largest(next.to, last.to);
      result[result.length - 1] = { from: last.from, ...(to !== undefined && { to }) };
    } else if (last === undefined || last.to !== undefined) result.push(next);
  }
  return result;
}
