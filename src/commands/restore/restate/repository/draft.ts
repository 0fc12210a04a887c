import { z } from 'zod';
import { digestSchema, type Frozen, pointIdSchema } from '../../../../core/codec/common.ts';
import { inlineCommand } from '../../../../core/commandLine.ts';
import { grouped } from '../../../../core/compare.ts';
import { encodeConsent } from '../../../../core/consent.ts';
import { formatTime } from '../../../../core/moment.ts';
import { applicationResultSchema } from '../../../../core/restate/application/application.ts';
import { SIGNING_KEY_ASSUMPTION } from '../../../../core/restate/application/applicationSettings.ts';
import { failingInvocationsSchema } from '../../../../core/restate/application/failingInvocations.ts';
import {
  type FoundProducers,
  listProducerAssumptions,
  listProducersToRewind,
  NO_PRODUCERS,
  PRODUCERS_WOULD_SKIP,
  producerSchema,
} from '../../../../core/restate/application/producers.ts';
import { servicesSchema } from '../../../../core/restate/application/services.ts';
import {
  type FoundSubscriptions,
  listSubscriptionAssumptions,
  pausedSubscriptionSchema,
  subscriptionSchema,
} from '../../../../core/restate/application/subscriptions.ts';
import { copiesIn } from '../../../../core/restate/logs/endLog.ts';
import { type ClusterSign, judgeSigns } from '../../../../core/restate/nodes/clusterSigns.ts';
import {
  describeUnknownRelease,
  findIncompatibilities,
  listVersionAssumptions,
  type Requirements,
} from '../../../../core/restate/nodes/compatibility.ts';
import { ALL_OBJECTS, listObjects } from '../../../../core/restate/objects/objectState.ts';
import {
  type Selection,
  selectedLogsSchema,
  selectedSourceSchema,
} from '../../../../core/restate/objects/selection.ts';
import {
  byMetadataServer,
  type CopyMapping,
  copyMappingSchema,
  findTargetObstacles,
  lacksDestination,
  listEmptyNodes,
  NO_DESTINATION,
  type Target,
} from '../../../../core/restate/restore/target.ts';
import { listOf } from '../../../../core/text.ts';
import type { ReplayedEdit } from '../../../../engines/restate/history/replayedEdits.ts';
import type { OtherCandidate } from '../../../../engines/restate/moments/lineage/replacement.ts';
import type { ArchiveMarks } from '../../../../engines/restate/restore/oldCluster.ts';
import { type Draft, plannedResult } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { pointNameSchema } from '../../../../repository/restorePoint.ts';
import { replicationSchema, restateHead } from '../../../shared/restatePlanHead.ts';
import { restoredLogsStepSchema } from '../volumes/draft.ts';

const timeSchema = z.number().int().min(0);

/** `restore --to` for a Restate cluster whose data comes from the repository, onto empty nodes. */
export const restoreClusterPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('restore-cluster'),
  /** The moment to which the cluster is restored. */
  at: timeSchema,
  /** Identifies the options that chose the moment and the mappings, so that the same command resumes the run. */
  requestDigest: digestSchema.exactOptional(),
  verdict: z.enum(['proven', 'unproven']),
  /** `barrier`: all logs were paused at this cut. `messages`: the records show that the cut is consistent. */
  proof: z.enum(['barrier', 'messages']).exactOptional(),
  /** For an unproven cut, the moment that `--nearest-proven` would restore. Absent if there is none. */
  nearestProven: timeSchema.exactOptional(),
  point: z.strictObject({ id: pointIdSchema, name: pointNameSchema.exactOptional() }).exactOptional(),
  source: selectedSourceSchema,
  /** The cluster that the new one replaces, if that is a replacement of the configured cluster. */
  replaces: z.string().exactOptional(),
  /** The clusters whose work is left out, although one of them may be production. */
  competitors: z.array(z.string()).exactOptional(),
  /** Full sentences about data that `empty-nodes` has set aside without archiving it. */
  unread: z.array(z.string()).exactOptional(),
  /** The deployments and rules that were in force at the cut. */
  services: servicesSchema,
  /** The versions of Restate that the old nodes ran, and the features of their cluster. */
  restate: z.strictObject({ versions: z.array(z.string()), features: z.array(z.string()) }).exactOptional(),
  /** The Kafka subscriptions, which the new cluster receives paused. */
  subscriptions: z.array(subscriptionSchema).exactOptional(),
  /** The clients of the ingestion API, which the operator must rewind. */
  producers: z.array(producerSchema).exactOptional(),
  /** The objects on which Restate will run an edit of the admin API again, on top of their later changes. */
  replayedEdits: z
    .array(z.strictObject({ service: z.string(), key: z.string(), scope: z.string().exactOptional() }))
    .exactOptional(),
  /** Present with `--as-copy`. */
  copy: copyMappingSchema.exactOptional(),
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
  logs: selectedLogsSchema,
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
  /** Present if the plan has subscriptions, and the partitions answer. */
  pausedSubscriptions: z.array(pausedSubscriptionSchema).exactOptional(),
  /** Absent if the invocations were not checked. */
  failingInvocations: failingInvocationsSchema.exactOptional(),
});
export type RestoredCluster = Frozen<z.infer<typeof restoredSchema>>;

