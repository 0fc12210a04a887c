import type { AccessFailure } from '../../evidence.ts';
import type { ClusterNode } from '../values.ts';

/** Evidence that a node is running, although it does not answer this machine. */
export interface SignOfLife {
  readonly nodeId: number;
  /**
   * - `relayed`: it answered a query that a reachable node passed on.
   * - `gossip`: a reachable node's failure detector has reported it alive for longer than the detector needs
   *   to notice a crash.
   * - `tail`: a log grows that the reachable nodes could not write alone. This proves only that some
   *   unreachable node of its nodeset runs.
   */
  readonly sign: 'relayed' | 'gossip' | 'tail' | AccessFailure;
}

const DESCRIPTIONS: Readonly<Record<SignOfLife['sign'], string>> = {
  relayed: 'it answers queries through another node',
  gossip: 'other nodes report it alive',
  tail: 'a log keeps growing that the reachable nodes could not write alone',
  reply: 'its address answers, although not as expected',
  credentials: 'a server at its address rejects our credentials',
  tls: 'a server at its address fails the TLS handshake',
};

export function describeSign({ sign }: SignOfLife): string {
  return DESCRIPTIONS[sign];
}

/**
 * Whether the sign shows that the node takes part in the cluster. A rejected connection shows only that a
 * process listens.
 */
export function showsParticipation({ sign }: SignOfLife): boolean {
  return sign === 'relayed' || sign === 'gossip' || sign === 'tail';
}

/** One sentence for each of these nodes that must not be given up because it shows a sign of life. */
export function objectToGivingUp(nodes: readonly ClusterNode[], signs: readonly SignOfLife[]): string[] {
  return nodes.flatMap(({ id, name, address }) => {
    const sign = signs.find(({ nodeId }) => nodeId === id);
    if (sign === undefined) return [];
    return (
      `${name} cannot be given up, because ${describeSign(sign)}. Make ${address} reachable from ` +
      'this machine (`vlog-dr doctor` shows why it is not), or stop the node first.'
    );
  });
}
