import { z } from 'zod';
import { type Frozen, positionSchema } from '../../../../core/codec/common.ts';
import {
  changeSchema,
  objectIdShape,
  objectValuesSchema,
} from '../../../../core/restate/objects/objectSchemas.ts';
import { OUTCOMES } from '../../../../core/restate/objects/stateRepair.ts';
import { plannedResult } from '../../../../plans/plan.ts';
import { listedPeriodSchema } from '../../../shared/objectPeriods.ts';
import { restateHead } from '../../../shared/restatePlanHead.ts';
import { restoreClusterPlanSchema } from '../repository/draft.ts';

export const positionsSchema = z.array(z.object({ logId: z.number(), next: positionSchema }));

const { at, verdict, point, source, logs } = restoreClusterPlanSchema.shape;

/**
 * `restore --service` and `restore --undo`. A plan is stored and passed around, so it holds only the versions
 * of the objects, which are hashes, and never their values.
 */
export const restoreStatePlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('restore-state'),
  service: z.string(),
  /**
   * The source of the restored values: a moment of the repository, or the values that an earlier run
   * replaced.
   */
  origin: z.union([
    z.strictObject({ at, verdict, point, source, logs }),
    z.strictObject({ runId: z.string().regex(/^[0-9A-Z]{26}$/) }),
  ]),
  objects: z.array(
    z.strictObject({
      ...objectIdShape,
      status: z.enum(['damaged', 'changed again', 'unexplained']),
      action: z.enum(['restore', 'skip']),
      pastVersion: z.string(),
      currentVersion: z.string(),
      /** The object returns to its state just before `damage`, instead of its state at the moment. */
      isBeforeDamage: z.literal(true).exactOptional(),
      /** The damage begins with the write that created the object, so nothing of the object would remain. */
      erasesHistory: z.literal(true).exactOptional(),
      /** The workflow is still running, so it may use or store the damaged values again. */
      isRunning: z.literal(true).exactOptional(),
      /** The current state is too large for the admin API, so the run cannot be undone for this object. */
      isIrreversible: z.literal(true).exactOptional(),
      /** The first change that counts as damage. */
      damage: changeSchema.exactOptional(),
      /** The first of the other changes that would be undone, and their number. */
      other: changeSchema.exactOptional(),
      otherChanges: z.number().int().min(0),
    }),
  ),
  /** The periods of each given deployment that has several. The operator must choose among them. */
  periods: z.array(listedPeriodSchema).exactOptional(),
  /** The numbers of selected objects that the plan does not list. */
  leftOut: z.strictObject({
    /** They already have the past state. */
    unchanged: z.number().int().min(0),
    /** No change matches the description of the damage. For an undo, the run did not restore them. */
    undamaged: z.number().int().min(0),
    /** They had no state at the moment, and the operator did not single them out. */
    created: z.number().int().min(0),
  }),
  /** The problems that remain even if every write succeeds. With any, the command exits with 3. */
  unresolved: z.array(z.string()).exactOptional(),
  /** The plan has seen the records before these positions. An object that changes later is not written. */
  positions: positionsSchema.exactOptional(),
  /** How long to wait for writes that are queued behind a running handler. */
  waitMs: z.number().int().min(0),
});
export type RestoreStatePlan = Frozen<z.infer<typeof restoreStatePlanSchema>>;
export type PlannedObject = RestoreStatePlan['objects'][number];

export const outcomesSchema = z.array(
  z.object({
    ...objectIdShape,
    outcome: z.enum(OUTCOMES),
    /** The HTTP status of a rejected write. */
    status: z.number().exactOptional(),
  }),
);
export type ObjectOutcome = Frozen<z.infer<typeof outcomesSchema.element>>;

export const restoreStateResultSchema = plannedResult(restoreStatePlanSchema.shape, {
  outcomes: outcomesSchema,
  /** The file with the replaced values, and the command that puts them back. */
  savedTo: z.string(),
  undo: z.string(),
  /** Only with `--show-values`. `from` is the past value, and `to` the current one. */
  differences: z.array(objectValuesSchema),
});