export const restoreClusterResultSchema = plannedResult(restoreClusterPlanSchema.shape, restoredSchema.shape);

interface Request {
  readonly cluster: RestoreClusterPlan['cluster'];
  /** The configured cluster, or the last of its replacements. */
  readonly current?: string | undefined;
  readonly plannedAt: number;
  readonly requestDigest?: string;
  /** The name of the cluster whose data is restored. */
  readonly sourceName?: string | undefined;
  readonly isSigned: boolean;
  /** The configuration file, if this process cannot write it. */
  readonly readOnlyConfig?: string | undefined;
  readonly acceptUnproven: boolean;
  /** The fingerprints that were given with `--accept-running`. */
  readonly acceptRunning: readonly string[];
  readonly requirements: Requirements;
  /** The settings without which the application fails. */
  readonly requiredSettings?: readonly string[];
  readonly subscriptions?: FoundSubscriptions;
  readonly ingestion?: FoundProducers;
  readonly areProducersStopped?: boolean;
  readonly replayedEdits?: readonly ReplayedEdit[];
  readonly acceptOverwrite?: boolean;
  readonly copy?: CopyMapping | undefined;
  /** The signs of life of the old clusters. A copy does not look for them. */
  readonly life?: { readonly signs: readonly ClusterSign[]; readonly marks: ArchiveMarks } | undefined;
  readonly otherCandidates?: readonly OtherCandidate[];
  readonly unread?: readonly string[];
}

export const ACCEPT_UNPROVEN = encodeConsent({ kind: 'accept-unproven', subject: 'cluster' });

const ACCEPT_OVERWRITE = encodeConsent({ kind: 'accept-overwrite', subject: ALL_OBJECTS });

