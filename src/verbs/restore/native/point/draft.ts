import { z } from 'zod';
import type { Span } from '../../../../core/archive.ts';
import { digestOf } from '../../../../core/canonical.ts';
import { lastSegment } from '../../../../core/chain.ts';
import {
  clusterIdSchema,
  type Frozen,
  logIdSchema,
  pointIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  storeIdSchema,
} from '../../../../core/codec/common.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import { type AcceptedLoss, planConsents } from '../../../../core/consent.ts';
import { type ClusterId, type LogId, clusterId as toClusterId } from '../../../../core/ids.ts';
import {
  describeIncomplete,
  type IncompleteMoment,
  incompleteMomentSchema,
} from '../../../../core/incompleteMoment.ts';
import { progressSchema } from '../../../../core/lineage.ts';
import { formatTime } from '../../../../core/moment.ts';
import { containsCommitQuorum, quorumSystem } from '../../../../core/quorum.ts';
import {
  findPointDoubt,
  findPointObstacles,
  isRestoredFrom,
  isUncopied,
} from '../../../../core/restorePoint.ts';
import type { RestoreStatus, UnfinishedRestore } from '../../../../core/restoreStatus.ts';
import { hasStepsLeft } from '../../../../core/restoreStatus.ts';
import { listed, listOf, logsText, ranges } from '../../../../core/text.ts';
import type { EmptyServers } from '../../../../engines/native/load/emptyServers.ts';
import type { OpenCut } from '../../../../engines/native/load/openCut.ts';
import type { HeldLog, PointState } from '../../../../engines/native/observe/observePoint.ts';
import { type Draft, planHead, plannedResult } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import type { NativeCut } from '../../../../repository/native/resolve/needs.ts';
import { pointNameSchema } from '../../../../repository/restorePoint.ts';
import { timingShape } from '../timing.ts';

export const plannedLogSchema = z.strictObject({
  logId: logIdSchema,
  from: positionSchema,
  end: positionSchema,
  /** The positions that the log already lacked at the point. */
  gaps: z.array(spanSchema).exactOptional(),
  /** The positions whose objects are damaged or missing. They become gaps too. */
  unreadable: z.array(spanSchema).exactOptional(),
  objects: z.number().int().min(0),
  bytes: z.number().int().min(0),
  /**
   * `there`: an earlier run restored the log. `to go on`: an earlier run restored its entries, but it does
   * not accept appends yet.
   */
  state: z.enum(['to restore', 'to go on', 'there']),
  /**
   * The repository also holds the entries from `end` up to this position. They are later than the point, and
   * are not restored.
   */
  laterTo: positionSchema.exactOptional(),
});

export const plannedPointSchema = z.strictObject({
  id: pointIdSchema,
  name: pointNameSchema.exactOptional(),
  at: z.number().int().min(0),
  cluster: z.strictObject({ id: z.string(), name: z.string() }),
  /** It is a moment of the continuous archive, and not a restore point. */
  archived: z.literal(true).exactOptional(),
});
export type PlannedPoint = Frozen<z.infer<typeof plannedPointSchema>>;

export function toPlannedPoint({ id, name, at, cluster }: NativeCut, isArchived = false): PlannedPoint {
  return { id, at, cluster, ...omitUndefined({ name }), ...(isArchived && { archived: true }) };
}

