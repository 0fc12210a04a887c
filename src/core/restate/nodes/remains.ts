/** What one node holds, relative to the cluster whose backups are in the repository. */
export interface NodeContents {
  readonly name: string;
  readonly address: string;
  /**
   * Whether it answered as a log-server. Other nodes never hold records, so their empty disks show no loss.
   */
  readonly isLogServer: boolean;
  /** `unknown`: neither the node nor its directory could be examined. */
  readonly holds: 'nothing' | 'this cluster' | 'another cluster' | 'unknown';
  /** Present if the node holds another cluster. */
  readonly other?: OtherCluster;
}

export interface OtherCluster {
  readonly fingerprint: bigint;
  readonly name: string;
  /**
   * False only if its running nodes show that no service was ever registered, so that no call can have been
   * accepted.
   */
  readonly mayHaveWork: boolean;
  /**
   * The node's log-store may predate this cluster, as it does if only the metadata was lost before
   * provisioning.
   */
  readonly mayHaveOldRecords: boolean;
  /** Whether an operator runs it on purpose: it was restored, or it has both services and backups. */
  readonly isInUse: boolean;
  /** Present if it is a restore of this cluster: the time of that restore. */
  readonly restoredAt?: number;
  /** Present if the node is stopped, and a restore has replaced its cluster by this one. */
  readonly isLeftOver?: true;
  /** The node's own name, if the configuration has another one for its address. */
  readonly renamedTo?: string;
}

/** The data of a cluster that remains on its nodes. */
export interface Remains {
  readonly clusterName: string;
  readonly nodes: readonly NodeContents[];
  /** Whether the repository shows that the logs had records. */
  readonly hadRecords: boolean;
  /** The logs that end before a record that the repository knows of. */
  readonly shortLogs: readonly number[];
  /**
   * Present if a restore has replaced the cluster, and no node says which of the two it belongs to. Short logs
   * then prove no loss, because they may be those of this replacement.
   */
  readonly replacement?: bigint;
  /**
   * Whether a surviving metadata store has marked every log-server as `data-loss`. Such nodes exit when they
   * start.
   */
  readonly isMarkedLost: boolean;
}

/**
 * - `empty`: every node that could be examined is empty.
 * - `provisioned`: the nodes were empty, and have formed a new cluster.
 * - `marked`: the metadata store has survived, but every log-server has reported the loss of its data.
 * - `short`: nodes hold data of the cluster, but less than the repository.
 */
export type LossKind = 'empty' | 'provisioned' | 'marked' | 'short';

/**
 * Decides whether the nodes have lost records that the repository knows of. Unreachable nodes alone never
 * show that.
 */
export function judgeRemains(remains: Remains): LossKind | undefined {
  const { nodes, hadRecords, shortLogs, isMarkedLost, clusterName } = remains;
  if (!hadRecords) return undefined;
  const others = nodes.flatMap(({ other }) => other ?? []).filter(({ isLeftOver }) => !isLeftOver);
  const hasOwn = nodes.some(({ holds }) => holds === 'this cluster');
  const logServers = nodes.filter(({ isLogServer }) => isLogServer);
  if (others.length > 0) {
    const hasTakenOver = !hasOwn && logServers.some(({ other }) => other !== undefined);
    return hasTakenOver && others.every((other) => isAccidental(other, clusterName))
      ? 'provisioned'
      : undefined;
  }
  if (isMarkedLost) return 'marked';
  if (hasOwn) return shortLogs.length > 0 && remains.replacement === undefined ? 'short' : undefined;
  return logServers.some(({ holds }) => holds === 'nothing') ? 'empty' : undefined;
}

/**
 * A renamed node also starts empty, but its old data is then likely to be in the directory of its old name.
 */
export function isAccidental(other: OtherCluster, clusterName: string): boolean {
  const { name, isInUse, mayHaveOldRecords, renamedTo } = other;
  return name === clusterName && !isInUse && !mayHaveOldRecords && renamedTo === undefined;
}

export function holdsData({ holds }: NodeContents): boolean {
  return holds === 'this cluster' || holds === 'another cluster';
}
