import { z } from 'zod';
import { type Frozen, logIdSchema, versionSchema } from '../../core/codec/common.ts';
import { chainIdentitySchema, chainSchema } from '../../core/codec/shapes.ts';
import { logResultSchema } from '../../core/native/reconstruct/rebuild.ts';
import { memberPlacementSchema } from '../../core/placement/members.ts';
import { startedMemberSchema } from '../../engines/metastore/admin.ts';
import {
  placementShape,
  plannedMemberSchema,
  survivorShape,
} from '../../engines/metastore/newCluster/schema.ts';
import { planHead, plannedResult } from '../../plans/plan.ts';
import { planSchema, rebuildResultSchema } from '../rebuild-metastore/native/schema.ts';

const survivorSchema = z.strictObject({
  ...survivorShape,
  registers: z.array(z.strictObject({ logId: logIdSchema, identity: chainIdentitySchema })),
});

/** `force-new-cluster`: the plan to replace a MetaStore that has lost its majority. */
export const forceNewClusterPlanSchema = z
  .strictObject({
    ...planHead,
    kind: z.literal('force-new-cluster'),
    engine: z.enum(['etcd', 'zookeeper', 'file']),
    /**
     * The starting point for the registers: a survivor's copy, an empty store, or the members that are already
     * serving.
     */
    start: z.enum(['survivor', 'empty', 'running']),
    hands: z.enum(['tool', 'operator']),
    members: z.array(plannedMemberSchema),
    survivors: z.array(survivorSchema),
    /** The logs for which the chosen survivor is behind the other evidence. */
    stale: z.array(
      z.strictObject({
        logId: logIdSchema,
        knew: versionSchema.nullable(),
        segmentsUnknown: z.number().int(),
      }),
    ),
    token: z.string(),
    ...placementShape,
    /**
     * The members' locations, and the failures that would cost the majority. Absent for a MetaStore without
     * members.
     */
    placement: memberPlacementSchema.exactOptional(),
    /** The chains, their generation and their proof, as `rebuild-metastore` plans them. */
    rebuild: planSchema,
  })
  .refine(({ engine, hostStates }) => engine === 'file' || hostStates !== undefined);

export type ForceNewClusterPlan = Frozen<z.infer<typeof forceNewClusterPlanSchema>>;
export type PlannedSurvivor = ForceNewClusterPlan['survivors'][number];

/** Step results, as stored in the journal. */
export const survivorChainsSchema = z.array(
  z.strictObject({ source: z.literal('metastore'), name: z.string(), chain: chainSchema }),
);
export const healthSchema = z.array(z.object({ name: z.string(), clientUrl: z.string(), state: z.string() }));
export const logResultsSchema = z.array(logResultSchema);
export const forceNewClusterResultSchema = plannedResult(forceNewClusterPlanSchema.shape, {
  results: rebuildResultSchema.shape.results,
  /** The state that each member reported at the end of the run. */
  health: healthSchema,
  /** The new locations of the previous data directories. Nothing is deleted. */
  moved: z.array(startedMemberSchema),
  durationMs: z.number(),
});
