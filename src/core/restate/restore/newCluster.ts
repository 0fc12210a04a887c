import { canExtend, copiesIn } from '../logs/endLog.ts';
import { makeLogletId } from '../logs/loglets.ts';
import { epochAbove, type FoundSet, guessedVersion, versionAbove } from '../sets.ts';
import type { ClusterNode, Loglet, PartitionEpoch, Replication } from '../values.ts';

/** Where the logs and partitions of a restored cluster are placed on its new nodes. */
export interface Placement {
  readonly logReplication: Replication;
  /** Absent if every worker has a copy of every partition. */
  readonly partitionReplication?: Replication;
  /** For each log, the loglet that receives the restored records. */
  readonly loglets: ReadonlyMap<number, Loglet>;
  readonly epochs: readonly PartitionEpoch[];
}

interface PlacementRequest {
  /** The registers of the old cluster. */
  readonly old: FoundSet;
  readonly nodes: readonly ClusterNode[];
  readonly logs: readonly { readonly logId: number; readonly from: bigint }[];
  /** The time of planning, in seconds. */
  readonly plannedAt: number;
}

/**
 * Keeps the old replication if the new nodes can satisfy it, and otherwise asks for as many copies as they
 * can hold.
 */
export function placeOnNewNodes({ old, nodes, logs, plannedAt }: PlacementRequest): Placement {
  const idsWith = (role: string): number[] =>
    nodes.flatMap(({ id, roles }) => (roles.includes(role) ? [id] : [])).sort((a, b) => a - b);
  const [logServers, workers] = [idsWith('log-server'), idsWith('worker')];
  // A worker can hold a copy of a partition even if it has no log-server.
  const writable = nodes.map((node) => ({ ...node, storageState: 'read-write' as const }));
  const adapt = (wanted: Replication, ids: readonly number[]): Replication =>
    canExtend(wanted, ids, writable) ? wanted : { node: Math.min(copiesIn(wanted), ids.length) };
  const logReplication = adapt(old.chains?.defaultReplication ?? { node: 1 }, logServers);
  const partitionReplication = old.table?.replication && adapt(old.table.replication, workers);
  const guessed = guessedVersion(plannedAt);
  const loglets = logs.map(({ logId, from }): [number, Loglet] => {
    const narrow = rotate(logServers, logId, 2 * copiesIn(logReplication) - 1);
    const nodeset = canExtend(logReplication, narrow, writable) ? narrow : logServers;
    // Generations start at 1, so with generation 0 no node considers itself the sequencer.
    const sequencer = { id: nodeset[0] ?? 1, generation: 0 };
    const identity = { kind: 'replicated', index: 0, base: from, logletId: makeLogletId(logId, 0) } as const;
    return [logId, { ...identity, sequencer, replication: logReplication, nodeset }];
  });
  const epochs = (old.table?.partitions ?? []).map(({ id }): PartitionEpoch => {
    const before = old.epochs.find(({ partitionId }) => partitionId === id);
    const version = versionAbove(Math.max(before?.version ?? 0, before?.currentVersion ?? 0), guessed);
    const replication = partitionReplication ?? { node: workers.length };
    return {
      partitionId: id,
      version,
      currentVersion: version,
      epoch: epochAbove([before?.epoch ?? 0n], guessed),
      replicaSet: rotate(workers, id, copiesIn(replication)),
      replication,
    };
  });
  return {
    logReplication,
    ...(partitionReplication && { partitionReplication }),
    loglets: new Map(loglets),
    epochs,
  };
}

/** Takes up to `count` ids, starting at a different one for each `turn`. */
function rotate(ids: readonly number[], turn: number, count: number): number[] {
  const start = turn % ids.length;
  return [...ids.slice(start), ...ids.slice(0, start)].slice(0, count);
}
