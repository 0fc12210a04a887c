import { omitUndefined } from '../../../core/compare.ts';
import type { Descriptor } from '../../../core/descriptor.ts';
import { DrError } from '../../../core/errors.ts';
import { FIRST_GENERATION } from '../../../core/generation.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import type { RestoreState } from '../../../core/restoreState.ts';
import { askAll, describeReplies, valuesIn } from '../../../log/askAll.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import { readRestoreState } from '../../../log/restoreState.ts';
import { readOrigin } from '../../../repository/native/origins.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { Cluster } from '../cluster.ts';

/** A restore that has already begun to fill the configured cluster, or has finished. */
export interface EarlierRestore
  extends Pick<RestoreState, 'source' | 'formerId' | 'point' | 'stage' | 'servers'>,
    Partial<Pick<RestoreState, 'requested' | 'replaces' | 'appendFirst' | 'damaged'>> {}

interface ListedCopy {
  readonly serverId: ServerId;
  readonly descriptor: Descriptor;
  readonly isActivated: boolean;
}

/**
 * The MetaStore has no record of a restore by 0.6.0 or earlier, or if its server is that old, or if it was lost
 * meanwhile. The origin and the loglets then show how far the restore has got.
 */
export async function observeEarlierRestore(
  cluster: Cluster,
  repository: Repository,
): Promise<EarlierRestore | undefined> {
  const state = await readRestoreState(cluster);
  const origin = state ? undefined : await readOrigin(repository, cluster.clusterId);
  if (origin === undefined) return state;
  const registered = new Set(await cluster.metaStore.list());
  const missing = origin.logs.filter(({ logId }) => !registered.has(logId));
  const loglets = missing.length === 0 ? [] : await listLoglets(cluster);
  const successors = loglets.filter(
    ({ descriptor }) => descriptor.index > 0 && missing.some(({ logId }) => logId === descriptor.logId),
  );
  const wasUsed = successors.some(({ isActivated }) => isActivated);
  const isFinished = (origin.intent?.isFinished ?? missing.length === 0) || wasUsed;
  const isOpening = missing.length < origin.logs.length || successors.length > 0;
  const stage = isFinished ? 'finished' : isOpening ? 'opening' : 'copying';
  const servers = loglets.flatMap(({ descriptor }) => descriptor.nodeset.map(({ serverId }) => serverId));
  const { source, formerId, point, intent } = origin;
  return { source, point, stage, servers, ...omitUndefined({ formerId, replaces: intent?.replaces }) };
}

/** Lists the loglets on the reachable servers. */
async function listLoglets({ logServers }: Cluster, logId?: LogId): Promise<ListedCopy[]> {
  const replies = await askAll(logServers, logServers.keys(), async (server) => {
    const value: ListedCopy[] = [];
    for await (const item of server.inventory(logId && { logId }))
      if (item.item === 'loglet')
        value.push({
          serverId: server.serverId,
          descriptor: item.state.descriptor,
          isActivated: item.state.activatedAt !== undefined,
        });
    return { ok: true, value };
  });
  return valuesIn(replies).flat();
}

/**
 * Deletes the copies that `isLeftover` selects among the first loglets of restores. A rebuild would take a
 * complete one for the other side of a fork. The caller must know that no register will ever name them.
 */
export async function dropLeftovers(
  cluster: Cluster,
  isLeftover: (descriptor: Descriptor) => boolean,
  logId?: LogId,
): Promise<void> {
  const leftovers = (await listLoglets(cluster, logId)).filter(
    ({ descriptor }) => descriptor.restored !== undefined && isLeftover(descriptor),
  );
  const { generation = FIRST_GENERATION } = await probeServers(cluster, cluster.clusterId);
  for (const { serverId, descriptor } of leftovers) {
    const replies = await askAll(cluster.logServers, [serverId], (server) =>
      server.drop(generation, descriptor.logletId),
    );
    if (valuesIn(replies).length > 0) continue;
    throw new DrError('E_UNREACHABLE', {
      message: `The entries of an abandoned restore could not be deleted: ${describeReplies(replies)}.`,
      hint: 'Start that server, and run the command again.',
    });
  }
}
