import { smallest } from '../../compare.ts';
import type { Durability } from '../../durability.ts';
import { type Copy, isRunningUnseen, type ObservedServer } from '../../evidence.ts';
import type { Position, ServerId } from '../../ids.ts';
import type { Descriptor } from '../../native/descriptor.ts';
import { liveMembers } from '../../native/reconstruct/candidates.ts';
import { highestCommitted, type LogletInfo } from '../../native/reconstruct/logletInfo.ts';
import { committedLowerBound, tailAnswers } from '../../native/tail.ts';
import { containsCommitQuorum, quorumSystem, type Voter } from '../../quorum.ts';
import { type Margin, marginIn, NOT_EXAMINED } from '../margin.ts';
import { judgePaths, listPaths, type Path, type Paths, type PeerReport, withoutTargets } from './paths.ts';

/** The value of a log's `taking` if enough members are running, but its sequencer reaches too few. */
export const CUT_OFF = 'nothing: sequencer cut off';

/** Whether a log's last loglet accepts appends, and if not, why. */
type AppendState =
  | 'appends'
  /** Only the sequencer is missing. */
  | 'appends after a new sequencer'
  /**
   * The loglet is sealed, or ended by an accepted loss. It will never accept appends again, even if servers
   * return.
   */
  | 'nothing: sealed'
  /** The loglet is not activated, and returning servers would not change that. */
  | 'nothing: not activated'
  /** Too few members answer. */
  | 'nothing: members missing'
  /** Enough members answer, but too few of them can store entries. */
  | 'nothing: disks full'
  | typeof CUT_OFF
  /** The answer depends on running members, or on paths between them, that could not be examined. */
  | typeof NOT_EXAMINED;

export interface LastLoglet {
  readonly info: LogletInfo;
  readonly live: readonly Copy[];
  /** Members that do not answer, or answer with another store or without the loglet. */
  readonly missing: readonly ServerId[];
  readonly taking: AppendState;
  /** The margin, counting the members that answer. */
  readonly margin: Margin;
  /** The margin, also counting running members that could not be examined. Findings are based on this one. */
  readonly runningMargin: Margin;
  /** Members that answer, and cannot store entries. */
  readonly full: readonly ServerId[];
  /** Absent if the sequencers were not asked. */
  readonly paths?: Paths;
}

/** Returns `undefined` if only a close record names the loglet, because its policy is then unknown. */
export function lastLoglet(
  info: LogletInfo,
  servers: ReadonlyMap<ServerId, ObservedServer>,
): LastLoglet | undefined {
  const { durability } = info;
  if (durability === undefined) return undefined;
  const live = liveMembers(info);
  const answering = new Set(live.map((copy) => copy.serverId));
  const missing = info.nodeset
    .map((member) => member.serverId)
    .filter((id) => !answering.has(id))
    .sort();
  const placed = { nodeset: info.nodeset, durability };
  const margin = computeMargin(placed, answering);
  const unseen = info.nodeset
    .filter(({ serverId, storeId }) => isRunningUnseen(servers.get(serverId), storeId))
    .map(({ serverId }) => serverId);
  const runningMargin =
    unseen.length === 0 ? margin : computeMargin(placed, new Set([...answering, ...unseen]));
  const full = idsOf(live).filter((id) => {
    const answer = servers.get(id)?.answer;
    return answer?.kind === 'answered' && answer.status.room === 'none';
  });
  const taking = judgeAppends({ ...info, durability }, { live, missing, unseen, full, servers });
  return { info, live, missing, taking, margin, runningMargin, full };
}

/** Lists the paths that decide whether appends succeed. There are none if the members alone rule that out. */
export function pathsToProbe({ info, live, full, taking }: LastLoglet): Path[] {
  if (taking !== 'appends' && taking !== 'appends after a new sequencer') return [];
  return listPaths(info, idsOf(live)).filter(({ to }) => !full.includes(to));
}

/**
 * Judges a last loglet again, with the reports of its sequencers about their peers. `isRefused` means that a
 * sequencer refused to report its tail. A stripe's sequencer also refuses if it has no address for another
 * one, so a broken path takes precedence.
 */