/** `restore --to POINT`: restores all logs of a lost cluster, as of one moment, into an empty cluster. */
export const restorePointPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('restore-point'),
  command: z.literal('restore'),
  repository: z.string(),
  point: plannedPointSchema,
  /** The logs that the restored moment names as incomplete. One that is not in `logs` is not restored at all. */
  incomplete: z.array(logIdSchema).exactOptional(),
  /** A later, incomplete moment, which `--accept-loss` for its incomplete logs selects. */
  newer: incompleteMomentSchema.exactOptional(),
  /** Why the repository may have, or may have had, a better moment for the request. */
  doubts: z.array(z.string()).exactOptional(),
  ...timingShape,
  /** The value of `--to`, as the restore was first given it. */
  requested: z.string().exactOptional(),
  /** The clusters that the restored one replaces. Empty for a copy, and absent in plans of 0.6.0 and earlier. */
  replaces: z.array(progressSchema).exactOptional(),
  /** The logs are opened first, and their history is copied afterwards. */
  appendFirst: z.literal(true).exactOptional(),
  /** The objects that the plan has only listed, and the start of the last pass in which a follower read all objects. */
  unread: z
    .strictObject({ objects: z.number().int().min(1), checkedAt: z.number().exactOptional() })
    .exactOptional(),
  /** The estimated time that the link to the servers needs for the copy. Absent if the link is not the limit. */
  transferMs: z.number().int().min(0).exactOptional(),
  /** The keys of the unreadable objects whose entries the plan has found elsewhere in the repository. */
  bypassed: z.array(z.string()).exactOptional(),
  /** An earlier run has begun this restore. */
  isResumed: z.literal(true).exactOptional(),
  /** The unfinished restore of another moment, which is given up. */
  abandons: z.strictObject({ id: z.string(), at: z.number() }).exactOptional(),
  /** The id that replaces the configured one, which belongs to the lost cluster. */
  newClusterId: clusterIdSchema.exactOptional(),
  /** The empty stores that join the restored cluster. */
  admit: z.array(z.strictObject({ server: serverIdSchema, storeId: storeIdSchema })).exactOptional(),
  /** The backed-up entries that follow the point. They are not restored, but `log export` reads them. */
  later: z.array(z.strictObject({ logId: logIdSchema, entries: z.number().int().min(1) })).exactOptional(),
  /** The reachable servers of the new cluster, on which the logs can be placed. */
  servers: z.array(serverIdSchema),
  /** The servers of the lost cluster that could not be examined. */
  unheard: z.array(serverIdSchema).exactOptional(),
  logs: z.array(plannedLogSchema),
  /** Logs of the lost cluster that were created after the point. */
  createdLater: z.array(logIdSchema),
  /** Backed-up entries of other clusters that were restored from the lost one. They are not restored. */
  leftBehind: z.array(spanSchema.extend({ clusterId: clusterIdSchema, logId: logIdSchema })).exactOptional(),
});
export type RestorePointPlan = Frozen<z.infer<typeof restorePointPlanSchema>>;

export const restorePointResultSchema = plannedResult(restorePointPlanSchema.shape, {
  restored: z.array(z.object({ logId: logIdSchema, from: positionSchema, end: positionSchema })),
  /** With `--append-first`: the reasons why the history is not completely on the servers. */
  uncopied: z.array(z.string()).exactOptional(),
});

interface PointInput
  extends PointState,
    Pick<RestorePointPlan, 'leftBehind' | 'later' | 'requested' | 'requestedAt' | 'nextAt' | 'replaces'>,
    Partial<Pick<OpenCut, 'isArchived' | 'doubts' | 'incomplete'>> {
  readonly newer?: IncompleteMoment | undefined;
  readonly appendFirst?: boolean | undefined;
  readonly unread?: RestorePointPlan['unread'] | undefined;
  readonly transferMs?: number | undefined;
  readonly bypassed?: readonly string[];
  readonly isEarlier?: boolean;
  readonly empty?: EmptyServers;
  /** The state of the restore that an earlier run has begun. */
  readonly status?: RestoreStatus;
  readonly mayAbandon?: boolean | undefined;
  /** The reasons why the logs cannot be placed on the servers. */
  readonly misplaced?: readonly string[];
  /** Remarks that do not prevent the restore. */
  readonly notes?: readonly string[];
  readonly unreadable?: ReadonlyMap<LogId, readonly Span[]>;
  readonly acceptLoss?: AcceptedLoss;
}

