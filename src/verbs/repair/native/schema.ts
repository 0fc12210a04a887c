import { z } from 'zod';
import { type Frozen, logIdSchema, logletIdSchema, serverIdSchema } from '../../../core/codec/common.ts';
import { damagedDescriptorSchema, logRepairSchema, repairStepSchema } from '../../../core/repair.ts';
import { planHead, plannedResult } from '../../../plans/plan.ts';

/** `repair`: restores all copies of the ended segments. */
export const repairPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('repair'),
  /** Servers whose copies are recreated elsewhere, even though they may return. */
  replace: z.array(serverIdSchema),
  /** The maximum copy rate, in MiB per second. */
  bandwidthMiB: z.number().positive().exactOptional(),
  /**
   * Descriptors are repaired first, in a plan of their own, because less may have to be copied afterwards.
   */
  descriptors: z.array(damagedDescriptorSchema),
  logs: z.array(logRepairSchema),
  /** The copies that remain incomplete, with the reasons. */
  left: z.array(
    z.strictObject({
      logId: logIdSchema,
      index: z.number().int().min(0),
      logletId: logletIdSchema,
      server: serverIdSchema,
      because: z.enum([
        'it does not answer',
        'its disk was replaced',
        'it was retired',
        'it does not hold the loglet',
        'no server that answers has what it lacks',
      ]),
    }),
  ),
});

export type RepairPlan = Frozen<z.infer<typeof repairPlanSchema>>;
const outcomeSchema = z.object({
  ...repairStepSchema.shape,
  /** The steps that failed, with the reasons. All other steps succeeded. */
  failed: z.array(z.object({ step: z.string(), message: z.string() })),
  /** The copies that were still incomplete when the cluster was observed after the repair. */
  left: repairPlanSchema.shape.left,
  /** Whether another repair would find work that this one did not do. */
  again: z.boolean(),
});
export type RepairResult = Frozen<z.infer<typeof outcomeSchema>>;
export const repairResultSchema = plannedResult(repairPlanSchema.shape, { result: outcomeSchema });
