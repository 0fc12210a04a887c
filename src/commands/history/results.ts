import { z } from 'zod';
import { positionSchema } from '../../core/codec/common.ts';
import { changeSchema, objectValuesSchema, valueSchema } from '../../core/restate/objects/objectSchemas.ts';
import { listedPeriodSchema } from '../shared/objectPeriods.ts';

const momentSchema = z.object({
  at: z.number(),
  /**
   * Each partition is exact either way. If the cut is unproven, partitions may disagree about a message in
   * flight.
   */
  verdict: z.enum(['proven', 'unproven']),
});

export const historyQuerySchema = z.union([
  momentSchema.extend({
    columns: z.array(z.string()),
    /** Binary values are hexadecimal. Integers that a double cannot hold are strings. */
    rows: z.array(z.record(z.string(), z.unknown())),
  }),
  /** Without SQL: the admin API of the temporary node. */
  momentSchema.extend({ adminUrl: z.string() }),
]);

export const historyDiffSchema = z.object({
  service: z.string(),
  from: z.number(),
  /** `null` for the running cluster. */
  to: z.number().nullable(),
  /** The number of objects that have state at either moment. */
  compared: z.number(),
  /** The periods of each given deployment that has several. */
  periods: z.array(listedPeriodSchema),
  objects: z.array(
    objectValuesSchema.extend({
      /** With `--handler` or `--deployment`, the first change that matches. */
      change: changeSchema.exactOptional(),
    }),
  ),
  problems: z.array(z.string()),
});

export const historyShowSchema = z.object({
  service: z.string(),
  key: z.string(),
  scope: z.string().exactOptional(),
  /** The archive has every record up to this time. */
  archivedUntil: z.number().nullable(),
  events: z.array(
    z.object({
      at: z.number(),
      logId: z.string(),
      lsn: positionSchema,
      kind: z.enum([
        'call',
        'restart',
        'start',
        'pause',
        'resume',
        'set',
        'clear',
        'clear all',
        'end',
        'fail',
        'kill',
        'cancel',
        'edit',
      ]),
      invocation: z.string().exactOptional(),
      /**
       * Absent for an edit, and if the call precedes the range. The event may then belong to another service.
       */
      handler: z.string().exactOptional(),
      deployment: z.string().exactOptional(),
      argument: valueSchema.exactOptional(),
      /** The time for which a delayed call is scheduled. */
      runAt: z.number().exactOptional(),
      name: z.string().exactOptional(),
      value: valueSchema.exactOptional(),
      /**
       * The whole state that an edit writes. Restate ignores a conditional edit if the object has changed.
       */
      state: z.array(z.object({ name: z.string(), value: valueSchema })).exactOptional(),
      isConditional: z.boolean().exactOptional(),
    }),
  ),
  /** The number of earlier events that exceed `--limit`. */
  omitted: z.number(),
  problems: z.array(z.string()),
});
