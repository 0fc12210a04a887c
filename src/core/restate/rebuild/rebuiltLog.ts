import type { Span } from '../../archive.ts';
import { ascending, largest, smallest } from '../../compare.ts';
import { decideVerdict, isWithin, type Verdict } from '../../evidence.ts';
import type { Interval, Position, ServerId } from '../../ids.ts';
import { containsCommitQuorum, isSealQuorum, type QuorumSystem, setsThatWouldSeal } from '../../quorum.ts';
import type { ApplicationLoss } from '../application/application.ts';
import type { NodeIncarnation, ScatteredCopy } from '../evidence.ts';
import { membersOf, sealSystem, showsExistence, writeSystem } from '../logs/loglets.ts';
import type { RecordEvidence } from '../logs/records.ts';
import type { ShiftedLog } from '../logs/statedLsns.ts';
import { type ClusterNode, type Loglet, type Problem, type Segment, toServerId } from '../values.ts';
import type { ArchivedTail, BackedUpEnd } from './setEvidence.ts';

/** A chain from a copy of the register. */
interface KnownChain {
  readonly segments: readonly Segment[];
  /** Where the chain was found, for display. */
  readonly from: string;
}

export interface LogEvidence {
  readonly logId: number;
  /** The newest known chain. If absent, the chain is rebuilt from the loglets alone. */
  readonly chain?: KnownChain;
  readonly answers: ReadonlyMap<bigint, readonly LogletAnswer[]>;
  readonly nodes: readonly ClusterNode[];
  /** Nodes whose log-server answered. */
  readonly answering: ReadonlySet<number>;
  /** Nodes that kept running when the registers were lost, and still have them cached. */
  readonly living: ReadonlySet<number>;
  /**
   * The shape assumed for a loglet that no register describes: all log-servers, and the replication that the
   * operator stated.
   */
  readonly otherwise: LogletShape;
  readonly sequencers: ReadonlyMap<bigint, NodeIncarnation>;
  /** The records that were read of each loglet. */
  readonly records: ReadonlyMap<bigint, readonly RecordEvidence[]>;
  readonly backedUpEnds: readonly BackedUpEnd[];
  /** Present if the records contradict `chain`. */
  readonly shift?: ShiftedLog | undefined;
}

/** The ends of a log's segments that the evidence does not decide, although LSNs depend on them. */
export interface UndecidedEnds {
  readonly cause:
    | 'contradicted'
    | 'unreachable'
    | 'unread'
    | 'unknown start'
    | 'only the sum'
    | 'no later call'
    | 'no decisions';
  /** The loglets whose length is not known. */
  readonly ends: readonly bigint[];
  /** These loglets, and those whose base is not known. */
  readonly loglets: readonly bigint[];
  /** The loglets whose records may decide. */
  readonly toSearch: readonly bigint[];
}

export interface RebuiltSegment {
  readonly segment: Segment;
  readonly end?: bigint;
  /**
   * The source of the segment:
   *
   *   - `register`: a register lists it.
   *   - `loglets`: it was found on the log-servers, and its base was calculated.
   *   - `archive`: the recovery copies its records from the record archive and from the surviving nodes.
   *   - `fillers`: the recovery writes it.
   */
  readonly from: 'register' | 'loglets' | 'archive' | 'fillers';
  readonly observed?: LogletStatus;
  /** Present if no register and no node reported the segment's sequencer. */
  readonly isSequencerGuessed?: true;
}

/** The offsets [from, to) of one loglet. */
export interface LogletSpan extends Span {
  readonly logletId: bigint;
}

export interface RebuiltLog {
  readonly logId: number;
  readonly verdict: Verdict;
  readonly segments: readonly RebuiltSegment[];
  /**
   * Loglets that the chain omits. An empty one would share its base with the next, and a trimmed one has no
   * records left.
   */
  readonly dropped: readonly { readonly logletId: bigint; readonly because: 'empty' | 'trimmed' }[];
  readonly last: 'active' | 'sealed' | 'undecided' | 'sealed in the chain' | 'unknown';
  /**
   * Records at the end that are stored but may never have been acknowledged. They are kept. `to` is absent if
   * unreachable nodes could hold more.
   */
  readonly atRisk?: Interval;
  readonly lost: readonly Interval[];
  /** Present if the log is shortened and its surviving records were read. */
  readonly application?: ApplicationLoss;
  /**
   * The LSNs [from, to) that the surviving nodes lack. `history` is the history of the record archive that
   * supplies them, and `logletId` is the new loglet that receives them. The records in `surviving` continue the
   * log from `to`, and are copied into that loglet too.
   */
  readonly archived?: ArchivedTail & { readonly logletId: bigint; readonly surviving: readonly LogletSpan[] };
  /**
   * The loglet after the cut: `count` records that use up sequence numbers, then one probe for each
   * partition.
   */
  readonly fillers?: { readonly logletId: bigint; readonly count: bigint };
  /** The last records, if too few nodes have them; see `lastRecords.ts`. */
  readonly toCopy?: LogletSpan;
  /** The same for earlier segments, if disks are older copies. */
  readonly earlierToCopy?: readonly LogletSpan[];
  /** `problem` is also among the log's problems. */
  readonly undecided?: UndecidedEnds & { readonly problem: Problem };
  /** How many segments the register did not have. */
  readonly completed: number;
  readonly problems: readonly Problem[];
}

