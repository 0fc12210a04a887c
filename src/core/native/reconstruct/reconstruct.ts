import type {
  ChainEvidence,
  Observation,
  ObservedServer,
  RejectedEvidence,
  Verdict,
} from '../../evidence.ts';
import { decideVerdict } from '../../evidence.ts';
import type { LogId, Position, ServerId, StoreId } from '../../ids.ts';
import { byName } from '../../text.ts';
import { type Chain, chainProblems, type Segment, segmentsAfterTrim } from '../chain.ts';
import { isRetired } from '../coverage.ts';
import { toSegment } from '../descriptor.ts';
import { FIRST_GENERATION, type Generation, greatestGeneration } from '../generation.ts';
import type { LogletState } from '../logletState.ts';
import { type RecordedLocations, recordedLocations } from '../pastLocations.ts';
import { replicaGroups } from '../stripes.ts';
import { type BeyondEnd, backedUpOf, findBeyondEnd, findTrimAboveTail } from './beyondEnd.ts';
import { type BlindSpots, findBlindSpots } from './blindSpots.ts';
import { type Branching, chooseBranch, isForkedOnServers } from './branch.ts';
import { liveMembers, storesByServer } from './candidates.ts';
import type { Consent } from './consent.ts';
import { type EndOfChain, endOfChain } from './end.ts';
import { findHiddenSibling } from './hiddenSiblings.ts';
import { laterCopiesIn } from './laterCopies.ts';
import { findKind, type LogletInfo, type MergedLoglets, mergeLoglets, successorTerms } from './logletInfo.ts';
import { computeLoss, findAcceptedLoss, type Loss, lossFrom } from './loss.ts';
import { chainsOf, copiesOf, inOrder, logletsIn, once } from './order.ts';
import { findProblems, type LogProblem } from './problems.ts';
import { judgeSegment, type SegmentVerdict } from './segments.ts';
import { dismissedIn, findTrim, listTrims, retiredStores, type TrimFinding, versionSeen } from './trim.ts';

/** One log, rebuilt from evidence. */
export interface Reconstruction {
  readonly logId: LogId;
  readonly verdict: Verdict;
  readonly problems: readonly LogProblem[];
  readonly segments: readonly SegmentVerdict[];
  readonly end?: EndOfChain;
  readonly branching: Branching;
  /**
   * True if the servers alone would still show a fork, because only a register or the operator decided it.
   * The last loglet then needs a successor of the new generation, so that the next recovery reaches the same
   * chain without that register.
   */
  readonly isForkedOnServers: boolean;
  readonly blindSpots: BlindSpots;
  /** The verdict holds only if the repository was never replaced by an older copy. */
  readonly reliesOnRepository: boolean;
  readonly rejected: readonly RejectedEvidence[];
  readonly trimPoint: Position;
  readonly trim: TrimFinding;
  readonly loss: Loss;
  readonly beyondEnd: BeyondEnd;
  /** The largest chain version in any of the evidence. */
  readonly versionSeen: number;
  readonly retired: readonly StoreId[];
  /** The chain to install, with its last segment still open. Absent if no chain can or may be installed. */
  readonly chain?: Omit<Chain, 'generation' | 'version' | 'generationStart'>;
}

/** What a recovery knows beyond the evidence of one log. */
export interface Recovery {
  /**
   * Set once the recovery has fenced the servers: the greatest generation before the fence. The recovery must
   * not mistake its own generation for that of an earlier recovery.
   */
  readonly stood?: Generation | undefined;
  /** The logs of this cluster that have forked. */
  readonly forked?: readonly LogId[];
  /** Replaces the locations that the evidence has recorded. */
  readonly locations?: RecordedLocations;
}

/**
 * Runs steps 1 to 5 of the protocol's §5 for one log. It is pure: the same observation gives an identical
 * result.
 */
