import { z } from 'zod';
import { type Frozen, fingerprintSchema } from '../../core/codec/common.ts';
import { omitUndefined } from '../../core/compare.ts';
import { type AcceptedLoss, planConsents, type Risk } from '../../core/consent.ts';
import { holdsData, judgeRemains, type NodeContents } from '../../core/restate/nodes/remains.ts';
import { inflect, listed, listOf, momentText } from '../../core/text.ts';
import { type Draft, plannedResult } from '../../plans/plan.ts';
import { restateHead } from '../shared/restatePlanHead.ts';
import type { EmptyingState } from './observe.ts';
import { keptBySchema, planRescue, type Rescue, temporaryStoreSchema } from './rescue.ts';
import type { StuckCluster } from './stuck.ts';

const nodeSchema = z.strictObject({
  name: z.string(),
  address: z.string(),
  /** The directory that the node reports. It is used if the configuration names none. */
  dataDir: z.string().exactOptional(),
  /** The directory of the node's separate write-ahead log, or `null` if it reports that it has none. */
  walDir: z.string().nullable().exactOptional(),
  /** The cluster whose data the node holds. */
  fingerprint: fingerprintSchema,
  /**
   * The node may hold records of the cluster that is to be restored, including some that the repository
   * lacks.
   */
  mayHoldOldRecords: z.boolean(),
  /** The node belongs to another cluster, which may have accepted calls. */
  mayHoldNewWork: z.boolean(),
});
export type PlannedNode = Frozen<z.infer<typeof nodeSchema>>;

export const emptyNodesPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('empty-nodes'),
  /** The latest moment for which the repository has the cluster's data. */
  dataUntil: z.number().exactOptional(),
  /** The nodes whose data is moved aside. */
  nodes: z.array(nodeSchema),
  /**
   * False if the metadata is in etcd or an object store, which the operator must empty before the nodes
   * start.
   */
  startsNodes: z.boolean(),
  /**
   * Present if the nodes are a standby, or were replaced by one. They are then seeded instead of restored.
   */
  isForStandby: z.literal(true).exactOptional(),
  /**
   * Present if the nodes are the survivors of a lost majority: the names of the missing nodes. The survivors first
   * add their records to the archive.
   */
  missing: z.array(z.string()).exactOptional(),
  /** The addresses of the log-servers whose records were examined. */
  survivors: z.array(z.string()).exactOptional(),
  /** Present if they hold records that the archive lacks, and that are archived first. */
  mustArchive: z.literal(true).exactOptional(),
  /** The logs of those records. */
  archivedLogs: z.array(z.string()).exactOptional(),
  /** Present if survivors serve those records only after they have joined a metadata store. */
  temporaryStore: temporaryStoreSchema.exactOptional(),
  /** Full sentences about the records that are set aside without being archived. */
  unarchived: z.array(z.string()).exactOptional(),
  /** Present if records may be lost: the alternative to giving them up. */
  keptBy: keptBySchema.exactOptional(),
  /** Present if the nodes are a copy of the configured cluster. */
  isCopy: z.literal(true).exactOptional(),
  /** The moment to restore, if later ones would stop a partition again. */
  restoreTo: z.number().exactOptional(),
});
export type EmptyNodesPlan = Frozen<z.infer<typeof emptyNodesPlanSchema>>;

export const emptyNodesResultSchema = plannedResult(emptyNodesPlanSchema.shape, {
  /** The name of the subdirectory, in each node's directory, that now holds its data. */
  setAsideAs: z.string(),
  /** Present if records were set aside without being archived: full sentences about them. */
  unread: z.array(z.string()).exactOptional(),
});

/**
 * Plans to empty every node that holds data, because a single one that is left prevents the restore. Pure.
 */
