import { z } from 'zod';
import { type Frozen, logIdSchema, pointIdSchema, positionSchema } from '../../../../core/codec/common.ts';
import { encodeConsent } from '../../../../core/consent.ts';
import { applicationResultSchema } from '../../../../core/restate/application.ts';
import { PROVISIONING_ADVICE } from '../../../../core/restate/autoProvision.ts';
import { type ClusterSign, judgeSigns } from '../../../../core/restate/clusterSigns.ts';
import {
  type Candidate,
  findIncompatibilities,
  listVersionAssumptions,
  type Requirements,
} from '../../../../core/restate/compatibility.ts';
import { copiesIn } from '../../../../core/restate/endLog.ts';
import { recordRefSchema, servicesSchema } from '../../../../core/restate/services.ts';
import type { Replication } from '../../../../core/restate/values.ts';
import { listOf } from '../../../../core/text.ts';
import { type Draft, plannedResult, replicationSchema, restateHead } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { pointNameSchema } from '../../../../repository/restorePoint.ts';
import { restoredLogsStepSchema } from '../volumes/plan.ts';

const timeSchema = z.number().int().min(0);
const mappedSchema = z.strictObject({
  id: z.string(),
  from: z.string().exactOptional(),
  to: z.string().exactOptional(),
});

/** `restore --to` for a Restate cluster whose data comes from the repository, onto empty nodes. */
export const restoreClusterPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('restore-cluster'),
  /** The moment to which the cluster is restored. */
  at: timeSchema,
  verdict: z.enum(['proven', 'unproven']),
  /** `barrier`: all logs were paused at this cut. `messages`: the records show that the cut is consistent. */
  proof: z.enum(['barrier', 'messages']).exactOptional(),
  /** For an unproven cut, the moment that `--nearest-proven` would restore. Absent if there is none. */
  nearestProven: timeSchema.exactOptional(),
  point: z.strictObject({ id: pointIdSchema, name: pointNameSchema.exactOptional() }).exactOptional(),
  source: z.strictObject({
    repository: z.string(),
    /** The cluster whose data is restored. */
    fingerprint: z.string().regex(/^\d{1,20}$/),
    base: z.strictObject({ id: pointIdSchema, at: timeSchema }),
    /** The history of the record archive that continues the base. */
    history: z.number().int().min(0).exactOptional(),
    /** The records with the deployments and rules of the cut, if they are later than those of the base. */
    registerRecords: z.array(recordRefSchema).exactOptional(),
    /** Only in plans of earlier releases: the key of the backup that has the deployments. */
    registers: z.string().exactOptional(),
  }),
  /** The deployments and rules that were in force at the cut. */
  services: servicesSchema.exactOptional(),
  /** The versions of Restate that the old nodes ran, and the features of their cluster. */
  restate: z.strictObject({ versions: z.array(z.string()), features: z.array(z.string()) }).exactOptional(),
  /**
   * Present with `--as-copy`. The copy has only the deployments and Kafka clusters that are mapped `to`
   * another address.
   */
  copy: z
    .strictObject({ deployments: z.array(mappedSchema), kafkaClusters: z.array(mappedSchema) })
    .exactOptional(),
  /**
   * The state of the old clusters' archives, by fingerprint. An archive that keeps changing shows that its
   * cluster runs.
   */
  archiveMarks: z.record(z.string(), z.string()).exactOptional(),
  /** Restate's snapshot destination, from which the new nodes load the snapshots. */
  destination: z.string().exactOptional(),
  /**
   * The time of planning, in seconds. Epochs and versions start here, above those in the restored records.
   */
  plannedAt: timeSchema,
  /**
   * The new nodes. The first one provisions the cluster. `start` is the name of a stopped node that the run
   * starts.
   */
  nodes: z.array(z.strictObject({ address: z.string(), start: z.string().exactOptional() })),
  logs: z.array(
    z.strictObject({
      logId: logIdSchema,
      /** The records [from, end) are applied on top of the snapshot. */
      from: positionSchema,
      end: positionSchema,
      snapshotBytes: z.number().int().min(0),
      /**
       * Present for an unproven cut: how many sequence numbers the partition uses up before it sends a new
       * message.
       */
      fillers: z.strictObject({ count: positionSchema }).exactOptional(),
    }),
  ),
});
export type RestoreClusterPlan = Frozen<z.infer<typeof restoreClusterPlanSchema>>;