/** Plans to restore all logs or none, because entries in one log may depend on entries in another. Pure. */
export function draftRestorePoint(observed: PointInput): Draft<RestorePointPlan> {
  const { cluster, point, repository, leftBehind = [], later, bypassed = [] } = observed;
  const { isLost = false, joining = [], unreachable = [] } = observed.empty ?? {};
  const newClusterId = isLost ? deriveClusterId(cluster.clusterId, point.id, joining) : undefined;
  const clusterId = newClusterId ?? cluster.clusterId;
  const servers = [...new Set([...observed.servers, ...joining.map(({ serverId }) => serverId)])].sort();
  const logs = observed.logs.map((held) => plannedLog(observed, held));
  const { status = { kind: 'none' }, requested, requestedAt, nextAt, replaces, notes = [] } = observed;
  const unfinished = hasStepsLeft(status) ? status : undefined;
  const isResumed = unfinished?.restore.point.id === point.id;
  const other = isResumed ? undefined : unfinished?.restore;
  const ofEarlier = unfinished ? findEarlierObstacles(unfinished, { ...observed, servers }) : [];
  const obstacles =
    ofEarlier.length > 0 ? ofEarlier : findPointObstacles({ ...observed, cluster: { clusterId }, servers });
  const needsServers = obstacles.length === 0 && logs.some(({ state }) => state === 'to restore');
  const problems = [
    ...obstacles,
    ...(needsServers ? (observed.misplaced ?? []) : []),
    ...findOutdatedServers(joining, clusterId),
  ];
  const hasUncopied = [...observed.registers.values()].some((chain) => isUncopied(point.id, chain));
  const hasBegunToOpen = isResumed && unfinished.kind === 'opening' && unfinished.restore.appendFirst;
  const appendFirst = observed.appendFirst || hasUncopied || hasBegunToOpen;
  const hasWork = isResumed || hasUncopied || logs.some(({ state }) => state !== 'there');
  const damaged = [...(observed.unreadable ?? [])];
  const incomplete = hasWork ? observed.incomplete : undefined;
  const doubts = hasWork ? (observed.doubts ?? []) : [];
  // A better moment may have later entries of any log.
  const doubtedLogs = doubts.length > 0 ? logs.map(({ logId }) => logId) : [];
  const damagedLogs = [
    ...new Set([...(incomplete ?? []), ...damaged.map(([logId]) => logId), ...doubtedLogs]),
  ];
  const { needs, given } = planConsents(
    damagedLogs.map((logId) => ({ kind: 'accept-loss', subject: logId }) as const),
    ({ subject }) => observed.acceptLoss?.has(subject) === true,
  );
  const isRefused = problems.length > 0 || given.length < needs.length;
  const decision = isRefused ? 'refuse' : hasWork ? 'apply' : 'nothing to do';
  const held = new Set(point.logs.map(({ logId }) => logId));
  return {
    schemaVersion: 1,
    kind: 'restore-point',
    command: 'restore',
    cluster: { id: cluster.clusterId, name: cluster.name },
    decision,
    problems: [
      ...problems,
      ...listOf(incomplete && describeIncomplete({ at: point.at, incomplete })),
      ...damaged.map(([logId, spans]) => describeDamage(logId, spans)),
      ...doubts,
      ...(problems.length > 0 ? [] : notes),
    ],
    needs,
    given,
    assumptions:
      decision === 'apply'
        ? listOf(
            replaces?.length !== 0 && REPLACED_IS_UNUSED,
            NO_NEWER_DATA,
            ...unsignedAssumption(observed),
            findPointDoubt(point),
            observed.isArchived && NO_REFILLED_POSITIONS,
            isLost &&
              unreachable.length > 0 &&
              `The disks of ${listed(unreachable)} are lost too. They could not be examined, and are left out.`,
          )
        : [],
    repository,
    point: toPlannedPoint(point, observed.isArchived),
    ...omitUndefined({
      requested,
      requestedAt,
      nextAt,
      replaces,
      incomplete: observed.incomplete,
      newer: observed.newer,
      unread: observed.unread,
      transferMs: observed.transferMs,
    }),
    ...(doubts.length > 0 && { doubts }),
    ...(appendFirst && { appendFirst }),
    ...(bypassed.length > 0 && { bypassed }),
    ...(isResumed && { isResumed }),
    ...(other && ofEarlier.length === 0 && { abandons: other.point }),
    ...(newClusterId && { newClusterId }),
    ...(joining.length > 0 && {
      admit: joining.map(({ serverId, storeId }) => ({ server: serverId, storeId })),
    }),
    ...(later && { later }),
    ...(isLost && unreachable.length > 0 && { unheard: unreachable }),
    servers,
    logs,
    createdLater: observed.knownLogs.filter(
      (logId) => !held.has(logId) && !observed.incomplete?.includes(logId),
    ),
    ...(leftBehind.length > 0 && { leftBehind }),
  };
}

