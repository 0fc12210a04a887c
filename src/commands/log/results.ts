import { z } from 'zod';
import { positionSchema } from '../../core/codec/common.ts';
import { holdingSchema } from '../../core/native/reconstruct/holdings.ts';
import { plannedResult } from '../../plans/plan.ts';
import { dismissPlanSchema } from './dismissal.ts';

/** Results of the `log` commands and of `verify --acked`, as printed. */
const logId = z.string();
const range = z.object({ from: positionSchema, to: positionSchema });

export const logCreateResultSchema = z.object({
  logId,
  version: z.number(),
  logletId: z.string(),
  nodeset: z.array(z.string()),
  durability: z.string(),
});

export const logAppendResultSchema = z.object({
  logId,
  /** `partial`: the unacknowledged entries are definitely not in the log. `unknown`: some of them may be. */
  outcome: z.enum(['acknowledged', 'partial', 'unknown']),
  entries: z.number(),
  acknowledged: z.number(),
  /** Positions of the acknowledged entries, in the order in which they were given. */
  ranges: z.array(range),
});

export const logReadResultSchema = z.object({
  logId,
  from: positionSchema,
  /** The position at which to continue reading. */
  next: positionSchema,
  /**
   * The range that may follow but cannot be read now, and the servers that may hold it. `null` if the read
   * reached the end of the log or of the requested range.
   */
  unread: z
    .object({ from: positionSchema, to: positionSchema.exactOptional(), servers: z.array(z.string()) })
    .nullable(),
  entries: z.array(
    z.object({
      position: positionSchema,
      sha256: z.string(),
      /** Present when the payload is UTF-8 text. */
      text: z.string().exactOptional(),
      base64: z.string(),
    }),
  ),
});

export const logTailResultSchema = z.object({
  logId,
  tail: positionSchema,
  /**
   * `acknowledged` and `boundary` are linearizable. With `lowerBound`, every position below the tail is
   * determined.
   */
  kind: z.enum(['acknowledged', 'boundary', 'lowerBound']),
});

export const logTrimResultSchema = z.object({
  logId,
  trimPoint: positionSchema,
  before: positionSchema,
  applied: z.boolean(),
});

export const logExportResultSchema = z.object({
  logId,
  /** The range of the loglet that is stored, and the servers that store it. */
  ...holdingSchema.shape,
  entries: z.number(),
  /** The positions that none of the queried sources could supply. */
  missing: z.array(range),
  file: z.string(),
  /** The command that appends these entries to the end of the log. */
  next: z.string(),
});

export const logDismissResultSchema = plannedResult(dismissPlanSchema.shape, {
  result: z.object({ dismissed: z.array(z.string()) }),
});
