import { ascending, largest, smallest } from '../compare.ts';
import { type Interval, isWithin } from '../evidence.ts';
import type { Position, ServerId } from '../ids.ts';
import { containsCommitQuorum, isSealQuorum, type QuorumSystem, setsThatWouldSeal } from '../quorum.ts';
import type { NodeIncarnation, ScatteredCopy } from './evidence.ts';
import { membersOf, sealSystem, showsExistence, writeSystem } from './loglets.ts';
import type { ApplicationLoss } from './lossScan.ts';
import {
  type ClusterNode,
  type Problem,
  type Replication,
  type Segment,
  toServerId,
  type Verdict,
} from './values.ts';

/** A chain that some register held. */
interface KnownChain {
  readonly segments: readonly Segment[];
  /** Where it was found, for people. */
  readonly from: string;
}

export interface LogEvidence {
  readonly logId: number;
  /** The newest that is known; absent when the loglets alone must do. */
  readonly chain?: KnownChain;
  readonly answers: ReadonlyMap<bigint, readonly LogletAnswer[]>;
  readonly nodes: readonly ClusterNode[];
  /** Nodes whose log-server answered. */
  readonly answering: ReadonlySet<number>;
  /** Nodes that went on when the registers were lost, and know them. */
  readonly living: ReadonlySet<number>;
  /** What loglets are like that no register tells of: all log-servers, and the replication that the operator stated. */
  readonly otherwise: LogletShape;
  readonly sequencers: ReadonlyMap<bigint, NodeIncarnation>;
}

export interface RebuiltSegment {
  readonly segment: Segment;
  readonly end?: bigint;
  /** `register`: a register tells it. `loglets`: found on the log-servers, its base by summing the tails before it. `fillers`: written by the recovery. */
  readonly from: 'register' | 'loglets' | 'fillers';
  readonly observed?: LogletStatus;
  /** No register and no node told who writes it. */
  readonly isSequencerGuessed?: true;
}

export interface RebuiltLog {
  readonly logId: number;
  readonly verdict: Verdict;
  readonly segments: readonly RebuiltSegment[];
  /** Loglets that a chain does not list: empty ones share their base with the next, trimmed ones are gone. */
  readonly dropped: readonly { readonly logletId: bigint; readonly because: 'empty' | 'trimmed' }[];
  readonly last: 'active' | 'sealed' | 'undecided' | 'sealed in the chain' | 'unknown';
  /** Stored at the end, perhaps never acknowledged: kept. `to` is absent when silent nodes could hold more. */
  readonly atRisk?: Interval;
  readonly lost: readonly Interval[];
  /** Present if the log is shortened and its surviving records were read. */
  readonly application?: ApplicationLoss;
  /** The loglet after the cut: `count` records that use up sequence numbers, then one probe for each partition. */
  readonly fillers?: { readonly logletId: bigint; readonly count: bigint };
  /** How many segments the register did not have. */
  readonly completed: number;
  readonly problems: readonly Problem[];
}

export interface LogletAnswer {
  readonly nodeId: number;
  readonly copy: ScatteredCopy;
  /** Which offsets it holds, where that was asked for. */
  readonly records?: readonly Interval[];
}

/** Where a loglet may have copies, and how many of each record. */
export interface LogletShape {
  readonly nodeset: readonly number[];
  readonly replication: Replication;
}

/** What the answers about one loglet come to. Offsets begin at 1; tails are exclusive. */
export interface LogletStatus {
  readonly exists: boolean;
  readonly answering: readonly ServerId[];
  readonly sealedOn: readonly ServerId[];
  /** `sealed`: on a seal quorum. `active`: open on a write quorum, so that nothing can have succeeded it. */
  readonly state: 'active' | 'sealed' | 'undecided';
  readonly bounds: TailBounds;
  /** The highest local tail: over-reports, and is what a forced seal would keep. */
  readonly highestLocal: bigint;
  readonly trimPoint: bigint;
  /** Sets of silent nodes that would make the answering ones a seal quorum. */
  readonly wouldSettle: readonly (readonly ServerId[])[];
}

/** Reads the answers of a loglet's nodeset under the quorums of its own replication (Bifrost's write quorum, f-majority). */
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

/** The nodes whose silence leaves open whether records exist that nobody who answers has seen. */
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
 * An answer about a Loglet whose records are scattered: each lies on some commit quorum of the nodeset, none on all of it.
 * So `localTail` is a high-water mark that says nothing of what lies below it, and may be above every acknowledged
 * record; the known global tail was acknowledged up to there, and lags.
 */
export interface ScatteredAnswer {
  readonly serverId: ServerId;
  /** One past the highest record that it ever stored. */
  readonly localTail: Position;
  /** The global tail as it was told last. */
  readonly knownTail: Position;
  /** The last position that was trimmed away. */
  readonly trimPoint: Position;
  /** Which records it holds, where that was asked for; anything below `localTail` when it was not. */
  readonly records?: readonly Interval[];
}

/** What the copies that answered leave possible for the tail of a sealed Loglet. Positions are the Loglet's own. */
interface TailBounds {
  /** Some copy was told it: no seal that counted lies below. */
  readonly told: Position;
  /** Every record below it was acknowledged, or completed by a seal: perhaps by one that lost the race for the chain. */
  readonly committed: Position;
  /** Every record that some copy holds and that may have been acknowledged is below it. */
  readonly reachable: Position;
  /** No record at or above it was; `undefined` when silent members alone could hold one. */
  readonly highest: Position | undefined;
}

/**
 * The tail of a Loglet that was sealed on a seal quorum lies between `told` and `highest`. A seal takes the highest local
 * tail among its responders and completes what is below, so a record that no commit quorum can hold is not below the
 * tail. One on a commit quorum need not be either: of two seals that ran at once, the one that lost the chain completed
 * records beyond the tail of the other (seen). `first` is the Loglet's first position.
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
  // Silent members may hold what is missing below.
  if (containsCommitQuorum(system, new Set(silent)))
    return { told, committed, reachable: possible, highest: undefined };
  const highest = largest(committed, smallest(possible, firstGap(copies, told, ends)));
  return { told, committed, reachable: highest, highest };
}

/** Records are acknowledged in order, so none is behind one that nobody stored. */
function firstGap(
  copies: readonly ScatteredAnswer[],
  reported: Position,
  ends: readonly Position[],
): Position {
  const starts = [reported, ...ends.filter((end) => end > reported)];
  return starts.find((position) => !copies.some((copy) => mayHold(copy, position))) ?? reported;
}

/** Who holds a position changes only here. */
function endsOf({ localTail, records }: ScatteredAnswer): Position[] {
  return records === undefined ? [localTail] : records.flatMap(({ to }) => (to === undefined ? [] : [to]));
}

function mayHold({ localTail, records }: ScatteredAnswer, position: Position): boolean {
  return records === undefined ? localTail > position : isWithin(records, position);
}

function surelyHolds({ records }: ScatteredAnswer, position: Position): boolean {
  return records !== undefined && isWithin(records, position);
}
