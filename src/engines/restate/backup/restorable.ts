import { DrError } from '../../../core/errors.ts';
import { copiesIn } from '../../../core/restate/endLog.ts';
import { listJoined, type NodeSettings } from '../../../core/restate/evidence.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { nodeName, toServerId } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';
import { askForCopies, lackingText, setOf, type UnwrittenPoint } from './pointCopies.ts';

/**
 * A restore discards the partitions' state, because it is later than the point, and rebuilds it from a
 * snapshot and the log. So a point is restorable only if every record between the snapshot and the point is
 * on the nodes, and stays there.
 */

const SNAPSHOTS_NEEDED =
  'Set `worker.snapshots.destination` in Restate’s configuration, ' +
  'and the same location as `partitionSnapshots` in the vlog-dr configuration.';

/**
 * Refuses a cluster whose settings discard the records that a point needs. Returns warnings about the other
 * settings.
 */
export function checkSettings(settings: readonly NodeSettings[], set: FoundSet): string[] {
  const nameOf = ({ nodeId }: NodeSettings) => nodeName(set.nodes?.nodes ?? [], nodeId);
  const inMemory = settings.filter(({ isLogInMemory }) => isLogInMemory).map(nameOf);
  if (inMemory.length > 0)
    throw new DrError('E_NOT_RESTORABLE', {
      message:
        `The log-server of ${inMemory.join(', ')} keeps its records in memory only, ` +
        'so a copy of the volume holds none. No restore point was written.',
      hint: 'Turn off `log-server.in-memory` in Restate’s configuration.',
    });
  if (trimsWithoutSnapshots(settings, set))
    throw new DrError('E_NOT_RESTORABLE', {
      message:
        'Restate trims these logs as soon as the partitions have written their state to disk, ' +
        'without waiting for a snapshot. That is its default on a single node. ' +
        'A point would stop being restorable within minutes, so none was written.',
      hint:
        'Set `worker.durability-mode = "balanced"` in Restate’s configuration. ' +
        `${SNAPSHOTS_NEEDED} Then restart Restate. ` +
        'A copy of a single node’s volume also works without a restore point: start the node on it.',
    });
  return settings.flatMap((node) =>
    node.logWalDir === undefined
      ? []
      : [
          `${nameOf(node)} keeps its newest records in ${node.logWalDir}. ` +
            'Copy that directory at the same moment as the node’s volume.',
        ],
  );
}

function trimsWithoutSnapshots(settings: readonly NodeSettings[], { nodes, table }: FoundSet): boolean {
  const workers = (nodes?.nodes ?? []).filter(({ roles }) => roles.includes('worker'));
  const isCluster = workers.length > 1 || copiesIn(table?.replication ?? {}) > 1;
  return workers.some(({ id }) => {
    const mode = settings.find(({ nodeId }) => nodeId === id)?.durabilityMode;
    return mode === undefined ? !isCluster : mode === 'replica-set-only';
  });
}

/** The records that this point needs and that no running node holds, as `log 0: 12 to 40`. */
export async function findMissingRecords(cluster: RestateCluster, point: UnwrittenPoint): Promise<string[]> {
  const copies = listJoined(await cluster.observe()).flatMap(({ id, address, ident }) =>
    ident.roles.includes('log-server') ? { id: toServerId(id), address } : [],
  );
  const logs = point.logs.map(({ logId }) => {
    const snapshot = point.partitionSnapshots?.find(
      ({ partitionId }) => partitionId === Number(logId),
    )?.newest;
    return { logId, from: (snapshot?.lsn ?? 0n) + 1n };
  });
  // Listing every record is slow on a large log. Apart from trimming, records go missing only if a node loses
  // its data.
  const { nodes, chains } = setOf(point);
  const isIntact = (id: number): boolean =>
    copies.some((copy) => copy.id === toServerId(id)) &&
    nodes?.nodes.some((node) => node.id === id && node.storageState !== 'data-loss') === true;
  const toList = [...(chains?.logs.values() ?? [])]
    .flat()
    .flatMap((segment) =>
      segment.kind === 'replicated' && !segment.nodeset.every(isIntact) ? [segment.logletId] : [],
    );
  return lackingText((await askForCopies(cluster, { point, copies, logs, toList: new Set(toList) })).logs);
}

export function missingRecordsError(missing: readonly string[], hasSnapshots: boolean): DrError {
  return new DrError('E_NOT_RESTORABLE', {
    message:
      'The point could not be restored, because records were trimmed or lost and no snapshot covers them ' +
      `(${missing.join('; ')}). No restore point was written, and all logs accept records again.`,
    hint: hasSnapshots
      ? 'Run `vlog-dr assess` to check that every node answers, ' +
        'and check that `partitionSnapshots` is the location of Restate’s snapshots.'
      : `${SNAPSHOTS_NEEDED} Then restart the nodes, and create the point again.`,
  });
}
