import { DrError } from '../../../core/errors.ts';
import type { LogId, LogletId, ServerId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import { isDiscardedAttempt } from '../../../core/native/discardedAttempts.ts';
import { FIRST_GENERATION } from '../../../core/native/generation.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { askAll, describeReplies, valuesIn } from '../../../log/askAll.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import type { Cluster } from '../cluster.ts';

/**
 * Deletes the copies that `isLeftover` selects among the first loglets of restores. A rebuild would take a
 * complete one for the other side of a fork. The caller must know that no register will ever name them.
 */
export async function dropLeftovers(
  cluster: Cluster,
  isLeftover: (descriptor: Descriptor, copy: LogletState) => boolean,
  logId?: LogId,
): Promise<void> {
  const inventories = await askAll(cluster.logServers, cluster.logServers.keys(), async (server) => {
    const value: { serverId: ServerId; logletId: LogletId }[] = [];
    for await (const item of server.inventory(logId && { logId })) {
      if (item.item !== 'loglet') continue;
      const { descriptor } = item.state;
      if (descriptor.restored && isLeftover(descriptor, item.state))
        value.push({ serverId: server.serverId, logletId: descriptor.logletId });
    }
    return { ok: true, value };
  });
  const { generation = FIRST_GENERATION } = await probeServers(cluster, cluster.clusterId);
  const failures: string[] = [];
  for (const copies of valuesIn(inventories))
    for (const { serverId, logletId } of copies) {
      const replies = await askAll(cluster.logServers, [serverId], (server) =>
        server.drop(generation, logletId),
      );
      if (valuesIn(replies).length > 0) continue;
      // Each further request to this server could wait for a timeout.
      failures.push(describeReplies(replies));
      break;
    }
  if (failures.length > 0)
    throw new DrError('E_UNREACHABLE', {
      message: `The entries that a restore has given up could not be deleted: ${failures.join(', ')}.`,
      hint: 'Start those servers, and run the command again.',
    });
}

/** A server that fails keeps its copies until a repair deletes them. Returns the failure as a sentence. */
export async function dropDiscardedAttempts(
  cluster: Cluster,
  registers: ReadonlyMap<LogId, Chain | undefined>,
): Promise<string | undefined> {
  const isDiscarded = ({ logId }: Descriptor, copy: LogletState): boolean =>
    isDiscardedAttempt(copy, registers.get(logId));
  try {
    await dropLeftovers(cluster, isDiscarded);
    return undefined;
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_UNREACHABLE') return error.message;
    throw error;
  }
}
