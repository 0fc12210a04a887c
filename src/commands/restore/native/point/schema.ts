import { z } from 'zod';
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
import { omitUndefined } from '../../../../core/compare.ts';
import { incompleteMomentSchema } from '../../../../core/native/incompleteMoment.ts';
import { progressSchema } from '../../../../core/native/lineage/lineage.ts';
import { planHead, plannedResult } from '../../../../plans/plan.ts';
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
  /** The clusters that the restored one replaces. Empty for a copy. */
  replaces: z.array(progressSchema),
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