export function reconstructLog(
  observed: Observation,
  logId: LogId,
  consent: Consent,
  { stood, forked = [], locations = recordedLocations(observed) }: Recovery = {},
): Reconstruction {
  const observation = inOrder(observed);
  const chains = chainsOf(observation, logId);
  const copies = copiesOf(observation, logId);
  const merged = mergeLoglets(copies, chains, observation.archives);
  const latest = stood ?? latestGeneration(observation);
  const branching = chooseBranch(merged, latest, consent.chosenSides?.get(logId));
  const witnesses = {
    loglets: [...merged.loglets.values()],
    latestGeneration: latest?.number ?? 0,
    path: branching.path,
    servers: observation.servers,
    chains,
    trims: listTrims(logId, { servers: observation.servers, chains }),
    damagedServers: damagedServers(observation, logId, merged),
    locations,
  };
  const { repository } = observation;
  const end = endOfChain({ ...witnesses, candidates: branching.candidates, repository });
  const path = retainedPath(branching.path, end);
  const retired = retiredStores(path, chains);
  const { servers } = observation;
  const trim = findTrim(logId, { ...observed, servers, chains }, { path, retired: new Set(retired) });
  const segments = judgeAll(path, end, trim, { servers, retired: new Set(retired) });
  const backedUp = backedUpOf(observed, logId);
  const inBackup = findBeyondEnd({ backedUp, path, branching, end, trimPoint: trim.trimPoint, chains });
  const inTrim = inBackup.found === undefined ? findTrimAboveTail(end, trim.confirmed, witnesses) : undefined;
  const beyondEnd = inTrim
    ? { ...inTrim, ...inBackup, problems: [...inBackup.problems, ...inTrim.problems] }
    : inBackup;
  const chain =
    end && buildChain({ observation, logId, path, end, trim, retired, chains, consent, beyondEnd });
  // A visible fork is reported as a fork and is never proven, so there is no need to look for a hidden one.
  const isForked = branching.forks.length + branching.decided.length > 0;
  const search = isForked ? undefined : findHiddenSibling({ ...witnesses, path, repository, retired });
  const hiddenSibling = search?.hiddenSibling;
  const problems = findProblems({
    logId,
    merged,
    branching,
    end,
    path,
    trim,
    witnesses,
    forked,
    hiddenSibling,
  }).concat(beyondEnd.problems);
  return {
    logId,
    verdict: decideVerdict(problems),
    problems,
    segments,
    ...(end && { end }),
    branching,
    isForkedOnServers: isForkedOnServers(branching, copies, latest),
    blindSpots: findBlindSpots(witnesses),
    reliesOnRepository: end?.proof.kind === 'repository fence' || search?.reliesOnRepository === true,
    rejected: merged.rejected,
    trimPoint: trim.trimPoint,
    trim,
    loss: computeLoss({ segments, end, trim, forks: branching.forks, hiddenSibling, beyondEnd }),
    beyondEnd,
    versionSeen: versionSeen(copies, chains),
    retired,
    ...(chain && { chain }),
  };
}

const latestGeneration = once((observation: Observation): Generation | undefined => {
  const { servers, repository, registers, numberTaken: number } = observation;
  return greatestGeneration([
    ...(repository?.greatestClaim ? [repository.greatestClaim] : []),
    ...(number === undefined ? [] : [{ ...FIRST_GENERATION, number }]),
    ...registers.map(({ chain }) => chain.generation),
    ...servers.flatMap(({ answer }) => (answer.kind === 'answered' ? (answer.status.generation ?? []) : [])),
  ]);
});

/** Every log that any evidence mentions, ascending. */
export function logsIn(observation: Observation): LogId[] {
  const ids = new Set<LogId>(observation.chains.map(({ chain }) => chain.logId));
  for (const { answer } of observation.servers) {
    if (answer.kind !== 'answered') continue;
    for (const logId of logsAmong(answer.loglets)) ids.add(logId);
    for (const trim of answer.trims) ids.add(trim.logId);
  }
  return [...ids].sort(byName);
}

const logsAmong = once(
  (loglets: readonly LogletState[]) => new Set(loglets.map(({ descriptor }) => descriptor.logId)),
);

/**
 * A server with a record that cannot be read or cannot be validated may hold an unseen successor. So may a
 * server with a partial copy that looks like an orphan, because its activation may have been lost.
 */
