import type { LogId, ServerId } from '../../core/ids.ts';
import type { ServerStatus } from '../../core/native/logletState.ts';
import { askAll, type Reply } from '../askAll.ts';
import type { LogServer } from '../logServer.ts';

/**
 * Records on these stores that a log exists, so that they can name it if its own servers and its register are
 * lost (protocol §5, missing logs). The record is a trim point of 0, which deletes nothing and which every
 * release can store and read.
 *
 * The log must have been installed, or an interrupted creation would look like a lost log. Each store is
 * called with its own generation, so the call never moves a fence. No operation fails for want of a record,
 * because a rebuild warns of unnamed logs in any case.
 */
export async function recordLog(
  logServers: ReadonlyMap<ServerId, LogServer>,
  logId: LogId,
  stores: readonly Pick<ServerStatus, 'serverId' | 'generation'>[],
): Promise<Reply<unknown>[]> {
  const replies = stores.flatMap(({ serverId, generation }) =>
    generation === undefined
      ? []
      : askAll(logServers, [serverId], (server) => server.trim(generation, logId, 0n)),
  );
  return (await Promise.all(replies)).flat();
}
