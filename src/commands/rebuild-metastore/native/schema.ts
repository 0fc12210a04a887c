import { z } from 'zod';
import type { Frozen } from '../../../core/codec/common.ts';
import { chainSchema } from '../../../core/codec/shapes.ts';
import { logResultSchema, rebuildSchema } from '../../../core/native/reconstruct/rebuild.ts';
import { planHead, plannedResult } from '../../../plans/plan.ts';

export const planSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('rebuild-metastore'),
  planId: planHead.planId,
  cluster: planHead.cluster,
  ...rebuildSchema.shape,
  actions: planHead.actions,
});

export type RebuildPlan = Frozen<z.infer<typeof planSchema>>;
export const extendedStepSchema = z.object({ chain: chainSchema, writable: z.boolean() });

export const rebuildResultSchema = plannedResult(planSchema.shape, { results: z.array(logResultSchema) });
