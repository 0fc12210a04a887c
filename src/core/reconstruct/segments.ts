import { type Span, within, without } from '../archive.ts';
import { ascending } from '../compare.ts';
import type { Durability, NodesetMember } from '../durability.ts';
import type { Copy, Interval, ObservedServer } from '../evidence.ts';
import type { LogletId, Position, ServerId, StoreId } from '../ids.ts';
import type { LogletState } from '../logletState.ts';
import type { InstallEvidence, LogletInfo } from './logletInfo.ts';

/** One segment of the rebuilt chain: what we believe, why, and what is left of its data. */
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
  /** Fewer whole copies than wanted. */
  readonly underReplicated: boolean;
  /** As many as the nodeset has members, but no more than there are servers in service. */
  readonly copiesWanted: number;
  readonly evidence: readonly InstallEvidence[];
  /** Positions below its end, at or above the trim point, that no responder can give back. */
  readonly missing: readonly MissingInterval[];
  /** Positions there that no responder has, and that were trimmed, as a snapshot or a cache alone says. */
  readonly trimmed: readonly { readonly from: Position; readonly to: Position }[];
}

export interface MissingInterval {
  readonly logletId: LogletId;
  readonly from: Position;
  readonly to: Position;
  /** Silent servers of the nodeset: any of them may still have it. Empty: it is lost for good. */
  readonly wouldReturn: readonly ServerId[];
  /** No server that answered holds any of the segment. */
  readonly whole: boolean;
  /** An operator goes on without it, as the chain says. */
  readonly accepted: boolean;
}

/** What is known beside the loglet itself. */
interface Context {
  readonly servers: ReadonlyMap<ServerId, ObservedServer>;
  readonly retired: ReadonlySet<StoreId>;
  /** How many servers are not retired, whether or not they answer now. */
  readonly inService: number;
}

interface Bounds {
  /** `undefined` while it is active. */
  readonly end: Position | undefined;
  readonly trimPoint: Position;
  /** See `TrimFinding`: at or above the trim point. */
  readonly claimed: Position;
  readonly active: boolean;
}

