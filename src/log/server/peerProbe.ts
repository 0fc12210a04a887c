import { attempt, isPortError } from '../../core/errors.ts';
import { logletId, type ServerId } from '../../core/ids.ts';
import { waitAtMost } from '../../system/hedge.ts';
import type { Clock } from '../../system/ports.ts';
import type { LogServer, ProbedPeer } from '../logServer.ts';

/** No loglet has this id, because an id begins with the time of its creation. */
const NO_LOGLET = logletId('00000000000000000000000000');

/**
 * Checks that a sequencer of this server could store entries on a peer. `peer` comes from this server's own
 * configuration, and is `undefined` if that does not list the id.
 */
export async function probePeer(
  serverId: ServerId,
  peer: LogServer | undefined,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<ProbedPeer> {
  if (peer === undefined) return { serverId, outcome: 'no address' };
  const probing = attempt(() => sendProbe(peer));
  const status = await waitAtMost(clock, timeoutMs, probing);
  if (status === undefined) return { serverId, outcome: 'timeout' };
  if (isPortError(status))
    return { serverId, outcome: status.failure === 'denied' ? 'denied' : 'unreachable' };
  return { serverId, outcome: 'reached', incarnation: status.incarnation };
}

/**
 * A status request needs a weaker role than `store` does, and takes another route. The probe therefore also
 * sends a `store` without entries. The peer refuses it and writes nothing, but the refusal proves the path.
 */
async function sendProbe(peer: LogServer): ReturnType<LogServer['status']> {
  const status = await peer.status();
  await peer.store({ logletId: NO_LOGLET, entries: [], knownCommitted: 0n });
  return status;
}
