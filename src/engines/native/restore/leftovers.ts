import { DrError, ignoreDrError } from '../../../core/errors.ts';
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

/** A server that is unreachable now keeps its copies until a repair deletes them. */
export async function dropDiscardedAttempts(
  cluster: Cluster,
  registers: ReadonlyMap<LogId, Chain | undefined>,
): Promise<void> {
  const isDiscarded = ({ logId }: Descriptor, copy: LogletState): boolean =>
    isDiscardedAttempt(copy, registers.get(logId));
  await ignoreDrError(() => dropLeftovers(cluster, isDiscarded), 'E_UNREACHABLE');
}
