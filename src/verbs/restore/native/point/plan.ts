import { z } from 'zod';
import type { Span } from '../../../../core/archive.ts';
import { lastSegment } from '../../../../core/chain.ts';
import {
  clusterIdSchema,
  type Frozen,
  logIdSchema,
  pointIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
} from '../../../../core/codec/common.ts';
import { planConsents } from '../../../../core/consent.ts';
import type { LogId } from '../../../../core/ids.ts';
import { containsCommitQuorum, quorumSystem } from '../../../../core/quorum.ts';
import { findPointDoubt, findPointObstacles, isRestoredFrom } from '../../../../core/restorePoint.ts';
import { listOf, ranges } from '../../../../core/text.ts';
import type { HeldLog, PointState } from '../../../../engines/native/observe/observePoint.ts';
import { type Draft, planHead, plannedResult } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { pointNameSchema } from '../../../../repository/restorePoint.ts';

const plannedLogSchema = z.strictObject({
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

/** `restore --to POINT`: restores all logs of a lost cluster, as of one moment, into an empty cluster. */
export const restorePointPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('restore-point'),
  command: z.literal('restore'),
  repository: z.string(),
  point: z.strictObject({
    id: pointIdSchema,
    name: pointNameSchema.exactOptional(),
    at: z.number().int().min(0),
    cluster: z.strictObject({ id: z.string(), name: z.string() }),
  }),
  /** The reachable servers of the new cluster, on which the logs can be placed. */
  servers: z.array(serverIdSchema),
  logs: z.array(plannedLogSchema),
  /** Logs of the lost cluster that were created after the point. */
  createdLater: z.array(logIdSchema),
  /** Backed-up entries of other clusters that were restored from the lost one. They are not restored. */
  leftBehind: z.array(spanSchema.extend({ clusterId: clusterIdSchema, logId: logIdSchema })).exactOptional(),
});
export type RestorePointPlan = Frozen<z.infer<typeof restorePointPlanSchema>>;

export const restorePointResultSchema = plannedResult(restorePointPlanSchema.shape, {
  restored: z.array(z.object({ logId: logIdSchema, from: positionSchema, end: positionSchema })),
});

interface PointInput extends PointState, Pick<RestorePointPlan, 'leftBehind'> {
  readonly unreadable?: ReadonlyMap<LogId, readonly Span[]>;
  readonly acceptLoss?: ReadonlySet<string>;
}

/** Plans to restore all logs or none, because entries in one log may depend on entries in another. Pure. */
export function draftRestorePoint(observed: PointInput): Draft<RestorePointPlan> {
  const { cluster, point, repository, servers, leftBehind = [] } = observed;
  const logs = observed.logs.map((held) => plannedLog(observed, held));
  const problems = findPointObstacles(observed);
  const open = logs.filter(({ state }) => state !== 'there');
  const damaged = [...(observed.unreadable ?? [])];
  const { needs, given } = planConsents(
    damaged.map(([logId]) => ({ kind: 'accept-loss', subject: logId }) as const),
    ({ subject }) => ['all', subject].some((name) => observed.acceptLoss?.has(name)),
  );
  const isRefused = problems.length > 0 || given.length < needs.length;
  const decision = isRefused ? 'refuse' : open.length > 0 ? 'apply' : 'nothing to do';
  const held = new Set(point.logs.map(({ logId }) => logId));
  return {
    schemaVersion: 1,
    kind: 'restore-point',
    command: 'restore',
    cluster: { id: cluster.clusterId, name: cluster.name },
    decision,
    problems: [...problems, ...damaged.map(([logId, spans]) => describeDamage(logId, spans))],
    needs,
    given,
    assumptions:
      decision === 'apply'
        ? listOf(...ASSUMPTIONS, ...unsignedAssumption(observed), findPointDoubt(point))
        : [],
    repository,
    point: {
      id: point.id,
      at: point.at,
      cluster: point.cluster,
      ...(point.name !== undefined && { name: point.name }),
    },
    servers: [...servers],
    logs,
    createdLater: observed.knownLogs.filter((logId) => !held.has(logId)),
    ...(leftBehind.length > 0 && { leftBehind }),
  };
}

function describeDamage(logId: LogId, spans: readonly Span[]): string {
  return (
    `Positions ${ranges(spans)} of log ${logId} are no longer in the repository, or are damaged. ` +
    'Later entries, also in other logs, may depend on them. Another restore point may be intact.'
  );
}

const ASSUMPTIONS = [
  'The lost cluster is gone or no longer in use. ' +
    'The restored cluster is a separate cluster, and the two are unaware of each other.',
  'Data that applications keep outside the logs (snapshots, databases) is not newer than the restore point.',
];

function plannedLog(observed: PointInput, held: HeldLog): RestorePointPlan['logs'][number] {
  const { log, objects, bytes, heldTo } = held;
  const { logId, from, end, gaps } = log;
  const state = stateOf(observed, logId);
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

function stateOf({ registers, point, activeOn }: PointState, logId: LogId) {
  const chain = registers.get(logId);
  const first = chain?.segments[0];
  if (chain === undefined || first?.end === undefined || !isRestoredFrom(point.id, logId, first.logletId))
    return 'to restore';
  const { logletId, durability, nodeset } = lastSegment(chain);
  const isActive = containsCommitQuorum(
    quorumSystem(durability, nodeset),
    activeOn.get(logletId) ?? new Set(),
  );
  return isActive ? 'there' : 'to go on';
}