const restoredSchema = z.object({
  /** The new cluster's fingerprint. */
  fingerprint: z.string(),
  /** Whether the configuration file now names the new fingerprint. */
  configUpdated: z.boolean(),
  /** Whether the repository has the origin and the registers of the new cluster. */
  backedUp: z.boolean(),
  replication: replicationSchema,
  partitions: restoredLogsStepSchema,
  application: applicationResultSchema,
});
export type RestoredCluster = Frozen<z.infer<typeof restoredSchema>>;

export const restoreClusterResultSchema = plannedResult(restoreClusterPlanSchema.shape, restoredSchema.shape);

/** The part of a plan that says which data is restored. */
export type Selection = Pick<
  RestoreClusterPlan,
  'at' | 'proof' | 'nearestProven' | 'point' | 'source' | 'services' | 'logs'
> & {
  /** See `Restorable`. */
  readonly assumesIdleFrom?: number;
  readonly assumesClockAhead?: boolean;
  /** The logs whose snapshots may be from before a rollback. */
  readonly uncheckedSnapshots?: readonly number[];
  /** The replication of the old cluster's logs. */
  readonly replication: Replication;
  /** Damaged objects that the restore can do without. */
  readonly warnings: readonly string[];
};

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

interface Request {
  readonly cluster: RestoreClusterPlan['cluster'];
  readonly plannedAt: number;
  readonly isSigned: boolean;
  readonly acceptUnproven: boolean;
  /** The fingerprints that were given with `--accept-running`. */
  readonly acceptRunning: readonly string[];
  readonly requirements: Requirements;
  readonly copy?: RestoreClusterPlan['copy'] | undefined;
  /** The signs of life of the old clusters. A copy does not look for them. */
  readonly life?:
    | { readonly signs: readonly ClusterSign[]; readonly marks: Readonly<Record<string, string>> }
    | undefined;
}

export const ACCEPT_UNPROVEN = encodeConsent({ kind: 'accept-unproven', subject: 'cluster' });

/** Plans the restore of a cluster onto empty nodes. Pure. */
export function draftRestoreCluster(
  selection: Selection,
  target: Target,
  request: Request,
): Draft<RestoreClusterPlan> {
  const {
    replication: _replication,
    assumesIdleFrom: _idleFrom,
    assumesClockAhead: _clockAhead,
    uncheckedSnapshots: _unchecked,
    warnings,
    ...selected
  } = selection;
  const { requirements, copy, life } = request;
  const running = judgeSigns(life?.signs ?? [], [selection.source.fingerprint, request.cluster.id]);
  const obstacles = listOf(
    ...running.obstacles,
    ...findObstacles(target, request.cluster.name),
    ...findIncompatibilities(requirements, listCandidates(target)),
    target.destination === undefined && selection.logs.some(({ from }) => from > 1n) && NO_DESTINATION,
  );
  const needs = listOf(
    selection.proof === undefined && ACCEPT_UNPROVEN,
    ...running.doubts.map(({ need }) => need),
  );
  const accepted = listOf(
    request.acceptUnproven && ACCEPT_UNPROVEN,
    ...request.acceptRunning.map((subject) => encodeConsent({ kind: 'accept-running', subject })),
  );
  const given = needs.filter((need) => accepted.includes(need));
  const usable = target.nodes.filter(({ state }) => state === 'empty' || state === 'stopped');
  const hasStore = ({ roles }: TargetNode): number => Number(roles?.includes('metadata-server') ?? true);
  return {
    schemaVersion: 1,
    kind: 'restore-cluster',
    cluster: request.cluster,
    ...selected,
    verdict: selection.proof === undefined ? 'unproven' : 'proven',
    ...(target.destination !== undefined && { destination: target.destination }),
    restate: { versions: requirements.versions, features: requirements.features },
    ...(copy && { copy }),
    ...(life && { archiveMarks: life.marks }),
    plannedAt: request.plannedAt,
    nodes: usable
      .toSorted((a, b) => hasStore(b) - hasStore(a))
      .map(({ address, name, state }) => ({ address, ...(state === 'stopped' && name && { start: name }) })),
    needs,
    given,
    decision: obstacles.length > 0 || needs.length > given.length ? 'refuse' : 'apply',
    problems: listOf(
      ...obstacles,
      ...running.doubts.map(({ problem }) => problem),
      ...warnings,
      selection.proof === undefined &&
        'The records do not prove that this cut is consistent, ' +
          'because messages between partitions were in flight.',
    ),
    assumptions: listAssumptions(selection, target, request),
  };
}

