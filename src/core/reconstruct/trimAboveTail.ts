import { largest } from '../compare.ts';
import type { Position } from '../ids.ts';
import { containsCommitQuorum, quorumSystem } from '../quorum.ts';
import type { BeyondEnd } from './backedUp.ts';
import { liveMembers } from './candidates.ts';
import type { EndOfChain } from './end.ts';
import type { Claim } from './trim.ts';

/**
 * Detects a trim point above the tail of a loglet that still accepts appends. The trim then came from another side of a
 * fork, and the next entries would count as trimmed as soon as they were acknowledged.
 *
 * The servers answer at different moments, so one server's trim point says nothing about another's tail. Only members
 * that report the trim point themselves count, because a store lists its trim point before its loglets.
 */
export function findTrimAboveTail(
  end: EndOfChain | undefined,
  confirmed: Position,
  trims: readonly Claim[],
): BeyondEnd | undefined {
  if (end?.last.state !== 'active' || end.tip.durability === undefined) return undefined;
  const { index, start, nodeset, durability, segment } = end.tip;
  if (confirmed <= start || segment?.loss !== undefined) return undefined;
  const members = liveMembers(end.tip);
  const possibleHolders = new Set(nodeset.map(({ serverId }) => serverId));
  for (const { serverId, state } of members)
    if (
      state.localTail < confirmed &&
      trims.some(({ by, trimPoint }) => by === serverId && trimPoint >= confirmed)
    )
      possibleHolders.delete(serverId);
  if (containsCommitQuorum(quorumSystem(durability, nodeset), possibleHolders)) return undefined;
  const found = members.map(({ state }) => state.localTail).reduce(largest, start);
  const continueAt = largest(found, confirmed);
  const message = `The log was trimmed to ${confirmed}, but segment ${index} never committed that far. Another segment may have held the trimmed entries, and more. The log would continue at ${continueAt}.`;
  return {
    problems: [{ kind: 'trim beyond the tail', weighs: 'unproven', message }],
    firstMissing: found,
    found,
    continueAt,
  };
}
