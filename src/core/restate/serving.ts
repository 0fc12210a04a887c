import { inflect, listed, listOf } from '../text.ts';
import type { ReplicaStatus } from './evidence.ts';
import { copiesIn } from './logs/endLog.ts';
import { HOLD_REASON } from './nodes/inspection.ts';
import {
  type Cluster,
  describeRestart,
  formatCommand,
  isWorker,
  listNames,
  type Obstacle,
} from './placement.ts';
import { FREEZE_REASON, REPLACED_REASON } from './standby/standby.ts';
import { nodeName, type PartitionEpoch } from './values.ts';

export interface ServingCluster extends Cluster {
  readonly epochs: readonly PartitionEpoch[];
  /** Absent if no node could be asked. */
  readonly replicas?: readonly ReplicaStatus[] | undefined;
}

/** An obstacle that concerns only some partitions. */
export interface Freeze extends Obstacle {
  readonly partitionIds: readonly number[];
}

/** Lifting one of these freezes by hand would let a partition run that a recovery keeps stopped. */
const OWN_REASONS: readonly (string | undefined)[] = [HOLD_REASON, FREEZE_REASON, REPLACED_REASON];

/** Returns the freezes that do harm. A freeze of a partition that works is ordinary maintenance. */
export function findFreezes(cluster: ServingCluster): Freeze[] {
  const { nodes, running, chains, table } = cluster;
  const epochs = cluster.epochs.filter(({ partitionId, freeze }) => {
    const end = chains?.logs.get(partitionId)?.at(-1);
    return !OWN_REASONS.includes(freeze) && !(end?.kind === 'sealed' && end.permanent);
  });
  const listWorkers = ({ replicaSet }: PartitionEpoch) =>
    nodes.filter((node) => replicaSet.includes(node.id) && isWorker(node));
  const canRun = (epoch: PartitionEpoch) => listWorkers(epoch).some(({ id }) => running.has(id));
  const isShort = (epoch: PartitionEpoch) =>
    listWorkers(epoch).filter(({ id, storageState }) => running.has(id) || storageState !== 'disabled')
      .length < copiesIn(table?.replication ?? {});
  // An unfrozen partition still needs a worker.
  if (!nodes.some((node) => running.has(node.id) && isWorker(node))) return [];
  const placed = epochs.filter(({ placementFreeze }) => placementFreeze !== undefined);
  const unelected = epochs.filter((epoch) => epoch.freeze !== undefined && lacksLeader(cluster, epoch));
  const stranded = placed.filter((epoch) => !canRun(epoch));
  const short = placed.filter((epoch) => canRun(epoch) && isShort(epoch));
  return listOf(
    unelected.length > 0 && electionFreeze(cluster, unelected),
    stranded.length > 0 && placementFreeze(cluster, stranded, 'leaders'),
    short.length > 0 && placementFreeze(cluster, short, 'partitions'),
  );
}

/** The register names the last leader that was elected, which loses its office when its node restarts. */
export function lacksLeader(
  { nodes, running, replicas }: ServingCluster,
  { partitionId, leader }: PartitionEpoch,
): boolean {
  return replicas === undefined
    ? !nodes.some(
        ({ id, generation }) => running.has(id) && id === leader?.id && generation === leader.generation,
      )
    : !replicas.some((one) => one.partitionId === partitionId && one.leads && running.has(one.node.id));
}

/** No other role implies `http-ingress` in any supported version. A node that is only down is not blamed. */
export function findMissingIngress({ nodes, running }: Cluster): Obstacle[] {
  const inService = nodes.filter(({ id, storageState }) => running.has(id) || storageState !== 'disabled');
  const names = listNames(nodes.filter((node) => running.has(node.id) && isWorker(node)));
  if (names.length === 0 || inService.some(({ roles }) => roles.includes('http-ingress'))) return [];
  return [
    {
      subject: 'calls',
      setting: 'roles',
      names,
      cause: 'No node has the role http-ingress, so clients cannot call any service.',
      remedy: `Add \`"http-ingress"\` to \`roles\` ${describeRestart(names)}.`,
    },
  ];
}

function electionFreeze(cluster: Cluster, epochs: readonly PartitionEpoch[]): Freeze {
  const partitionIds = listIds(epochs);
  return {
    subject: 'leaders',
    setting: 'freeze',
    names: [],
    partitionIds,
    cause: `The leader election of ${describePartitions(partitionIds)} is frozen (${listReasons(epochs, 'freeze')}).`,
    // Since 1.7.3 the command is named `leadership`, and restatectl accepts the old name as its prefix.
    remedy: `Run ${formatUnfreeze(cluster, 'leader', partitionIds)}.`,
  };
}

function placementFreeze(
  cluster: Cluster,
  epochs: readonly PartitionEpoch[],
  subject: 'leaders' | 'partitions',
): Freeze {
  const partitionIds = listIds(epochs);
  const members = new Set(epochs.flatMap(({ replicaSet }) => replicaSet));
  const names = [...members].map((id) => nodeName(cluster.nodes, id)).sort();
  const shortfall =
    subject === 'leaders'
      ? `which ${inflect(names.length, 'is not a running worker', 'are not running workers')}`
      : 'which gives too few replicas';
  return {
    subject,
    setting: 'freeze',
    names,
    partitionIds,
    cause:
      `The placement of ${describePartitions(partitionIds)} is frozen (${listReasons(epochs, 'placementFreeze')}) ` +
      `${names.length > 0 ? `on ${listed(names)}, ${shortfall}` : 'without any replica'}.`,
    remedy: `Run ${formatUnfreeze(cluster, 'placement', partitionIds)}.`,
  };
}

function formatUnfreeze(cluster: Cluster, policy: string, partitionIds: readonly number[]): string {
  return formatCommand(cluster, ['partitions', policy, 'unfreeze', ...partitionIds.map(String)]);
}

function listIds(epochs: readonly PartitionEpoch[]): number[] {
  return epochs.map(({ partitionId }) => partitionId).sort((a, b) => a - b);
}

function listReasons(epochs: readonly PartitionEpoch[], field: 'freeze' | 'placementFreeze'): string {
  return [...new Set(epochs.map((epoch) => JSON.stringify(epoch[field])))].join(', ');
}

export function describePartitions(ids: readonly number[]): string {
  return `${inflect(ids.length, 'partition')} ${listed(ids.map(String))}`;
}