/** The verdict on a segment. */
export function judgeSegment(
  info: LogletInfo,
  { end, trimPoint, claimed, active }: Bounds,
  context: Context,
): SegmentVerdict {
  const copies = giving(info);
  const from = info.start > trimPoint ? info.start : trimPoint;
  const gone = copies.length === 0 ? claimed : trimPoint;
  const isTrimmed = end !== undefined && end <= gone && end > info.start;
  const archived = end === undefined ? [] : (info.archive?.spans ?? []);
  const below = claimed > from ? [{ from, to: claimed }] : [];
  const absent =
    end !== undefined && end <= trimPoint
      ? []
      : uncovered({ from, to: end ?? highestTail(copies, from) }, copies).flatMap((gap) =>
          without(gap, archived),
        );
  const gaps = absent.flatMap((gap) => without(gap, below));
  const silent = silentMembers(info, context);
  const copiesWanted = Math.min(info.nodeset.length, Math.max(1, context.inService));
  const isArchived = archived.length > 0;
  const isLost = !isTrimmed && !isArchived && copies.length === 0 && !active;
  const { lost = [] } = info;
  const missing = (span: Span, accepted: boolean): MissingInterval => ({
    ...span,
    logletId: info.logletId,
    wouldReturn: silent,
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
    // An empty segment has nothing to copy.
    underReplicated:
      !isTrimmed &&
      !isArchived &&
      (end === undefined || from < end) &&
      wholeCopies(copies, { from, to: end }, lost) < copiesWanted,
    copiesWanted,
    evidence: info.installed,
    missing: gaps.flatMap((gap) => [
      ...without(gap, lost).map((span) => missing(span, false)),
      ...within(gap, lost).map((span) => missing(span, true)),
    ]),
    trimmed: absent.flatMap((gap) => within(gap, below)),
  };
}

/** The first position of a span that a member holds, or may hold while it is silent; the end of the span if none does. */
export function firstPossible(
  span: { readonly from: Position; readonly to: Position },
  path: readonly LogletInfo[],
  context: Pick<Context, 'retired'> & { readonly servers: readonly ObservedServer[] },
): Position {
  const servers = new Map(context.servers.map((one) => [one.serverId, one]));
  for (const [index, info] of path.entries()) {
    const next = path[index + 1]?.start;
    const copies = giving(info);
    const mayReturn = silentMembers(info, { servers, retired: context.retired }).length > 0;
    const from = info.start > span.from ? info.start : span.from;
    const to = next ?? (mayReturn ? span.to : highestTail(copies, from));
    if (from >= span.to) return span.to;
    if (to <= from && next !== undefined) continue;
    const held = mayReturn ? from : lowestHeld(copies, { from, to });
    // Above the last entry there is nothing to begin at.
    if (held !== undefined) return held < span.to ? held : span.to;
    if (next === undefined) return from;
  }
  return span.from;
}

function lowestHeld(copies: readonly Copy[], span: { from: Position; to: Position }): Position | undefined {
  const [first] = uncovered(span, copies);
  if (first?.from !== span.from) return span.from;
  return first.to < span.to ? first.to : undefined;
}

/** Those that may give entries back: of members, and later copies. */
function giving(info: LogletInfo): Copy[] {
  const stores = new Set(info.nodeset.map((member) => member.storeId));
  return info.copies.filter(
    ({ retired, storeId, state }) => retired !== true && (stores.has(storeId) || state.later === true),
  );
}

/**
 * A member that answered with another store is not coming back with this data; a silent one may, unless its store was
 * taken out of service: it is refused for good, whatever its disk still holds. Where another cluster answers, the
 * address may be wrong: the member itself has said nothing.
 */
function silentMembers(
  info: LogletInfo,
  { servers, retired }: Pick<Context, 'servers' | 'retired'>,
): ServerId[] {
  const silent = [...info.nodeset, ...(info.laterCopies ?? [])]
    .filter((member) => !retired.has(member.storeId))
    .map((member) => member.serverId)
    .filter((id) => ['silent', 'other cluster'].includes(servers.get(id)?.answer.kind ?? 'silent'));
  return [...new Set(silent)];
}

function highestTail(copies: readonly Copy[], from: Position): Position {
  return copies.reduce((most, { state }) => (state.localTail > most ? state.localTail : most), from);
}

/** A copy that lacks only what was accepted as lost is as whole as one can be. */
function wholeCopies(
  copies: readonly Copy[],
  { from, to }: { from: Position; to: Position | undefined },
  lost: readonly Span[],
): number {
  if (to === undefined) return copies.length;
  const lacks = (copy: Copy) => uncovered({ from, to }, [copy]).flatMap((gap) => without(gap, lost));
  return copies.filter((copy) => lacks(copy).length === 0).length;
}

/** The parts of a span that no copy holds intact, ascending. */
export function uncovered(
  span: { from: Position; to: Position },
  copies: readonly Copy[],
): { from: Position; to: Position }[] {
  const held = copies.flatMap(intactRuns).sort((a, b) => ascending(a.from, b.from));
  const gaps: { from: Position; to: Position }[] = [];
  let reached = span.from;
  for (const run of held) {
    if (run.from >= span.to) break;
    if (run.from > reached) gaps.push({ from: reached, to: run.from });
    if (run.to > reached) reached = run.to;
  }
  if (reached < span.to) gaps.push({ from: reached, to: span.to });
  return gaps;
}

/** A copy gives [firstHeld, givenTail) but for the positions whose checksum failed. */
function intactRuns({ state }: Copy): Span[] {
  return without({ from: state.firstHeld, to: givenTail(state) }, state.corrupt ?? []);
}

/**
 * A store gives nothing from the end on that its copy was closed at, whoever asks. A recovery may have left that successor
 * out, and ended the segment higher.
 */
export function givenTail({ localTail, close }: LogletState): Position {
  return close !== undefined && close.end < localTail ? close.end : localTail;
}

/** Neighbouring intervals joined, ascending. */
export function joined(intervals: readonly Interval[]): Interval[] {
  const result: Interval[] = [];
  for (const next of [...intervals].sort((a, b) => ascending(a.from, b.from))) {
    const last = result.at(-1);
    if (last?.to !== undefined && last.to >= next.from) {
      const to = next.to === undefined ? undefined : next.to > last.to ? next.to : last.to;
      result[result.length - 1] = { from: last.from, ...(to !== undefined && { to }) };
    } else if (last === undefined || last.to !== undefined) result.push(next);
  }
  return result;
}
