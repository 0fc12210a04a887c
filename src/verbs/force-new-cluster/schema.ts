import { z } from 'zod';
import { type Frozen, logIdSchema, versionSchema } from '../../core/codec/common.ts';
import { chainIdentitySchema, chainSchema } from '../../core/codec/shapes.ts';
import { memberConfigSchema, startedMemberSchema } from '../../engines/MetaStoreAdmin.ts';
import { planHead, plannedResult } from '../../plans/plan.ts';
import { memberPlacementSchema } from '../place/members.ts';
import { plannedMemberSchema, survivorShape } from '../rebuild-metastore/etcd/schema.ts';
import { logResultSchema, planSchema, rebuildResultSchema } from '../rebuild-metastore/native/schema.ts';

const survivorSchema = z.strictObject({
  ...survivorShape,
  registers: z.array(z.strictObject({ logId: logIdSchema, identity: chainIdentitySchema })),
});

/** `force-new-cluster`: a MetaStore again, after its majority was lost. */
export const forceNewClusterPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('force-new-cluster'),
  engine: z.enum(['etcd', 'file']),
  /** What the registers are made from: a survivor's copy, nothing, or the members that serve already. */
  start: z.enum(['survivor', 'empty', 'running']),
  hands: z.enum(['tool', 'operator']),
  members: z.array(plannedMemberSchema),
  survivors: z.array(survivorSchema),
  /** Logs of which the chosen survivor knows less than the rest of the evidence. */
  stale: z.array(
    z.strictObject({ logId: logIdSchema, knew: versionSchema.nullable(), segmentsUnknown: z.number().int() }),
  ),
  token: z.string(),
  /** Absent where members serve already. */
  first: memberConfigSchema.exactOptional(),
  /** Members of the cluster that serves, when it does. */
  serving: z.array(memberConfigSchema),
  /** The engine's id of the cluster that serves, when one does. */
  servingClusterId: z.string().exactOptional(),
  /** Added one after the other. */
  additions: z.array(memberConfigSchema),
  /** Where the members will stand, and which losses cost their majority. Absent for a MetaStore without members. */
  placement: memberPlacementSchema.exactOptional(),
  /** The chains, their generation and their proof: as `rebuild-metastore` plans them. */
  rebuild: planSchema,
});

export type ForceNewClusterPlan = Frozen<z.infer<typeof forceNewClusterPlanSchema>>;
export type PlannedSurvivor = ForceNewClusterPlan['survivors'][number];

/** Results of steps, as a journal keeps them. */
export const survivorChainsSchema = z.array(
  z.strictObject({ source: z.literal('metastore'), name: z.string(), chain: chainSchema }),
);
export const healthSchema = z.array(z.object({ name: z.string(), clientUrl: z.string(), state: z.string() }));
export const logResultsSchema = z.array(logResultSchema);
export const forceNewClusterResultSchema = plannedResult(forceNewClusterPlanSchema.shape, {
  results: rebuildResultSchema.shape.results,
  /** Every member as it answered at the end. */
  health: healthSchema,
  /** Where the data directories lie that were there before. Nothing is deleted. */
  moved: z.array(startedMemberSchema),
  durationMs: z.number(),
});
