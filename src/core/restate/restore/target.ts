import { z } from 'zod';
import type { Frozen } from '../../codec/common.ts';
import { listOf } from '../../text.ts';
import type { Candidate } from '../nodes/compatibility.ts';

/** The nodes onto which a cluster is to be restored. */

export interface TargetNode extends Omit<Candidate, 'name'> {
  readonly address: string;
  /** The node's name in the configuration. */
  readonly name?: string;
  /**
   * - `empty`: it runs and waits to be provisioned.
   * - `stopped`: it has no data, and vlog-dr can start it.
   * - `old data`: it has logs or state of the old cluster, or runs as a part of it.
   * - `in use`: it belongs to another cluster.
   */
  readonly state: 'empty' | 'stopped' | 'silent' | 'old data' | 'in use';
  /** Known only for a node that runs. */
  readonly roles?: readonly string[];
  readonly clusterName?: string;
}

export interface Target {
  readonly nodes: readonly TargetNode[];
  /** Why the metadata store or the snapshot destination cannot be used. */
  readonly problems: readonly string[];
  readonly destination?: string;
}

export type EmptyNode = TargetNode & Candidate;

/** Sorts the nodes that may be metadata servers first, because the first node provisions the cluster. */
export function byMetadataServer(a: TargetNode, b: TargetNode): number {
  const hasStore = ({ roles }: TargetNode): number => Number(roles?.includes('metadata-server') ?? true);
  return hasStore(b) - hasStore(a);
}

/** The running nodes that would receive the data. */
export function listEmptyNodes({ nodes }: Target): EmptyNode[] {
  return nodes.flatMap((node) =>
    node.state === 'empty' ? [{ ...node, name: node.name ?? node.address }] : [],
  );
}

/**
 * How to keep new nodes from becoming a cluster of their own before a restore reaches them. Restate's
 * Kubernetes operator provisions a re-created cluster within seconds, whatever the nodes' own setting says.
 */
export const PROVISIONING_ADVICE =
  'Set `auto-provision = false` in Restate’s configuration. If Restate’s Kubernetes operator runs ' +
  'the nodes, also set `spec.cluster.autoProvision: false` in the RestateCluster.';

const ROLES = ['log-server', 'worker', 'admin'] as const;

/** The reasons why these nodes cannot receive a restored cluster. */
export function findTargetObstacles({ nodes, problems }: Target, clusterName: string): string[] {
  const list = (matches: (node: TargetNode) => boolean): string =>
    nodes.flatMap((node) => (matches(node) ? [node.name ?? node.address] : [])).join(', ');
  const occupied = list(({ state }) => state === 'old data' || state === 'in use');
  if (occupied !== '')
    return listOf(
      `These nodes are not empty: ${occupied}. A restore from the repository never overwrites a node. ` +
        'Start nodes with empty data directories. ' +
        'If the cluster cannot continue on these nodes, `vlog-dr empty-nodes` moves their data aside.',
      PROVISIONING_ADVICE,
    );
  const usable = nodes.filter(({ state }) => state !== 'silent');
  if (usable.length === 0)
    return [
      'No node is reachable. Start nodes with empty data directories and `auto-provision = false`, ' +
        'and list them in `addresses`.',
    ];
  const misnamed = list((node) => (node.clusterName ?? clusterName) !== clusterName);
  const lacking = ROLES.filter((role) => !usable.some(({ roles }) => roles?.includes(role) ?? true));
  return listOf(
    misnamed !== '' && `Set \`cluster-name = "${clusterName}"\` in Restate’s configuration of ${misnamed}.`,
    lacking.length > 0 && `No reachable node has these roles: ${lacking.join(', ')}.`,
    ...problems,
  );
}

const mappedSchema = z.strictObject({
  id: z.string(),
  /** Absent for a Kafka cluster that is defined in the nodes' configuration. */
  from: z.string().exactOptional(),
  to: z.string().exactOptional(),
});
export type DeploymentMapping = Frozen<z.infer<typeof mappedSchema>>;

/**
 * The original's deployments and Kafka clusters. A copy has only those that are mapped `to` another address.
 */
export const copyMappingSchema = z.strictObject({
  deployments: z.array(mappedSchema),
  kafkaClusters: z.array(mappedSchema),
});
export type CopyMapping = Frozen<z.infer<typeof copyMappingSchema>>;

/** Whether a restore of these logs begins with snapshots, although there is no destination to copy them to. */
export function lacksDestination(
  { logs }: { readonly logs: readonly { readonly from: bigint }[] },
  destination: string | undefined,
): boolean {
  return destination === undefined && logs.some(({ from }) => from > 1n);
}

export const NO_DESTINATION: string =
  'The new nodes load the snapshots from their snapshot destination. Set `worker.snapshots.destination` ' +
  'in Restate’s configuration, and the same location as `partitionSnapshots` in ours.';
