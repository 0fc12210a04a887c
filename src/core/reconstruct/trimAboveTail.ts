import { largest } from '../compare.ts';
import { compareGenerations } from '../generation.ts';
import type { Position } from '../ids.ts';
import { containsCommitQuorum, quorumSystem } from '../quorum.ts';
import type { BeyondEnd } from './backedUp.ts';
import { liveMembers, type Witnesses } from './candidates.ts';
import type { EndOfChain } from './end.ts';
import { highestTail } from './logletInfo.ts';
import type { Claim } from './trim.ts';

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
