import { DrError } from '../../../core/errors.ts';
import type { LogId, LogletId, ServerId } from '../../../core/ids.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import { FIRST_GENERATION } from '../../../core/native/generation.ts';
import { askAll, describeReplies, valuesIn } from '../../../log/askAll.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import type { Cluster } from '../cluster.ts';

/**
 * Deletes the copies that `isLeftover` selects among the first loglets of restores. A rebuild would take a
 * complete one for the other side of a fork. The caller must know that no register will ever name them.
 */
export async function dropLeftovers(
  cluster: Cluster,
  isLeftover: (descriptor: Descriptor) => boolean,
  logId?: LogId,
): Promise<void> {
  const inventories = await askAll(cluster.logServers, cluster.logServers.keys(), async (server) => {
    const value: { serverId: ServerId; logletId: LogletId }[] = [];
    for await (const item of server.inventory(logId && { logId })) {
      const descriptor = item.item === 'loglet' ? item.state.descriptor : undefined;
      if (descriptor?.restored && isLeftover(descriptor))
        value.push({ serverId: server.serverId, logletId: descriptor.logletId });
    }
    return { ok: true, value };
  });
  const { generation = FIRST_GENERATION } = await probeServers(cluster, cluster.clusterId);
  for (const { serverId, logletId } of valuesIn(inventories).flat()) {
    const replies = await askAll(cluster.logServers, [serverId], (server) =>
      server.drop(generation, logletId),
    );
    if (valuesIn(replies).length > 0) continue;
    throw new DrError('E_UNREACHABLE', {
      message: `The entries of an abandoned restore could not be deleted: ${describeReplies(replies)}.`,
      hint: 'Start that server, and run the command again.',
    });
  }
}
