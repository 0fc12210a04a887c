import { attempt, isPortError, type PortError } from '../../../core/errors.ts';
import { logId, logletId } from '../../../core/ids.ts';
import type { LogServer } from '../../../log/logServer.ts';
import { toArray } from '../../../system/concurrency.ts';

/** The probes name data that is not expected to exist, so their cost does not depend on the size of the store. */
const NO_LOG = logId('vlog-dr-probe');
const NO_LOGLET = logletId('00000000000000000000000000');

/**
 * Sends the read-only requests that every recovery needs, and returns the first failure. A status alone proves
 * too little, because a proxy or a role may allow some requests and deny others. The server's refusal to read an
 * unknown loglet counts as success.
 */
export async function findFailingRequest(server: LogServer): Promise<PortError | undefined> {
  const requests: readonly (() => Promise<unknown>)[] = [
    () => toArray(server.inventory({ logId: NO_LOG })),
    () => server.states([NO_LOGLET]),
    () => server.read({ logletId: NO_LOGLET, from: 0n, to: 1n }),
  ];
  const replies = await Promise.all(requests.map((request) => attempt(request)));
  return replies.find((reply): reply is PortError => isPortError(reply));
}
