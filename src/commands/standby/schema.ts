import { z } from 'zod';
import { type Frozen, fingerprintSchema, logIdSchema, positionSchema } from '../../core/codec/common.ts';
import { failingInvocationsSchema } from '../../core/restate/application/failingInvocations.ts';
import { producerSchema } from '../../core/restate/application/producers.ts';
import { servicesSchema } from '../../core/restate/application/services.ts';
import {
  pausedSubscriptionSchema,
  subscriptionSchema,
} from '../../core/restate/application/subscriptions.ts';
import { restateLogResultSchema } from '../../core/restate/rebuild/rebuildPlan.ts';
import { lossSchema, PHASES } from '../../core/restate/standby/standby.ts';
import { standbyAlarmSchema, standbyPartitionSchema } from '../../core/restate/standby/standbyHealth.ts';
import { plannedResult } from '../../plans/plan.ts';
import { restateHead } from '../shared/restatePlanHead.ts';

export const promotePlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('promote-standby'),
  command: z.enum(['standby promote', 'standby switchover']),
  /** The standby's own fingerprint, which it keeps. */
  fingerprint: fingerprintSchema,
  /** The cluster whose records the standby has. */
  source: fingerprintSchema,
  /** The cluster that is production now. It differs from `source` if the standby is out of date. */
  replaces: fingerprintSchema,
  /** Only in a switchover: the configuration file of production. */
  production: z.string().exactOptional(),
  /** The most that is lost. A switchover has none. */
  loss: lossSchema.exactOptional(),
  /** Only in a failover: how long ago the archive ended when the plan was made, by the standby's clocks. */
  archiveAgeMs: z.number().int().min(0).exactOptional(),
  /** The promoted logs have at least the records before these ends. */
  logs: z.array(z.strictObject({ logId: logIdSchema, end: positionSchema })),
  services: servicesSchema,
  /** Only in a failover: the Kafka subscriptions, which the promoted cluster receives paused. */
  subscriptions: z.array(subscriptionSchema).exactOptional(),
  /** The clients of the ingestion API, which the operator must rewind. */
  producers: z.array(producerSchema).exactOptional(),
  /** See the plan of `restore`. Absent if the plan did not look for signs of life. */
  archiveMarks: z.record(z.string(), z.string()).exactOptional(),
  isRepositoryReadable: z.boolean(),
  takesSnapshots: z.boolean(),
  /** The time of planning, in seconds. */
  plannedAt: z.number().int().min(0),
});
export type PromotePlan = Frozen<z.infer<typeof promotePlanSchema>>;

export const promotedSchema = z.object({
  /** The actual loss, which replaces that of the plan. */
  loss: lossSchema.exactOptional(),
  configUpdated: z.boolean(),
  /** Present if the plan has subscriptions, and the partitions answer. */
  pausedSubscriptions: z.array(pausedSubscriptionSchema).exactOptional(),
  /** Absent if the invocations were not checked. */
  failingInvocations: failingInvocationsSchema.exactOptional(),
  /**
   * Whether the repository records the promotion. Otherwise the old cluster's follower cannot notice it yet.
   */
  isRecorded: z.boolean(),
  partitions: z.array(
    restateLogResultSchema.pick({ logId: true, tail: true, writable: true, isUnknown: true, detail: true }),
  ),
});
export type Promoted = Frozen<z.infer<typeof promotedSchema>>;

export const promoteResultSchema = plannedResult(promotePlanSchema.shape, promotedSchema.shape);

export const abandonPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('abandon-promotion'),
  command: z.literal('standby abandon'),
  ...promotePlanSchema.pick({ fingerprint: true, source: true, production: true }).shape,
  /** False if the standby has no final cut yet, and can simply follow production again. */
  mustBeSeededAgain: z.boolean(),
});
export type AbandonPlan = Frozen<z.infer<typeof abandonPlanSchema>>;

export const abandonResultSchema = plannedResult(abandonPlanSchema.shape, {});

export const standbyStatusSchema = z.object({
  phase: z.enum(PHASES),
  fingerprint: fingerprintSchema,
  source: fingerprintSchema,
  /** The standby's cut has everything that production committed before this time. */
  at: z.number(),
  /** The age of that cut. It and `loss` are `null` after a promotion. */
  lagMs: z.number().nullable(),
  loss: lossSchema.nullable(),
  nodes: z.array(z.object({ name: z.string(), isReachable: z.boolean() })),
  partitions: z.array(standbyPartitionSchema),
  alarms: z.array(standbyAlarmSchema),
});
export type StandbyStatus = Frozen<z.infer<typeof standbyStatusSchema>>;