export function draftEmptyNodes(
  state: EmptyingState,
  setAside: ReadonlySet<string>,
  acceptLoss: AcceptedLoss = new Set(),
): Draft<EmptyNodesPlan> {
  const { backedUp, remains, stuck } = state;
  const missing = stuck?.lostMajority?.missing;
  const occupied = remains.nodes.filter(holdsData);
  const nodes = occupied.map((node) => planNode(node, state));
  const rescue = planRescue(state);
  const obstacles = nodes.length === 0 ? [] : findObstacles(state, occupied, rescue);
  // No consent overrides an obstacle.
  const risks = obstacles.length > 0 ? [] : listConsents(nodes, rescue, acceptLoss);
  const { needs, given } = planConsents(risks, ({ kind, subject }) =>
    (kind === 'set-aside' ? setAside : acceptLoss).has(subject),
  );
  const isRefused = obstacles.length > 0 || given.length < needs.length;
  const unheard = remains.nodes.filter(({ holds }) => holds === 'unknown').map(({ name }) => name);
  return {
    schemaVersion: 1,
    kind: 'empty-nodes',
    cluster: { id: String(backedUp.fingerprint), name: remains.clusterName },
    ...omitUndefined({ dataUntil: backedUp.dataUntil }),
    nodes,
    startsNodes: state.storeKind === 'builtin',
    ...((state.isReplaced || state.isStandby) && { isForStandby: true }),
    ...omitUndefined({ missing, restoreTo: stuck?.restoreTo }),
    ...describeRescue(state, rescue),
    ...(state.isCopy && { isCopy: true }),
    needs,
    given,
    decision: nodes.length === 0 ? 'nothing to do' : isRefused ? 'refuse' : 'apply',
    problems: obstacles.length > 0 ? obstacles : listRisks(state, nodes, rescue),
    assumptions: listOf(
      nodes.length > 0 && 'The nodes have `auto-provision = false` when they start again.',
      unheard.length > 0 && `${listed(unheard)} could not be examined, and will not be changed.`,
      missing !== undefined &&
        missing.length > 0 &&
        `${listed(missing)} will never be started with the old data.`,
    ),
  };
}

/** If the operator accepts the loss of a log that can be archived, the run continues even if archiving fails. */
function listConsents(
  nodes: readonly PlannedNode[],
  { lost, archivedLogs }: Rescue,
  acceptLoss: AcceptedLoss,
): (Risk & { readonly subject: string })[] {
  const losses = new Set([...lost, ...archivedLogs.filter((logId) => acceptLoss.has(logId))]);
  return [
    ...nodes.map(({ name }) => ({ kind: 'set-aside', subject: name }) as const),
    ...[...losses].map((subject) => ({ kind: 'accept-loss', subject }) as const),
  ];
}

function describeRescue(
  { stuck }: EmptyingState,
  { archivedLogs, temporaryStore, reasons, keptBy }: Rescue,
): Pick<
  EmptyNodesPlan,
  'survivors' | 'mustArchive' | 'archivedLogs' | 'temporaryStore' | 'unarchived' | 'keptBy'
> {
  const reachable = stuck?.lostMajority?.records?.survivors.reachable;
  const mustArchive = archivedLogs.length > 0 ? true : undefined;
  return omitUndefined({
    survivors: reachable && [...reachable.values()],
    mustArchive,
    archivedLogs: mustArchive && archivedLogs,
    temporaryStore,
    unarchived: reasons.length > 0 ? reasons : undefined,
    keptBy: mustArchive || reasons.length > 0 ? keptBy : undefined,
  });
}

function planNode(
  { name, address, other }: NodeContents,
  { backedUp, baseDirs, walDirs, isStandby }: EmptyingState,
): PlannedNode {
  return {
    name,
    address,
    ...omitUndefined({ dataDir: baseDirs.get(address), walDir: walDirs?.get(address) }),
    fingerprint: String(other?.fingerprint ?? backedUp.fingerprint),
    mayHoldOldRecords: !isStandby && (other?.mayHaveOldRecords ?? true),
    mayHoldNewWork: other?.mayHaveWork ?? false,
  };
}

function findObstacles(
  state: EmptyingState,
  occupied: readonly NodeContents[],
  { temporaryStore }: Rescue,
): string[] {
  const { backedUp, remains, stuck } = state;
  const own = occupied.filter(({ other }) => other === undefined).map(({ name }) => name);
  const couldKeepData = own.length > 0 && !state.isReplaced && judgeRemains(remains) === undefined;
  return listOf(
    backedUp.dataUntil === undefined &&
      `The repository has no snapshots or records of cluster ${backedUp.fingerprint}, ` +
        'so there is nothing to restore onto empty nodes.',
    couldKeepData && stuck?.obstacle,
    couldKeepData &&
      stuck === undefined &&
      `There is data of this cluster on ${listed(own)}, and nothing shows that the repository has more. ` +
        '`vlog-dr assess` says how to recover with that data.',
    ...[...occupied, ...(temporaryStore?.paused ?? [])].map((node) => findNodeObstacle(state, node)),
  );
}