export function withProblem(log: RebuiltLog, problem: Problem | undefined): RebuiltLog {
  if (problem === undefined) return log;
  const problems = [...log.problems, { ...problem, logId: log.logId }];
  return { ...log, problems, verdict: decideVerdict(problems) };
}

export interface LogletAnswer {
  readonly nodeId: number;
  readonly copy: ScatteredCopy;
  /** The offsets that the node holds, if they were requested. */
  readonly records?: readonly Interval[];
}

/** The nodes that may hold copies of a loglet, and the number of copies of each record. */
export type LogletShape = Pick<Loglet, 'nodeset' | 'replication'>;

/** The conclusions from the answers about one loglet. Offsets begin at 1, and tails are exclusive. */
export interface LogletStatus {
  readonly exists: boolean;
  readonly answering: readonly ServerId[];
  readonly sealedOn: readonly ServerId[];
  /**
   * `sealed` means sealed on a seal quorum. `active` means open on a write quorum, so the loglet cannot have
   * a successor.
   */
  readonly state: 'active' | 'sealed' | 'undecided';
  readonly bounds: TailBounds;
  /** The highest local tail. It may over-report, and a forced seal would keep everything below it. */
  readonly highestLocal: bigint;
  readonly trimPoint: bigint;
  /**
   * Sets of unreachable nodes, each of which would form a seal quorum together with the nodes that answered.
   */
  readonly wouldSettle: readonly (readonly ServerId[])[];
}

/**
 * Evaluates the answers of a loglet's nodeset against the loglet's own quorums (Bifrost's write quorum and
 * f-majority).
 */
export function assessLoglet(
  answers: readonly LogletAnswer[],
  shape: LogletShape,
  nodes: readonly ClusterNode[],
): LogletStatus {
  const members = membersOf(shape.nodeset, nodes);
  const inNodeset = answers.filter(({ nodeId }) => shape.nodeset.includes(nodeId));
  const write = writeSystem(shape.replication, members);
  const seal = sealSystem(shape.replication, members);
  const answering = inNodeset.map(({ nodeId }) => toServerId(nodeId));
  const on = (isIt: (copy: ScatteredCopy) => boolean): ServerId[] =>
    inNodeset.filter(({ copy }) => isIt(copy)).map(({ nodeId }) => toServerId(nodeId));
  const sealedOn = on((copy) => copy.sealed);
  const exists = inNodeset.some(({ copy }) => showsExistence(copy));
  const isActive = containsCommitQuorum(write, new Set(on((copy) => !copy.sealed)));
  const isSealed = sealedOn.length > 0 && isSealQuorum(seal, new Set(sealedOn));
  const copies = inNodeset.map(({ nodeId, copy, records }) => ({
    serverId: toServerId(nodeId),
    localTail: copy.localTail,
    knownTail: copy.knownGlobalTail,
    trimPoint: copy.trimPoint,
    ...(records !== undefined && { records }),
  }));
  return {
    exists,
    answering,
    sealedOn,
    state: isSealed ? 'sealed' : isActive ? 'active' : 'undecided',
    bounds: scatteredTail(write, copies, 1n),
    highestLocal: copies.map((copy) => copy.localTail).reduce(largest, 1n),
    trimPoint: copies.map((copy) => copy.trimPoint).reduce(largest, 0n),
    wouldSettle: isSealQuorum(seal, new Set(answering)) ? [] : setsThatWouldSeal(seal, new Set(answering)),
  };
}

/**
 * Whether the unreachable nodes contain a write quorum, and so could hold records that no answering node has
 * seen.
 */
