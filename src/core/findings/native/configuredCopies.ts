import type { NodesetMember } from '../../durability.ts';
import type { ServerId } from '../../ids.ts';
import { isOnEnsemble } from '../../native/ensemble.ts';
import { isEnsemble } from '../../native/logletKinds.ts';
import type { LogletInfo } from '../../native/reconstruct/logletInfo.ts';
import { replicaGroups } from '../../native/stripes.ts';
import type { ClusterState, LogState } from './clusterState.ts';

/**
 * The number of copies that `nodesetSize` asks for, as far as the servers that are usable now can hold them. A loglet
 * that was created while a server was down has a smaller nodeset. If its stripes have separate nodesets, the number
 * applies to each stripe. An ensemble replicates its loglets by itself.
 */
export function countConfiguredCopies(
  { servers, nodesetSize = 0 }: ClusterState,
  info: LogletInfo,
  replace: ReadonlySet<ServerId> = new Set(),
): number {
  if (isOnEnsemble(info) || info.nodeset.some(({ serverId }) => isEnsembleServer(servers, serverId)))
    return 0;
  const usable = [...servers.values()].filter(
    ({ state, server: { serverId, answer, kind, configured } }) =>
      state === 'ok' &&
      configured &&
      !replace.has(serverId) &&
      !isEnsemble({ kind }) &&
      answer.kind === 'answered' &&
      answer.status.room === undefined,
  );
  return countPossibleCopies(nodesetSize, usable.length, info.nodeset);
}

/** The number of copies of each stripe that `nodesetSize` asks for, as far as this many servers can hold them. */
export function countPossibleCopies(
  nodesetSize: number,
  servers: number,
  nodeset: readonly NodesetMember[],
): number {
  return Math.min(nodesetSize, Math.floor(servers / replicaGroups(nodeset).length));
}

/** An archived segment does not record that it was on an ensemble. */
function isEnsembleServer(servers: ClusterState['servers'], serverId: ServerId): boolean {
  return isEnsemble({ kind: servers.get(serverId)?.server.kind });
}

/** The nodeset, or that of the stripe with the fewest members, without the members that `counts` rejects. */
export function findSmallestGroup(
  nodeset: readonly NodesetMember[],
  counts: (member: NodesetMember) => boolean = () => true,
): readonly NodesetMember[] {
  return replicaGroups(nodeset)
    .map((group) => group.filter(counts))
    .reduce((least, group) => (group.length < least.length ? group : least));
}

/**
 * Returns the servers that store new entries of the log, if a reconfiguration would give it more. An unreachable
 * member counts because it may return, but a member with a new disk does not.
 */
export function findTooFewMembers(
  state: ClusterState,
  { last, register }: LogState,
  replace?: ReadonlySet<ServerId>,
): readonly NodesetMember[] | undefined {
  if (register === undefined || last === undefined || !last.margin.sealable) return undefined;
  if (last.taking !== 'appends' && last.taking !== 'appends after a new sequencer') return undefined;
  const counts = ({ serverId }: NodesetMember): boolean =>
    !last.missing.includes(serverId) || state.servers.get(serverId)?.state === 'unreachable';
  const members = findSmallestGroup(last.info.nodeset, counts);
  return members.length < countConfiguredCopies(state, last.info, replace) ? members : undefined;
}