/** A restore never finishes that of another moment. The operator must say which of the two is meant. */
function findEarlierObstacles(
  status: UnfinishedRestore,
  { point: wanted, mayAbandon, servers }: Pick<PointInput, 'point' | 'mayAbandon' | 'servers'>,
): string[] {
  const { point, servers: holders } = status.restore;
  if (status.kind === 'needs rebuild')
    return [
      `The MetaStore has no current chain of ${logsText(status.outdated)}. Do not empty the servers, because they ` +
        'may have newer entries. The chains need a rebuild first, and `vlog-dr assess` shows its command.',
    ];
  if (point.id === wanted.id) return [];
  const unfinished =
    `The restore of another moment, ${formatTime(point.at)}, is unfinished. ` +
    `To finish that one, run \`${nextCommand('restore', '--to', point.id, '--apply')}\`.`;
  const startOver =
    'stop the MetaStore and the LogServers, start them on empty directories, and run this command again';
  const isCopying = status.kind === 'copying' || (status.kind === 'forgotten' && !status.hasBegunToOpen);
  if (!isCopying)
    return [
      `${unfinished} It has begun to open its logs, and clients may have appended to them. To give it up all the same, ${startOver}.`,
    ];
  if (!mayAbandon) return [`${unfinished} To give it up and restore this moment instead, add --abandon.`];
  const away = [...new Set(holders)].filter((id) => !servers.includes(id));
  if (away.length === 0) return [];
  return [
    `${unfinished} To give it up, start ${listed(away)}, which may hold some of its entries. If that is impossible, ${startOver}.`,
  ];
}

/**
 * Two operators who plan the same restore get the same id. The incarnations make it unique even if the stores
 * were cloned from a disk image.
 */
function deriveClusterId(former: ClusterId, pointId: string, stores: EmptyServers['joining']): ClusterId {
  const processes = stores.map(({ storeId, incarnation }) => `${storeId} ${incarnation}`).sort();
  const digest = digestOf([former, pointId, processes]);
  return toClusterId(digest.replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*$/, '$1-$2-4$3-8$4-$5'));
}

function findOutdatedServers(joining: EmptyServers['joining'], target: ClusterId): string[] {
  return joining
    .filter(({ clusterId, software }) => clusterId !== target && /^vlog-dr 0\.[0-5]\./.test(software))
    .map(
      ({ serverId, software }) =>
        `${serverId} runs ${software}, which cannot take a new cluster id. Upgrade it first.`,
    );
}

export function describeDamage(logId: LogId, spans: readonly Span[]): string {
  return (
    `Positions ${ranges(spans)} of log ${logId} are no longer in the repository, or are damaged. ` +
    'Later entries, also in other logs, may depend on them. An earlier moment or restore point may be intact.'
  );
}

const REPLACED_IS_UNUSED =
  'The lost cluster is gone or no longer in use. ' +
  'The restored cluster is a separate cluster, and does not get its later entries.';
const NO_NEWER_DATA =
  'Data that applications keep outside the logs (snapshots, databases) is not newer than the restored moment.';
/** A moment records only positions. A restore point has the digests of its objects. */
export const NO_REFILLED_POSITIONS: string =
  'No lost object of this moment was replaced with entries from servers that had been rolled back.';

function plannedLog(observed: PointInput, held: HeldLog): RestorePointPlan['logs'][number] {
  const { log, objects, bytes, heldTo } = held;
  const { logId, from, end, gaps } = log;
  const state = stateOf(observed, log);
  const unreadable = observed.unreadable?.get(logId);
  return {
    logId,
    from,
    end,
    objects,
    bytes,
    state,
    ...(gaps && { gaps }),
    ...(unreadable && { unreadable }),
    ...(heldTo > end && { laterTo: heldTo }),
  };
}

function stateOf({ registers, point, activeOn, isEarlier }: PointInput, { logId, end }: HeldLog['log']) {
  const chain = registers.get(logId);
  const first = chain?.segments[0];
  if (isEarlier && first !== undefined && first.index > 0) return 'there';
  if (chain === undefined || first?.end !== end || !isRestoredFrom(point.id, logId, first.logletId))
    return 'to restore';
  const { logletId, durability, nodeset } = lastSegment(chain);
  const isActive = containsCommitQuorum(
    quorumSystem(durability, nodeset),
    activeOn.get(logletId) ?? new Set(),
  );
  return isActive ? 'there' : 'to go on';
}