export function withPaths(
  last: LastLoglet,
  reports: ReadonlyMap<ServerId, PeerReport>,
  isRefused: boolean,
): LastLoglet {
  const { info, live, full } = last;
  const paths = judgePaths(pathsToProbe(last), reports);
  if (last.taking !== 'appends' || info.durability === undefined) return { ...last, paths };
  const system = quorumSystem(info.durability, info.nodeset);
  const active = idsOf(live.filter(({ state }) => state.activatedAt !== undefined));
  const storing = active.filter((id) => !full.includes(id));
  const commitsWithout = (lost: readonly Path[]): boolean =>
    containsCommitQuorum(system, new Set(withoutTargets(storing, lost)));
  if (!commitsWithout(paths.broken)) return { ...last, paths, taking: CUT_OFF };
  if (isRefused) return { ...last, paths, taking: 'appends after a new sequencer' };
  return {
    ...last,
    paths,
    taking: commitsWithout([...paths.broken, ...paths.unknown]) ? 'appends' : NOT_EXAMINED,
  };
}

/** Whether the members and their sequencers are ready, and no path between them is known to be in the way. */
export function mayTakeAppends({ taking, paths }: LastLoglet): boolean {
  return taking === 'appends' || (taking === NOT_EXAMINED && (paths?.unknown.length ?? 0) > 0);
}

interface MemberStates {
  readonly live: readonly Copy[];
  readonly missing: readonly ServerId[];
  readonly unseen: readonly ServerId[];
  readonly full: readonly ServerId[];
  readonly servers: ReadonlyMap<ServerId, ObservedServer>;
}

function judgeAppends(
  info: LogletInfo & { readonly durability: Durability },
  seen: MemberStates,
): AppendState {
  const { live, missing, unseen, full } = seen;
  // After an accepted loss the log continues in another loglet, even if the servers with the lost entries
  // return unsealed.
  if (info.segment?.loss !== undefined) return 'nothing: sealed';
  const system = quorumSystem(info.durability, info.nodeset);
  const commits = (ids: readonly ServerId[]): boolean => containsCommitQuorum(system, new Set(ids));
  const open = live.filter((copy) => !copy.state.sealed);
  const active = open.filter((copy) => copy.state.activatedAt !== undefined);
  const storing = idsOf(active).filter((id) => !full.includes(id));
  const isSequencerUnseen = sequencersOf(info).some(({ serverId }) => unseen.includes(serverId));
  if (commits(storing) && !isSequencerUnseen)
    return hasSequencer(info, seen) ? 'appends' : 'appends after a new sequencer';
  if (commits([...storing, ...unseen])) return NOT_EXAMINED;
  if (commits([...idsOf(active), ...unseen])) return 'nothing: disks full';
  if (!commits([...idsOf(open), ...missing])) return 'nothing: sealed';
  if (active.length < open.length && !commits([...idsOf(active), ...missing]))
    return 'nothing: not activated';
  return 'nothing: members missing';
}

function idsOf(copies: readonly Copy[]): ServerId[] {
  return copies.map((copy) => copy.serverId);
}

/**
 * A sequencer lives in one process, so it does not survive a restart of its server. It also stops at the
 * first sealed copy that it meets, even if a commit quorum of other copies is still open.
 */
function hasSequencer(info: LogletInfo, { live, servers }: MemberStates): boolean {
  if (live.some(({ state }) => state.sealed)) return false;
  const sequencers = sequencersOf(info);
  return (
    sequencers.length > 0 &&
    sequencers.every(({ serverId, incarnation }) => {
      const answer = servers.get(serverId)?.answer;
      return answer?.kind === 'answered' && answer.status.incarnation === incarnation;
    })
  );
}

/** Lists the processes that appends need: the loglet's sequencer, or one for each stripe. */
function sequencersOf({ descriptor, segment }: LogletInfo): readonly Descriptor['sequencer'][] {
  const sequencer = descriptor?.sequencer ?? segment?.sequencer;
  return sequencer === undefined ? [] : (sequencer.stripes ?? [sequencer]);
}

export function computeMargin(
  { nodeset, durability }: { readonly nodeset: readonly Voter[]; readonly durability: Durability },
  responders: ReadonlySet<ServerId>,
): Margin {
  return marginIn(quorumSystem(durability, nodeset), nodeset, responders);
}

/**
 * Returns the tail that a commit quorum of reachable stores holds, or that a store knows to be acknowledged.
 */
export function lowerBound({ info, live }: LastLoglet): Position {
  const { durability } = info;
  const onQuorum =
    durability === undefined ? info.start : committedLowerBound({ ...info, durability }, tailAnswers(live));
  const bound = highestCommitted(live, onQuorum);
  return smallest(bound, info.segment?.loss?.from ?? bound);
}