function damagedServers(observation: Observation, logId: LogId, merged: MergedLoglets): Set<ServerId> {
  const undecidable = new Set(merged.undecidable);
  const holdsUndecidable = (loglets: readonly LogletState[]) =>
    undecidable.size > 0 && loglets.some((state) => undecidable.has(state.descriptor.logletId));
  const mayHaveLostMark = ({ partial, activatedAt }: LogletState) =>
    partial === true && activatedAt === undefined;
  const damaged = observation.servers.filter(
    ({ answer }) =>
      answer.kind === 'answered' &&
      (answer.damaged.length > 0 ||
        holdsUndecidable(answer.loglets) ||
        logletsIn(answer.loglets, logId).some(mayHaveLostMark)),
  );
  return new Set(damaged.map((server) => server.serverId));
}

/** Under a repository fence the chain may end before the last installed loglet. */
function retainedPath(path: readonly LogletInfo[], end: EndOfChain | undefined): readonly LogletInfo[] {
  if (end === undefined) return path;
  return path.slice(0, path.indexOf(end.tip) + 1);
}

function judgeAll(
  path: readonly LogletInfo[],
  end: EndOfChain | undefined,
  { trimPoint, claimed, undoneFrom }: TrimFinding,
  { servers, retired }: { servers: readonly ObservedServer[]; retired: ReadonlySet<StoreId> },
): SegmentVerdict[] {
  const context = {
    servers: new Map(servers.map((one) => [one.serverId, one])),
    retired,
    inService: serversInService(servers, path, retired),
    nextRules: path.findLast(({ descriptor }) => descriptor !== undefined)?.descriptor?.nextRules ?? [],
  };
  return path.map((info, index) => {
    const active = info === end?.tip && end.last.state === 'active';
    return judgeSegment(
      info,
      { end: findEnd(path, index, end), trimPoint, claimed: undoneFrom ?? claimed, active },
      context,
    );
  });
}

function findEnd(
  path: readonly LogletInfo[],
  index: number,
  end: EndOfChain | undefined,
): Position | undefined {
  const next = path[index + 1];
  if (next !== undefined) return next.start;
  if (end?.last.state === 'sealed') return end.last.tail;
  return end?.last.state === 'unsealable' ? end.last.tailAcceptingLoss : undefined;
}

interface ChainInput {
  readonly observation: Observation;
  readonly logId: LogId;
  readonly path: readonly LogletInfo[];
  readonly end: EndOfChain;
  readonly trim: TrimFinding;
  readonly retired: readonly StoreId[];
  readonly chains: readonly ChainEvidence[];
  readonly consent: Consent;
  readonly beyondEnd: BeyondEnd;
}

/**
 * Builds the chain as the register will hold it. The last segment is open, and is closed when the chain is
 * extended. If the operator accepts loss, the last segment records the position from which entries may be
 * missing.
 */
function buildChain(input: ChainInput): Reconstruction['chain'] {
  const { observation, logId, end, trim, retired, chains, consent } = input;
  const { trimPoint } = trim;
  const unnamed = end.tip.durability === undefined;
  // If only a close record names the last loglet and its servers are gone, the log continues from its
  // predecessor's end.
  const path = unnamed ? input.path.slice(0, -1) : input.path;
  const tip = path.at(-1);
  const terms = tip && (successorTerms(tip, chains) ?? fallbackTerms(tip));
  if (tip === undefined || terms === undefined) return undefined;
  if (end.last.state === 'unsealable' && !consent.acceptLoss.has(logId)) return undefined;
  const all = path
    // With a leading spread, Node 20 would give each segment its own hidden class, which triples its size.
    .map((info, index) =>
      Object.assign(
        segmentFrom(info, path[index + 1]?.start),
        laterCopiesIn(info, { trimPoint, end: path[index + 1]?.start }, observation),
        inheritDuty(path[index - 1], chains),
      ),
    );
  const segments = segmentsAfterTrim(all, trimPoint);
  const last = segments.at(-1);
  if (last === undefined) return undefined;
  const chain = {
    clusterId: observation.clusterId,
    logId,
    trimPoint,
    retired,
    segments: [...segments.slice(0, -1), withLoss(last, input)],
    ...terms,
    frozen: true,
    ...dismissedIn(chains),
  };
  const shape: Chain = {
    ...chain,
    generation: { number: 1, recoveryId: '' as Generation['recoveryId'] },
    version: 1,
    generationStart: 1,
  };
  return chainProblems(shape).length === 0 ? chain : undefined;
}

