import { attempt, isPortError, type PortError } from '../../../core/errors.ts';
import type { ClusterState } from '../../../core/findings/native/clusterState.ts';
import { pathsToProbe } from '../../../core/findings/native/lastLoglet.ts';
import type { PathProblem, PeerReport } from '../../../core/findings/native/paths.ts';
import type { ServerId } from '../../../core/ids.ts';
import type { ServerStatus } from '../../../core/native/logletState.ts';
import type { LogServer, ProbedPeer } from '../../../log/logServer.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';
import type { Cluster } from '../cluster.ts';

/**
 * Asks each server that runs a sequencer whether it reaches the other members. That takes one request per
 * server, however many logs there are. The request holds only server ids, which the server looks up in its
 * own configuration.
 */
export async function probePaths(
  { logServers }: Pick<Cluster, 'logServers'>,
  { logs, servers }: ClusterState,
): Promise<Map<ServerId, PeerReport>> {
  const wanted = new Map<ServerId, Map<ServerId, ServerStatus>>();
  for (const { from, to } of logs.flatMap(({ last }) => (last === undefined ? [] : pathsToProbe(last)))) {
    const answer = servers.get(to)?.server.answer;
    if (answer?.kind === 'answered') wanted.set(from, (wanted.get(from) ?? new Map()).set(to, answer.status));
  }
  const reports = [...wanted].map(
    async ([from, peers]) => [from, await askAboutPeers(logServers.get(from), [...peers.values()])] as const,
  );
  return new Map(await Promise.all(reports));
}

/** `peers` holds the status that each peer has reported to this machine. */
async function askAboutPeers(
  server: LogServer | undefined,
  peers: readonly ServerStatus[],
): Promise<PeerReport> {
  const ids = peers.map(({ serverId }) => serverId);
  const probed = await attempt(async () => server?.probePeers?.(ids));
  if (probed === undefined) return 'no answer';
  if (isPortError(probed)) return explainMissingReport(probed);
  const problems = new Map<ServerId, PathProblem>();
  for (const peer of peers) {
    const probe = probed.find(({ serverId }) => serverId === peer.serverId);
    const problem = judgeProbe(peer, probe);
    if (problem !== undefined) problems.set(peer.serverId, problem);
  }
  return problems;
}

function explainMissingReport(error: PortError): PeerReport {
  const accessFailure = classifyAccessFailure(error);
  return accessFailure === undefined ? 'no answer' : { accessFailure, detail: error.message };
}

/** The incarnation distinguishes a server from another process that runs on a copy of its disk. */
function judgeProbe(expected: ServerStatus, probed: ProbedPeer | undefined): PathProblem | undefined {
  if (probed === undefined) return 'unreachable';
  if (probed.outcome !== 'reached') return probed.outcome;
  return probed.incarnation === expected.incarnation ? undefined : 'other server';
}
