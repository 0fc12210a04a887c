import { z } from 'zod';
import { type Frozen, serverIdSchema } from '../../../core/codec/common.ts';
import { shellText } from '../../../core/commandLine.ts';
import { type Consents, expandAll, planConsents } from '../../../core/consent.ts';
import {
  type CopiesState,
  copiesOf,
  copiesResultSchema,
  isStoring,
  listIncompleteLogs,
  type ShortLoglet,
  withoutNodes,
} from '../../../core/restate/logs/copies.ts';
import { canExtend, configuredReplication, copiesIn, mostCopies } from '../../../core/restate/logs/endLog.ts';
import { isAheadOfLog } from '../../../core/restate/logs/workingCopies.ts';
import { describeObstacles, findObstacles, takesSegments } from '../../../core/restate/placement.ts';
import {
  type ClusterNode,
  formatReplication,
  nodeName,
  type Replication,
  sameReplication,
  toServerId,
} from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { type Draft, plannedResult } from '../../../plans/plan.ts';
import { replicationSchema, restateHead } from '../../shared/restatePlanHead.ts';
import { type NodeChanges, type NodeRequest, planNodeChanges } from './nodeChanges.ts';

const nodeSchema = z.strictObject({ id: serverIdSchema, name: z.string() });
const processSchema = z.strictObject({ name: z.string(), address: z.string() });

/**
 * `repair` for Restate: restores the required number of working copies of logs and partitions, on the
 * existing nodes.
 */
export const restateRepairPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('restate-repair'),
  command: z.literal('repair'),
  replication: replicationSchema,
  /** Whether the cluster's settings currently specify a different replication. */
  changesSettings: z.boolean(),
  /** Lost nodes that logs still depend on. */
  replace: z.array(nodeSchema),
  /** Lost nodes that the built-in metadata store may still count as members. */
  gone: z.array(nodeSchema),
  partitions: z.array(z.number().int().min(0)),
  /** Whether snapshots are taken. Without them, a new replica reads its log from the beginning. */
  snapshots: z.boolean(),
  /** Nodes that are deleted from the nodes configuration, which frees their names. */
  remove: z.array(nodeSchema).exactOptional(),
  /** Running nodes whose copies are moved away before they are stopped and removed. */
  drain: z.array(nodeSchema.extend({ address: z.string(), isStoreMember: z.boolean() })).exactOptional(),
  /** Nodes that join again under their old name, without data. They get a new id, unless theirs is fixed. */
  rejoin: z.array(processSchema.extend({ setAside: z.boolean() })).exactOptional(),
  /** Nodes that are marked `data-loss` although they have their data, and that return under their old id. */
  readmit: z.array(nodeSchema.extend({ address: z.string() })).exactOptional(),
  restart: z.array(processSchema).exactOptional(),
  /** Nodes that are restarted without their partition stores. */
  resetPartitions: z.array(processSchema).exactOptional(),
  /**
   * The plan changes only nodes, because nothing else was requested or too few nodes are left for the copies.
   */
  skipsCopies: z.literal(true).exactOptional(),
  /**
   * The loglets in which records have too few copies, by their remedies. Copying is tried first. If present,
   * the repair ends with a check of all records, even if both lists are empty.
   */
  shortLoglets: z.strictObject({ copy: z.array(z.string()), trim: z.array(z.string()) }).exactOptional(),
});
export type RestateRepairPlan = Frozen<z.infer<typeof restateRepairPlanSchema>>;

export const restateRepairResultSchema = plannedResult(restateRepairPlanSchema.shape, {
  copies: z.array(copiesResultSchema),
  /** One sentence for each loglet whose records still have too few copies. */
  unresolved: z.array(z.string()),
});

export interface RepairRequest extends NodeRequest {
  readonly replication?: Replication;
  /** The readmitted nodes whose directories the operator confirms to be the latest. */
  readonly acceptUnproven?: readonly string[];
}

const MAY_BE_OLDER_COPY =
  'An older copy of a node’s directory, such as a volume snapshot, passes the same check as the latest one. ' +
  'If the directory may be such a copy, use `--rejoin` instead of `--readmit`.';

