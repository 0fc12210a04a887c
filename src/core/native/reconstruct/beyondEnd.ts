import { largest } from '../../compare.ts';
import type { BackedUpLoglet, ChainEvidence, Observation } from '../../evidence.ts';
import type { LogId, LogletId, Position } from '../../ids.ts';
import { containsCommitQuorum, quorumSystem } from '../../quorum.ts';
import { compareGenerations } from '../generation.ts';
import { findRolledBackTail, tailAnswers } from '../tail.ts';
import type { Branching } from './branch.ts';
import { liveMembers, type Witnesses } from './candidates.ts';
import type { EndOfChain } from './end.ts';
import { highestTail, type LogletInfo } from './logletInfo.ts';
import { byLog } from './order.ts';
import type { LogProblem } from './problems.ts';
import type { Claim } from './trim.ts';

/** Committed entries that the repository holds, and that the rebuilt chain would lack (protocol §5). */
export interface BeyondEnd {
  readonly problems: readonly LogProblem[];
  /** The lowest position whose committed entry the chain lacks. */
  readonly firstMissing?: Position;
  /**
   * The position at which the last loglet ends without the repository. Absent if the repository holds nothing
   * beyond it.
   */
  readonly found?: Position;
  /** The lowest position at which the log may continue. Absent together with `found`. */
  readonly continueAt?: Position;
}

interface BeyondEndInput {
  readonly backedUp: readonly BackedUpLoglet[];
  readonly path: readonly LogletInfo[];
  readonly branching: Branching;
  readonly end: EndOfChain | undefined;
  readonly trimPoint: Position;
  readonly chains: readonly ChainEvidence[];
}

const backedUpIn = byLog(({ logId }: BackedUpLoglet) => logId);

export function backedUpOf(
  { backedUp }: Pick<Observation, 'backedUp'>,
  logId: LogId,
): readonly BackedUpLoglet[] {
  return backedUp === undefined ? [] : backedUpIn(backedUp, logId);
}

/**
 * Compares a rebuilt chain with the entries in the repository. Only committed entries are backed up, so an
 * entry beyond the end of its loglet shows that stores were rolled back, or that the end was found without
 * the right ones.
 */
export function findBeyondEnd(input: BeyondEndInput): BeyondEnd {
  const { backedUp, path, branching, end, trimPoint, chains } = input;
  if (end === undefined || backedUp.length === 0) return { problems: [] };
  // The rules for siblings already account for the loglets that they leave out.
  const settled = new Set<LogletId>([
    ...[...branching.abandoned, ...branching.otherSides].map(({ logletId }) => logletId),
    ...chains.flatMap(({ chain }) => chain.dismissed ?? []),
  ]);
  const held = new Map(
    backedUp.flatMap((one) =>
      one.to > trimPoint && !settled.has(one.logletId) ? [[one.logletId, one]] : [],
    ),
  );
  const reused = path.flatMap((info, at) => {
    const [to, next] = [held.get(info.logletId)?.to ?? 0n, path[at + 1]];
    if (next === undefined) return [];
    held.delete(info.logletId);
    const isKnown = to <= next.start || info.segment?.loss !== undefined;
    return isKnown ? [] : [{ index: info.index, from: next.start, to }];
  });
  const problems = reused.map(({ index, from, to }) =>
    toProblem(
      `The repository holds committed entries of segment ${index} up to ${to}, ` +
        `but the log continued at ${from} without them.`,
    ),
  );
  const [highest] = [...held.values()].sort((a, b) => (a.to > b.to ? -1 : 1));
  const found = highest && endBelow(end, highest.to);
  if (highest === undefined || found === undefined)
    return { problems, ...(reused[0] && { firstMissing: reused[0].from }) };
  const { tip, last } = end;
  const continueAt = largest(
    highest.to,
    last.state === 'unsealable' ? 0n : highestTail(liveMembers(tip), tip.start),
  );
  const beyond = { firstMissing: reused[0]?.from ?? found, found, continueAt };
  const isTip = highest.logletId === tip.logletId;
  // The operator has to accept the loss of an unsealable loglet in any case, and its backup only reduces that
  // loss.
  if (isTip && last.state === 'unsealable') return { problems, ...beyond };
  const of = isTip ? 'it' : `loglet ${highest.logletId}, which is not in this chain,`;
  const problem = toProblem(
    `Segment ${tip.index} ends at ${found} on its servers, but the repository holds committed ` +
      `entries of ${of} up to ${highest.to}. Servers may have been restored from older copies, ` +
      `and more entries may have been acknowledged. The log would continue at ${continueAt}.`,
  );
  return { problems: [...problems, problem], ...beyond };
}

/**
 * Returns the end of the last loglet if it is known to lie below `committed`, and no operator has decided it.
 */
function endBelow({ tip, last }: EndOfChain, committed: Position): Position | undefined {
  const { durability, segment } = tip;
  if (segment?.loss !== undefined) return undefined;
  if (last.state === 'unsealable')
    return last.tailAcceptingLoss < committed ? last.tailAcceptingLoss : undefined;
  return durability && findRolledBackTail({ ...tip, durability }, tailAnswers(liveMembers(tip)), committed);
}

function toProblem(message: string): LogProblem {
  return { kind: 'backup beyond the end', weighs: 'unproven', message };
}

/**
 * Detects a trim point above the tail of a loglet that still accepts appends. The trim then came from another
 * side of a fork, and the next entries would count as trimmed as soon as they were acknowledged.
 *
 * The servers answer at different moments. While clients can still trim the log, one server's trim point
 * therefore says nothing about another's tail, and only members that report it themselves count. A store
 * lists its trim point before its loglets.
 */
export function findTrimAboveTail(
  end: EndOfChain | undefined,
  confirmed: Position,
  witnesses: Witnesses,
): BeyondEnd | undefined {
  if (end?.last.state !== 'active' || end.tip.durability === undefined) return undefined;
  const { index, start, nodeset, durability, segment } = end.tip;
  if (confirmed <= start || segment?.loss !== undefined) return undefined;
  const members = liveMembers(end.tip);
  const possibleHolders = new Set(nodeset.map(({ serverId }) => serverId));
  const reports = witnesses.trims.filter(({ trimPoint }) => trimPoint >= confirmed);
  const isPast = reports.some((trim) => precedesObservation(trim, witnesses));
  for (const { serverId, state } of members)
    if (state.localTail < confirmed && (isPast || reports.some(({ by }) => by === serverId)))
      possibleHolders.delete(serverId);
  if (containsCommitQuorum(quorumSystem(durability, nodeset), possibleHolders)) return undefined;
  const found = highestTail(members, start);
  const continueAt = largest(found, confirmed);
  const message =
    `The log was trimmed to ${confirmed}, but segment ${index} never committed that far. ` +
    `Another segment may have held the trimmed entries, and more. The log would continue at ${continueAt}.`;
  return {
    problems: [{ kind: 'trim beyond the tail', weighs: 'unproven', message }],
    firstMissing: found,
    found,
    continueAt,
  };
}

/** A trim needs a register, and a server refuses it once a recovery has raised that server's generation. */
function precedesObservation({ by, generation }: Claim, { chains, servers }: Witnesses): boolean {
  if (!chains.some(({ source }) => source === 'register')) return true;
  const answer = servers.find(({ serverId }) => serverId === by)?.answer;
  const held = answer?.kind === 'answered' ? answer.status.generation : undefined;
  return held !== undefined && compareGenerations(held, generation) > 0;
}
