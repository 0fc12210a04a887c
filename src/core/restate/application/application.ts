import { z } from 'zod';
import { type Frozen, logIdSchema } from '../../codec/common.ts';
import { namedInvocationSchema } from '../logs/records.ts';
import { producerSchema } from './producers.ts';

/** A loss in the terms of the application. Times are in milliseconds, by the clocks of the nodes. */
export const applicationLossSchema = z.strictObject({
  /** The time of the last readable record that the partition keeps. */
  since: z.number().exactOptional(),
  /** The time of the newest record that survives and is given up. The loss may extend beyond it. */
  until: z.number().exactOptional(),
  /**
   * The partition's invocations that a surviving record mentions after the cut. Each has lost progress, or is
   * lost entirely.
   */
  invocations: z.array(namedInvocationSchema),
  /** The producers and subscriptions that the surviving records name. Each may have lost events in this partition. */
  producers: z.array(producerSchema).exactOptional(),
  /** False if surviving records were left unread, so that they may name more invocations. */
  allRecordsRead: z.boolean(),
});
export type ApplicationLoss = Frozen<z.infer<typeof applicationLossSchema>>;

/**
 * Whether other partitions accept the messages of a partition that was rolled back. `accepted late`: only
 * after more fillers.
 */
export const messageCheckSchema = z.object({
  logId: logIdSchema,
  state: z.enum(['accepted', 'accepted late', 'dropped', 'unknown']),
  detail: z.string().exactOptional(),
});
export type MessageCheck = Frozen<z.infer<typeof messageCheckSchema>>;

const stuckInvocationSchema = z.object({
  id: z.string(),
  target: z.string(),
  reason: z.string(),
  command: z.string(),
});
export type StuckInvocation = Frozen<z.infer<typeof stuckInvocationSchema>>;

const forgottenCallSchema = z.object({
  callerId: z.string(),
  callerTarget: z.string(),
  calleeId: z.string(),
});
export type ForgottenCall = Frozen<z.infer<typeof forgottenCallSchema>>;

export const featuresStepSchema = z.enum(['confirmed', 'corrected', 'no evidence', 'unchecked']);
export type FeatureCheck = z.infer<typeof featuresStepSchema>;

/**
 * The state of the application after a recovery. A field is absent if the recovery had no reason to check it.
 */
export const applicationResultSchema = z.object({
  features: featuresStepSchema.exactOptional(),
  messages: z.array(messageCheckSchema).exactOptional(),
  /** How many waiting calls were sent the result of a callee that had already completed. */
  resentResults: z.number().int().min(0).exactOptional(),
  /** Invocations that can never finish, each with the command that clears it. */
  stuckInvocations: z.array(stuckInvocationSchema).exactOptional(),
  /** Unfinished invocations whose caller was rolled back to before it started them. Their results can stop a partition. */
  forgottenCalls: z.array(forgottenCallSchema).exactOptional(),
  /** Why the invocations could not be checked. */
  invocationsUnchecked: z.string().exactOptional(),
});
export type ApplicationResult = Frozen<z.infer<typeof applicationResultSchema>>;