/** Plans the repair of a Restate cluster. Pure. */
export function draftCopies(observed: CopiesState, request: RepairRequest): Draft<RestateRepairPlan> {
  const changes = planNodeChanges(observed, request);
  const { lost, drain, rejoin, readmit, restart, resetPartitions } = changes;
  const state = withoutNodes(observed, drain);
  const { nodes, answering, chains, table, cluster, snapshots } = state;
  const replication = request.replication ?? chooseReplication(state);
  const replaced = lost.filter(({ storageState }) => storageState !== 'disabled');
  const gone = observed.nodes.filter(
    (node) =>
      state.store === 'builtin' &&
      !observed.answering.has(node.id) &&
      (node.storageState === 'disabled' || lost.includes(node)),
  );
  const changesSettings = [chains.defaultReplication, table.replication].some(
    (now) => now !== undefined && !sameReplication(now, replication),
  );
  const partitions = table.partitions.map(({ id }) => id);
  const isShort = partitions.some((id) => !copiesOf(state, id, replication).isWhole);
  const movesCopies = replaced.length + drain.length + rejoin.length + resetPartitions.length > 0;
  const lacksSnapshots = (state.snapshotDefects ?? []).length > 0;
  const needsCopies = changesSettings || isShort || movesCopies || lacksSnapshots;
  const listShort = (remedy: ShortLoglet['remedy']): string[] =>
    (state.shortLoglets ?? [])
      .filter((one) => one.remedy === remedy && one.silent.length === 0)
      .map(({ name }) => name);
  const copy = listShort('copy');
  const shortLoglets = { copy, trim: snapshots === 'configured' ? [...copy, ...listShort('trim')] : [] };
  const repairsRecords = shortLoglets.copy.length + shortLoglets.trim.length > 0;
  const isDone = !needsCopies && !repairsRecords && lost.length + readmit.length + restart.length === 0;
  const holders = listFutureHolders(state, changes);
  const holderIds = holders.map(({ id }) => id);
  const fits = canExtend(replication, holderIds, holders);
  const onlyRestarts =
    readmit.length + restart.length > 0 && !movesCopies && request.replication === undefined;
  const onlyRemoves =
    (request.remove ?? []).length > 0 && drain.length + rejoin.length + resetPartitions.length === 0;
  const skipsCopies = !isDone && (!needsCopies || onlyRestarts || (onlyRemoves && !fits));
  const incomplete = listIncompleteLogs(state);
  const failed = nodes.filter(({ id }) => answering.has(id) && !isStoring(state, id));
  // The nodes that the plan starts may end the shortage. A replication that is too high is the plan's own choice.
  const needsSettings = !skipsCopies && (!fits || rejoin.length + readmit.length + restart.length === 0);
  const obstacles = findObstacles({
    nodes,
    running: answering,
    chains: { logs: chains.logs, defaultReplication: replication },
    table: { replication },
  }).filter(({ setting }) => needsSettings && setting !== 'replication');
  const problems = listOf(
    ...changes.problems,
    obstacles.length > 0 && describeObstacles(obstacles),
    ...(isDone || (!fits && !skipsCopies) ? failed.map(describeFailedStorage) : []),
    !fits &&
      !skipsCopies &&
      obstacles.length === 0 &&
      `${holders.length === 0 ? 'No node can' : `${holders.map(({ name }) => name).join(', ')} cannot`} hold ` +
        `${formatReplication(replication)}. Start more nodes, with new names and empty directories, or ask ` +
        'for fewer copies: `--replication`. To reuse the name of a lost node, pass it to `--rejoin`.',
    !isDone &&
      !skipsCopies &&
      snapshots !== 'configured' &&
      incomplete.length > 0 &&
      'A new replica has to read the whole log of its partition, ' +
        `and records of log ${incomplete.join(', ')} are trimmed or would be lost. ` +
        'Set `worker.snapshots.destination` in the configuration of every node, ' +
        'and restart the nodes one at a time. New replicas then start from a snapshot.',
    snapshots === 'none' &&
      lacksSnapshots &&
      'The configuration names `partitionSnapshots`, ' +
        'but the nodes have no `worker.snapshots.destination`, so they cannot take snapshots.',
  );
  const { needs, given } = planReadmissionConsents(readmit, nodes, request.acceptUnproven ?? []);
  const named = (all: readonly ClusterNode[]) => all.map(({ id, name }) => ({ id: toServerId(id), name }));
  const located = ({ id, name, address }: ClusterNode) => ({ id: toServerId(id), name, address });
  const drained = drain.map((node) => ({
    ...located(node),
    isStoreMember: state.store === 'builtin' && node.metadataState === 'member',
  }));
  return {
    schemaVersion: 1,
    kind: 'restate-repair',
    command: 'repair',
    cluster,
    decision:
      problems.length > 0 || needs.length > given.length ? 'refuse' : isDone ? 'nothing to do' : 'apply',
    problems: listOf(
      ...problems,
      problems.length === 0 && needs.length > given.length && MAY_BE_OLDER_COPY,
      ...describeUnrepairable(listShort('none'), snapshots),
      state.snapshotFailure !== undefined &&
        `The partition snapshots were not checked: ${state.snapshotFailure}`,
    ),
    // A consent is not offered for a plan that it could not make applicable.
    needs: problems.length > 0 ? given : needs,
    given,
    assumptions: [
      ...readmit.map(
        ({ name }) =>
          `The directory of ${name} is the one that it last ran with, and not an older copy. ` +
          `An older copy lacks records that ${name} acknowledged, and Restate could end a log before them.`,
      ),
      ...describeWorkGivenUp(observed, changes),
    ],
    replication,
    changesSettings,
    partitions,
    replace: named(replaced),
    gone: named(gone),
    snapshots: snapshots === 'configured' && (!skipsCopies || replaced.length > 0),
    ...(lost.length + drain.length > 0 && { remove: named([...lost, ...drain]) }),
    ...(drain.length > 0 && { drain: drained }),
    ...(rejoin.length > 0 && { rejoin }),
    ...(readmit.length > 0 && { readmit: readmit.map(located) }),
    ...(restart.length > 0 && { restart }),
    ...(resetPartitions.length > 0 && { resetPartitions }),
    ...(skipsCopies && { skipsCopies }),
    ...((repairsRecords || (movesCopies && !skipsCopies)) && { shortLoglets }),
  };
}