export function silentCouldHold(
  answering: ReadonlySet<number>,
  shape: LogletShape,
  nodes: readonly ClusterNode[],
): boolean {
  const system = writeSystem(shape.replication, membersOf(shape.nodeset, nodes));
  const silent = shape.nodeset.filter((id) => !answering.has(id)).map(toServerId);
  return containsCommitQuorum(system, new Set(silent));
}

/**
 * An answer about a loglet whose records are scattered: each is stored on some commit quorum, not on the
 * whole nodeset. `localTail` is therefore only a high-water mark. It says nothing about the records below it,
 * and may be above every acknowledged record. All records below the known global tail were acknowledged, but
 * that tail lags.
 */
export interface ScatteredAnswer {
  readonly serverId: ServerId;
  /** One past the highest record that the server ever stored. */
  readonly localTail: Position;
  /** The last global tail that the server was told. */
  readonly knownTail: Position;
  /** The last position that was trimmed away. */
  readonly trimPoint: Position;
  /**
   * The records that the server holds, if they were requested. Otherwise it may hold any record below
   * `localTail`.
   */
  readonly records?: readonly Interval[];
}

/** The bounds that the answers place on the tail of a sealed loglet. Positions are relative to the loglet. */
interface TailBounds {
  /**
   * The highest global tail that any copy reports. It proves no end, because a node that opens a sealed loglet searches for
   * its tail again, and then reports any records beyond the end as committed.
   */
  readonly told: Position;
  /**
   * Every record below it was acknowledged or was completed by a seal, possibly one that lost the race to
   * update the chain.
   */
  readonly committed: Position;
  /** An upper bound (exclusive) on the records that some copy holds and that may have been acknowledged. */
  readonly reachable: Position;
  /**
   * No record at or above it was acknowledged. It is `undefined` if the unreachable members alone could hold
   * such a record.
   */
  readonly highest: Position | undefined;
}

/**
 * Computes the bounds on a loglet's tail. `first` is the loglet's first position. If the loglet was sealed on
 * a seal quorum, its tail is at most `highest`.
 *
 * A seal takes the highest local tail among its responders and completes the records below it. A record that
 * no commit quorum can hold is therefore not below the tail.
 *
 * Even a record on a commit quorum may lie beyond the tail. If two seals run concurrently, the one that loses
 * the update of the chain has been observed to complete records beyond the winner's tail.
 */
export function scatteredTail(
  system: QuorumSystem,
  copies: readonly ScatteredAnswer[],
  first: Position,
): TailBounds {
  const answered = new Set(copies.map((copy) => copy.serverId));
  const silent = system.members.filter((id) => !answered.has(id));
  const ends = [...new Set(copies.flatMap(endsOf))].filter((end) => end > first).sort(ascending);
  const isOn = (quorum: readonly ServerId[], end: Position, holds: typeof mayHold): boolean =>
    containsCommitQuorum(
      system,
      new Set([...quorum, ...copies.filter((copy) => holds(copy, end - 1n)).map((copy) => copy.serverId)]),
    );
  const told = copies
    .flatMap(({ knownTail, trimPoint }) => [knownTail, trimPoint + 1n])
    .reduce(largest, first);
  const stored = ends.filter((end) => isOn([], end, surelyHolds)).at(-1) ?? first;
  const committed = largest(told, stored);
  const possible = largest(committed, ends.filter((end) => isOn(silent, end, mayHold)).at(-1) ?? first);
  // The unreachable members may hold records that are missing from the answers, so a gap does not bound the
  // tail.
  if (containsCommitQuorum(system, new Set(silent)))
    return { told, committed, reachable: possible, highest: undefined };
  const highest = largest(committed, smallest(possible, firstGap(copies, told, ends)));
  return { told, committed, reachable: highest, highest };
}

/** Records are acknowledged in order, so no acknowledged record follows one that no server stored. */
function firstGap(
  copies: readonly ScatteredAnswer[],
  reported: Position,
  ends: readonly Position[],
): Position {
  const starts = [reported, ...ends.filter((end) => end > reported)];
  return starts.find((position) => !copies.some((copy) => mayHold(copy, position))) ?? reported;
}

/** The set of servers that hold a position changes only at these positions. */
function endsOf({ localTail, records }: ScatteredAnswer): Position[] {
  return records === undefined ? [localTail] : records.flatMap(({ to }) => (to === undefined ? [] : [to]));
}

function mayHold({ localTail, records }: ScatteredAnswer, position: Position): boolean {
  return records === undefined ? localTail > position : isWithin(records, position);
}

function surelyHolds({ records }: ScatteredAnswer, position: Position): boolean {
  return records !== undefined && isWithin(records, position);
}
