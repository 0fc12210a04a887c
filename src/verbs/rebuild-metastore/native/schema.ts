import { z } from 'zod';
import {
  durabilitySchema,
  type Frozen,
  generationSchema,
  intervalSchema,
  logIdSchema,
  logletIdSchema,
  nodesetSchema,
  positionSchema,
  serverIdSchema,
  storeIdSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import { chainIdentitySchema, chainSchema } from '../../../core/codec/shapes.ts';
import { sideSchema } from '../../../core/reconstruct/holdings.ts';
import { planHead, plannedResult } from '../../../plans/plan.ts';

const serverSets = z.array(z.array(serverIdSchema));

const plannedSegmentSchema = z.strictObject({
  index: z.number().int().min(0),
  logletId: logletIdSchema,
  start: positionSchema,
  end: positionSchema.exactOptional(),
  state: z.enum(['active', 'sealed', 'lost', 'trimmed', 'archived']),
  nodeset: nodesetSchema,
  durability: durabilitySchema.exactOptional(),
  responders: z.array(serverIdSchema),
  underReplicated: z.boolean(),
  evidence: z.array(z.string()),
  missing: z.array(intervalSchema),
  /** Silent servers of the nodeset, any of which may still hold what is missing. */
  wouldReturn: z.array(serverIdSchema),
});

const logPlanSchema = z.strictObject({
  logId: logIdSchema,
  verdict: z.enum(['proven', 'unproven', 'contradiction']),
  /**
   * `install`: the chain goes into the register. `nothing to do`: the register is right. `nothing left`: nobody who answers has a
   * loglet of it that was installed, and its register stays empty. `refuse`: see `problems`. `left out`: the same, and the other logs
   * are rebuilt without it.
   */
  decision: z.enum(['install', 'nothing to do', 'nothing left', 'left out', 'refuse']),
  version: versionSchema,
  segments: z.array(plannedSegmentSchema),
  lastSegment: z.enum(['active', 'sealed', 'unsealable', 'none']),
  /** What shows that the last loglet found is the last one. */
  endProof: z.enum(['unsealed on a commit quorum', 'repository fence', 'no host', 'none']),
  trimPoint: positionSchema,
  loss: z.strictObject({
    lost: z.array(intervalSchema),
    possiblyLost: z.array(intervalSchema),
    unknownOutcomeResolved: z.array(intervalSchema),
    safe: z.array(intervalSchema),
  }),
  problems: z.array(
    z.strictObject({
      kind: z.string(),
      weighs: z.enum(['contradiction', 'unproven']),
      message: z.string(),
      wouldSettle: serverSets,
    }),
  ),
  /** Sets of servers; the answers of all of one set would settle a problem. */
  wouldSettle: serverSets,
  /** What this recovery changes beside the register's place: whole sentences. */
  changes: z.array(z.string()),
  /** The repository that the log requires, where it was not found: `--repository-destroyed` lets the log go on. */
  repositoryMissing: z.uuid().exactOptional(),
  /** Flags without which this log is not applied. */
  needs: z.array(z.string()),
  orphans: z.array(
    z.strictObject({
      logletId: logletIdSchema,
      servers: z.array(serverIdSchema),
      /**
       * `never activated`: its responders are a seal quorum and none of them has a mark. `ruled out`: another loglet
       * is in its place, or the repository shows that it never took entries. `undecided`: left out by consent only.
       */
      because: z.enum(['never activated', 'ruled out', 'undecided']),
    }),
  ),
  sides: z.array(sideSchema),
  /** Where the entries of the sides that are not kept are written before anything is changed. */
  setAsideIn: z.string().exactOptional(),
  /** Its last loglet takes appends, and gets a successor all the same: it was asked for, or loglets must show which side was kept. */
  extend: z.literal(true).exactOptional(),
  /** Installed once, then left out by a later recovery: their entries are kept and not served. */
  abandoned: z.array(z.strictObject({ logletId: logletIdSchema, servers: z.array(serverIdSchema) })),
  /** Its register is right, and only gets the new generation: over whatever value it has by then, if that continues this one. */
  renewed: z.literal(true).exactOptional(),
  /** What the register held when this was planned; it must hold exactly that when it is applied. */
  registerBefore: chainIdentitySchema.nullable(),
  /** What the register will hold. */
  chain: chainSchema.exactOptional(),
});

export const planSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('rebuild-metastore'),
  planId: planHead.planId,
  cluster: planHead.cluster,
  generation: generationSchema,
  /** Whether the evidence was taken behind this generation's fence. */
  fenced: z.boolean(),
  /** Every log that is rebuilt goes on in a new loglet. */
  reconfigure: z.literal(true).exactOptional(),
  assumptions: z.array(z.string()),
  consent: z.strictObject({
    acceptLoss: z.array(logIdSchema),
    acceptUnproven: z.array(logIdSchema),
    oldMetaStoreDestroyed: z.boolean(),
    repositoryDestroyed: z.boolean(),
    /** Of forked logs: a loglet of the side that stays. */
    chosenSides: z.array(z.strictObject({ logId: logIdSchema, logletId: logletIdSchema })).exactOptional(),
  }),
  servers: z.array(
    z.strictObject({
      id: serverIdSchema,
      state: z.enum(['answered', 'offline copy', 'silent', 'not admitted', 'other cluster', 'retired']),
      storeId: storeIdSchema.exactOptional(),
      generation: generationSchema.exactOptional(),
      detail: z.string().exactOptional(),
    }),
  ),
  rejectedEvidence: z.array(z.string()),
  logs: z.array(logPlanSchema),
  actions: planHead.actions,
});

export type RebuildPlan = Frozen<z.infer<typeof planSchema>>;
export type LogPlan = Frozen<z.infer<typeof logPlanSchema>>;

export const writtenFileSchema = z.object({
  file: z.string(),
  entries: z.number(),
  /** Positions that no server gave. */
  missing: z.array(z.strictObject({ from: positionSchema, to: positionSchema })),
  loglets: z.array(z.strictObject({ logletId: logletIdSchema, to: positionSchema })),
});
export type WrittenFile = Frozen<z.infer<typeof writtenFileSchema>>;
export const extendedStepSchema = z.object({ chain: chainSchema, writable: z.boolean() });

const restoredLogSchema = z.object({
  logId: logIdSchema,
  verdict: z.enum(['proven', 'unproven', 'contradiction']),
  /** The version in the register now. */
  version: versionSchema,
  segments: z.number(),
  tail: positionSchema.optional(),
  /** False when too few servers live to take appends: the log is restored for reading only. */
  writable: z.boolean(),
  /** Where the entries of a side are that was not kept. */
  otherSide: writtenFileSchema.optional(),
});
export type RestoredLog = Frozen<z.infer<typeof restoredLogSchema>>;

/** One log that cannot be rebuilt does not stop the others. */
const failedLogSchema = z.object({
  logId: logIdSchema,
  verdict: z.enum(['proven', 'unproven', 'contradiction']),
  writable: z.literal(false),
  failed: z.object({ code: z.string().exactOptional(), message: z.string() }),
});

export const logResultSchema = z.union([failedLogSchema, restoredLogSchema]);
export type LogResult = Frozen<z.infer<typeof logResultSchema>>;

export const rebuildResultSchema = plannedResult(planSchema.shape, { results: z.array(logResultSchema) });