/** A readmitted node counts towards proving that a record was never stored, which only its latest data can do. */
function planReadmissionConsents(
  readmit: readonly ClusterNode[],
  nodes: readonly ClusterNode[],
  typed: readonly string[],
): Consents {
  const names = [...nodes, ...readmit].map(({ name }) => name);
  const accepted = expandAll(typed, names);
  return planConsents(
    readmit.map(({ id, name }) => ({ kind: 'accept-unproven' as const, subject: name, id: toServerId(id) })),
    ({ subject, id }) => accepted.has(subject) || accepted.has(id),
  );
}

/**
 * Chooses the highest replication that the cluster has had, also before a restore, or that its nodes' configuration
 * files specify.
 */
function chooseReplication(state: CopiesState): Replication {
  const { chains, table, nodes, answering, settings = [], earlierSize } = state;
  const configured = configuredReplication(
    settings,
    nodes.filter(({ id }) => answering.has(id)),
  );
  return listOf(earlierSize?.replication, configured).reduce(
    (most, one) => (copiesIn(one) > copiesIn(most) ? one : most),
    mostCopies(chains, table),
  );
}

/** The nodes that will store records once the plan has started and restarted its nodes. */
function listFutureHolders(
  state: CopiesState,
  { lost, rejoin, readmit, restart, resetPartitions }: NodeChanges,
): ClusterNode[] {
  const restarted = [...restart, ...resetPartitions].map(({ name }) => name);
  const staying = state.nodes.filter(
    (node) =>
      takesSegments(node) &&
      !lost.includes(node) &&
      (isStoring(state, node.id) || restarted.includes(node.name)),
  );
  const highestId = Math.max(0, ...state.nodes.map(({ id }) => id));
  const joining = rejoin.map(
    ({ name, address }, index): ClusterNode => ({
      id: highestId + 1 + index,
      name,
      address,
      generation: 1,
      location: lost.find((node) => node.name === name)?.location ?? '',
      roles: ['log-server'],
      storageState: 'read-write',
      metadataState: 'provisioning',
    }),
  );
  return [
    ...staying,
    ...readmit.map((node) => ({ ...node, storageState: 'read-write' as const })),
    ...joining,
  ];
}

function describeWorkGivenUp(
  { replicas = [], nodes }: CopiesState,
  { resetPartitions }: NodeChanges,
): string[] {
  return replicas
    .filter(isAheadOfLog)
    .map(({ partitionId, node }) => ({ partitionId, name: nodeName(nodes, node.id) }))
    .filter(({ name }) => resetPartitions.some((node) => node.name === name))
    .map(
      ({ partitionId, name }) =>
        `You give up the work that partition ${partitionId} on ${name} has applied beyond the end of its log, ` +
        'even if it was acknowledged.',
    );
}

function describeUnrepairable(loglets: readonly string[], snapshots: CopiesState['snapshots']): string[] {
  if (loglets.length === 0) return [];
  const remedy =
    snapshots === 'configured'
      ? 'No working replica has applied them yet. Run `vlog-dr assess`.'
      : 'Set `worker.snapshots.destination` on every node, restart the nodes one at a time, and repair again.';
  return [
    `Some records of loglet ${loglets.join(', ')} have too few copies, and only a snapshot can replace them. ${remedy}`,
  ];
}

function describeFailedStorage({ name }: ClusterNode): string {
  return (
    `${name} has stopped storing records after a write error. ` +
    `Fix its disk and add \`--restart ${shellText([name])}\`, or give it up with \`--remove ${shellText([name])}\`.`
  );
}