/**
 * Used when no evidence says which successors the last loglet allowed. The safe choice is the same policy on
 * the same number of servers.
 */
function fallbackTerms(tip: LogletInfo): Pick<Chain, 'nextRules' | 'snapshots'> | undefined {
  if (tip.durability === undefined) return undefined;
  return {
    nextRules: [
      { durability: tip.durability, minNodesetSize: replicaGroups(tip.nodeset)[0]?.length ?? 1, minZones: 0 },
    ],
    snapshots: { mode: 'off' },
  };
}

function segmentFrom(info: LogletInfo, end: Position | undefined): Segment {
  const { index, logletId, start, nodeset, durability = { kind: 'all' } } = info;
  const sequencer = info.segment?.sequencer;
  const base: Segment = info.descriptor
    ? toSegment(info.descriptor)
    : { index, logletId, kind: findKind(info), start, nodeset, durability, ...(sequencer && { sequencer }) };
  const { lost } = info;
  const loss = findAcceptedLoss(info, end);
  const fields = { ...(end !== undefined && { end }), ...(loss && { loss }), ...(lost && { lost }) };
  return Object.assign(base, fields, archiveIn(info, end));
}

/**
 * Archived entries outlive the register that listed them. The archive is kept only if the segment has an end
 * and the archive lies within the segment.
 */
function archiveIn({ archive, start }: LogletInfo, end: Position | undefined): Partial<Segment> {
  if (archive === undefined || end === undefined) return {};
  const fits = archive.spans.every(({ from, to }) => from >= start && to <= end);
  return fits ? { kind: 'archive', archive } : {};
}

/**
 * A segment must still be in a snapshot before its activation, even if the register that recorded this
 * requirement is lost.
 */
function inheritDuty(
  predecessor: LogletInfo | undefined,
  chains: readonly ChainEvidence[],
): Pick<Segment, 'snapshotRequired'> {
  const terms = predecessor && successorTerms(predecessor, chains);
  return terms?.snapshots.mode === 'required' ? { snapshotRequired: true } : {};
}

/**
 * Records the accepted loss. The unreachable members of the nodeset could still acknowledge entries by
 * themselves, so the record includes the operator's statement that they are cut off.
 */
function withLoss(segment: Segment, { end, trim: { claimed, trimPoint }, beyondEnd }: ChainInput): Segment {
  const from = lossFrom(end, claimed, beyondEnd);
  if (from === undefined) {
    // A loss that was accepted earlier still applies, but servers that have returned since may report a trim
    // beyond it.
    const { loss } = segment;
    return loss && loss.from < trimPoint ? { ...segment, loss: { ...loss, from: trimPoint } } : segment;
  }
  const live = new Set(liveMembers(end.tip).map((copy) => copy.serverId));
  const fencedOutside = end.tip.nodeset.map((member) => member.serverId).filter((id) => !live.has(id));
  return { ...segment, loss: { from, fencedOutside, reason: 'loss accepted by the operator' } };
}

/**
 * Counts the servers that could hold copies, now or after they return. A server whose stores are all retired
 * cannot.
 */
function serversInService(
  servers: readonly ObservedServer[],
  path: readonly LogletInfo[],
  retired: ReadonlySet<StoreId>,
): number {
  const storesOf = storesByServer(path);
  const isOut = ({ serverId, answer }: ObservedServer): boolean => {
    if (answer.kind === 'answered') return answer.status.retired;
    return answer.kind === 'silent' && isRetired(serverId, { storesOf, retired });
  };
  return servers.filter((server) => server.kind === undefined && !isOut(server)).length;
}