const PRODUCERS_STOPPED = encodeConsent({ kind: 'producers-stopped' });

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
  const {
    requirements,
    copy,
    life,
    current = request.cluster.id,
    sourceName = request.cluster.name,
  } = request;
  // A replacement that the operator lets run on is not replaced.
  const replacesLaterCluster =
    current !== request.cluster.id && !life?.signs.some(({ fingerprint }) => fingerprint === current);
  const { subscriptions = [], replayedEdits = [], otherCandidates = [], unread = [] } = request;
  const producers = listProducersToRewind(request.ingestion ?? NO_PRODUCERS);
  const running = judgeSigns(life?.signs ?? [], [selection.source.fingerprint, request.cluster.id]);
  const doubts = [
    ...running.doubts,
    ...otherCandidates.map(({ fingerprint, problem }) => ({
      problem,
      need: encodeConsent({ kind: 'accept-running', subject: fingerprint }),
    })),
  ];
  const obstacles = listOf(
    ...running.obstacles,
    ...findTargetObstacles(target, request.cluster.name),
    ...findIncompatibilities(requirements, listEmptyNodes(target)),
    lacksDestination(selection, target.destination) && NO_DESTINATION,
  );
  const unknownRelease = describeUnknownRelease(requirements.versions);
  const isProven = selection.proof !== undefined && unknownRelease === undefined;
  const needs = listOf(
    !isProven && ACCEPT_UNPROVEN,
    ...new Set(doubts.map(({ need }) => need)),
    replayedEdits.length > 0 && ACCEPT_OVERWRITE,
    producers.length > 0 && PRODUCERS_STOPPED,
  );
  const accepted = listOf(
    request.acceptUnproven && ACCEPT_UNPROVEN,
    request.acceptOverwrite === true && ACCEPT_OVERWRITE,
    request.areProducersStopped === true && PRODUCERS_STOPPED,
    ...request.acceptRunning.map((subject) => encodeConsent({ kind: 'accept-running', subject })),
  );
  const given = needs.filter((need) => accepted.includes(need));
  const usable = target.nodes.filter(({ state }) => state === 'empty' || state === 'stopped');
  return {
    schemaVersion: 1,
    kind: 'restore-cluster',
    cluster: request.cluster,
    ...selected,
    ...(request.requestDigest !== undefined && { requestDigest: request.requestDigest }),
    ...(replacesLaterCluster && { replaces: current }),
    ...(otherCandidates.length > 0 && { competitors: otherCandidates.map(({ fingerprint }) => fingerprint) }),
    ...(unread.length > 0 && { unread }),
    verdict: isProven ? 'proven' : 'unproven',
    ...(target.destination !== undefined && { destination: target.destination }),
    restate: { versions: requirements.versions, features: requirements.features },
    ...(subscriptions !== 'unreadable' && subscriptions.length > 0 && { subscriptions }),
    ...(producers.length > 0 && { producers }),
    ...(replayedEdits.length > 0 && { replayedEdits }),
    ...(copy && { copy }),
    ...(life && { archiveMarks: life.marks }),
    plannedAt: request.plannedAt,
    nodes: usable
      .toSorted(byMetadataServer)
      .map(({ address, name, state }) => ({ address, ...(state === 'stopped' && name && { start: name }) })),
    needs,
    given,
    decision: obstacles.length > 0 || needs.length > given.length ? 'refuse' : 'apply',
    problems: listOf(
      ...obstacles,
      ...doubts.map(({ problem }) => problem),
      ...warnings,
      ...unread,
      copy === undefined &&
        sourceName !== request.cluster.name &&
        `${RENAMED} ${sourceName}, so it does not replace that cluster. ` +
          'Unlike a copy made with --as-copy, it calls the same deployments.',
      ...describeReplayedEdits(replayedEdits, selection.at),
      producers.length > 0 && PRODUCERS_WOULD_SKIP,
      unknownRelease,
      selection.proof === undefined &&
        'The records do not prove that this cut is consistent, ' +
          'because messages between partitions were in flight.',
    ),
    assumptions: listAssumptions(selection, target, request),
  };
}

export const RENAMED = 'The new cluster is not named';

export function describeReplayedEdits(edits: readonly ReplayedEdit[], at: number): string[] {
  return [...grouped(edits, ({ service }) => service)].map(([service, objects]) => {
    // Callers choose the keys, and the command gets pasted into a shell.
    const example = objects.find(({ key, scope }) => scope === undefined && /^\w[\w.@-]*$/.test(key));
    const command = example && inlineCommand('history show', service, example.key, '--to', formatTime(at));
    return listOf(
      `These objects of ${service} go back to the state that an edit of the admin API gave them, and lose ` +
        `their later changes: ${listObjects(objects)}. Restate 1.7 with vqueues runs a replayed edit again.`,
      command && `${command} lists the changes of one.`,
    ).join(' ');
  });
}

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
      `The cluster did no work between ${formatTime(assumesIdleFrom)} and this moment. ` +
        'The readable records do not show that.',
    assumesClockAhead === true &&
      'The listed deployments and rules were already in force at this moment. They come from a base that ' +
        `is dated ${formatTime(source.base.at)}, but whose snapshots are older. Either the ` +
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
    request.copy === undefined && SIGNING_KEY_ASSUMPTION,
    request.copy === undefined &&
      request.readOnlyConfig !== undefined &&
      `You will set \`cluster.fingerprint\` after the restore, because vlog-dr cannot write ${request.readOnlyConfig}.`,
    ...listSubscriptionAssumptions(request.subscriptions ?? []),
    ...listProducerAssumptions(request.ingestion ?? NO_PRODUCERS),
    ...listVersionAssumptions(request.requirements, listEmptyNodes(target)),
    ...(request.requiredSettings ?? []).map((setting) => `Like the old nodes, the new ones have ${setting}.`),
    destination !== undefined &&
      request.copy === undefined &&
      `\`worker.snapshots.destination\` of every new node is ${destination}.`,
    silent.length > 0 && `The unreachable nodes at ${silent.join(', ')} are left out.`,
    logServers.length > 0 &&
      logServers.length < copiesIn(replication) &&
      `${FEWER_COPIES}: the old cluster kept ${copiesIn(replication)} of each record, ` +
        `and the new one keeps ${logServers.length}.`,
    ...unsignedAssumption(request),
  );
}

export const FEWER_COPIES = 'Fewer copies are acceptable';