/** The running nodes that would receive the data. */
export function listCandidates({ nodes }: Target): Candidate[] {
  return nodes.flatMap((node) =>
    node.state === 'empty' ? [{ ...node, name: node.name ?? node.address }] : [],
  );
}

const ROLES = ['log-server', 'worker', 'admin'] as const;

/** The reasons why these nodes cannot receive a restored cluster. */
export function findObstacles({ nodes, problems }: Target, clusterName: string): string[] {
  const list = (matches: (node: TargetNode) => boolean): string =>
    nodes.flatMap((node) => (matches(node) ? [node.name ?? node.address] : [])).join(', ');
  const occupied = list(({ state }) => state === 'old data' || state === 'in use');
  if (occupied !== '')
    return listOf(
      `These nodes are not empty: ${occupied}. A restore from the repository never overwrites a node. ` +
        'Start nodes with empty data directories. ' +
        'If these nodes lost their disks and provisioned themselves, `vlog-dr empty-nodes` empties them.',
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

const NO_DESTINATION =
  'The new nodes load the snapshots from their snapshot destination. Set `worker.snapshots.destination` ' +
  'in Restate’s configuration, and the same location as `partitionSnapshots` in ours.';

function listAssumptions(selection: Selection, target: Target, request: Request): string[] {
  const { proof, replication, source, assumesIdleFrom, assumesClockAhead, uncheckedSnapshots } = selection;
  const { nodes, destination } = target;
  const silent = nodes.flatMap(({ state, address }) => (state === 'silent' ? [address] : []));
  const logServers = nodes.filter(
    ({ state, roles }) => state !== 'silent' && (roles?.includes('log-server') ?? true),
  );
  return listOf(
    proof === undefined &&
      'The clocks of the old nodes agreed to within the time that one append takes, typically a ' +
        'few milliseconds. Otherwise a call or a send near this moment may be lost or may run twice. ' +
        'New work is not affected.',
    assumesIdleFrom !== undefined &&
      `The cluster did no work between ${new Date(assumesIdleFrom).toISOString()} and this moment. ` +
        'The readable records do not show that.',
    assumesClockAhead === true &&
      'The listed deployments and rules were already in force at this moment. They come from a base that ' +
        `is dated ${new Date(source.base.at).toISOString()}, but whose snapshots are older. Either the ` +
        'clock that dated it was ahead, or the partitions were idle and the base may have later changes.',
    uncheckedSnapshots !== undefined &&
      'No rollback of the old nodes’ volumes discarded records that are in the snapshots of these logs: ' +
        `${uncheckedSnapshots.join(', ')}. ` +
        'The snapshots may be older than the base, and could not be compared with the logs.',
    request.copy === undefined &&
      'The old cluster no longer runs. ' +
        'A cluster that is unreachable and has no follower shows no sign of life. ' +
        'The restored one calls the same deployments, and repeats the steps that came after this moment.',
    [...(request.copy?.deployments ?? []), ...(request.copy?.kafkaClusters ?? [])].some(({ to }) => to) &&
      'The mapped addresses do not lead to production. The copy resumes its unfinished invocations there.',
    ...listVersionAssumptions(request.requirements, listCandidates(target)),
    destination !== undefined &&
      request.copy === undefined &&
      `\`worker.snapshots.destination\` of every new node is ${destination}.`,
    silent.length > 0 && `The unreachable nodes at ${silent.join(', ')} are left out.`,
    logServers.length > 0 &&
      logServers.length < copiesIn(replication) &&
      `Fewer copies are acceptable: the old cluster kept ${copiesIn(replication)} of each record, ` +
        `and the new one keeps ${logServers.length}.`,
    ...unsignedAssumption(request),
  );
}