function findNodeObstacle(
  { remains, controlledBy, locations }: EmptyingState,
  { name, address, other }: Pick<NodeContents, 'name' | 'address' | 'other'>,
): string | false {
  if (other?.restoredAt !== undefined)
    return (
      `${name} is part of the cluster that was restored from this one at ${momentText(other.restoredAt)}. ` +
      `Set \`cluster.fingerprint\` to "${other.fingerprint}".`
    );
  if (other !== undefined && (other.isInUse || other.name !== remains.clusterName))
    return (
      `${name} is part of cluster ${other.name} (fingerprint ${other.fingerprint}), ` +
      `which has ${other.isInUse ? 'services and backups of its own' : 'another name'}. ` +
      'Check the addresses in the configuration.'
    );
  if (other?.renamedTo !== undefined)
    return (
      `The node at ${address} is named ${other.renamedTo}, not ${name}, and the directory of ${name} ` +
      'may still hold the old data. If it does not, correct the entry in `nodes`.'
    );
  const isLocated =
    name !== address && (controlledBy === 'operator' || locations.some((one) => one.name === name));
  return (
    !isLocated && `Add the node at ${address} to \`nodes\` in the configuration, with its name and dataDir.`
  );
}

function describeStuck({ lostMajority, stoppedPartitions, restoreTo }: StuckCluster): string {
  if (lostMajority?.missing.length === 0)
    return 'A rebuild has stopped before it started the partitions. A restore replaces that rebuild.';
  if (lostMajority !== undefined)
    return (
      `The logs cannot continue without ${listed(lostMajority.missing)}. ` +
      'If you can start the missing nodes with their data, do that instead, and nothing is lost.' +
      (lostMajority.archivedUntil === undefined ? ' The archive is not known to be current.' : '')
    );
  const stopped = `${inflect(stoppedPartitions.length, 'partition')} ${listed(stoppedPartitions.map(String))}`;
  return restoreTo === undefined
    ? `No replica of ${stopped} works. If a record has stopped them, restore a moment before that record.`
    : `No replica of ${stopped} works. The restore returns to ${momentText(restoreTo)}, ` +
        'before nodes were given up, and loses ALL WORK since then.';
}

function listRisks(
  { backedUp, provisionsItself, halfRestored, stuck }: EmptyingState,
  nodes: readonly PlannedNode[],
  { archivedLogs, reasons }: Rescue,
): string[] {
  const old = nodes.filter((node) => node.mayHoldOldRecords).map(({ name }) => name);
  const used = nodes.filter((node) => node.mayHoldNewWork).map(({ name }) => name);
  return listOf(
    nodes.some(({ fingerprint }) => fingerprint === String(halfRestored)) &&
      'The nodes hold a part of a restore that has not finished, and have served no call. ' +
        'This plan abandons that restore. If it is still running on another machine, stop it first.',
    stuck && describeStuck(stuck),
    old.length > 0 &&
      `${listed(old)} may hold the ONLY COPY of work after ${momentText(backedUp.dataUntil ?? 0)}, ` +
        'where the repository ends. ' +
        (archivedLogs.length > 0
          ? 'The later records are archived first, but the restore uses only those that it can prove consistent.'
          : `The restored cluster ${stuck?.lostMajority ? 'may' : 'will'} not have that work.`),
    reasons.length > 0 &&
      `${reasons.join(' ')} The restored cluster will LOSE their work, which may have been acknowledged.`,
    used.length > 0 &&
      `${listed(used)} may hold the ONLY COPY of calls that another cluster has accepted. ` +
        'The restored cluster will not have those calls.',
    nodes.length > 0 &&
      provisionsItself &&
      'A node runs with `auto-provision = true`, and would form another new cluster. ' +
        'Before you apply this plan, set `auto-provision = false` in its configuration file, ' +
        `or RESTATE_AUTO_PROVISION=false in its environment. ${RECREATE_CONTAINER}`,
  );
}

export const RECREATE_CONTAINER =
  'A container keeps its old variables until it is created again, for example by `docker compose up -d`.';
