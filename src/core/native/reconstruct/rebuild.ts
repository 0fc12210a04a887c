import { z } from 'zod';
import {
  consentFlagSchema,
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
  verdictSchema,
  versionSchema,
} from '../../codec/common.ts';
import { chainIdentitySchema, chainSchema } from '../../codec/shapes.ts';
import type { Consent } from './consent.ts';
import { sideSchema } from './holdings.ts';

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
  /** The unreachable servers of the nodeset, any of which may still hold the missing entries. */
  wouldReturn: z.array(serverIdSchema),
});

const logPlanSchema = z.strictObject({
  logId: logIdSchema,
  verdict: verdictSchema,
  /**
   *   - `install`: the chain is written to the register.
   *   - `nothing to do`: the register is correct.
   *   - `nothing left`: no reachable server has an installed loglet of this log, and its register stays
   *     empty.
   *   - `refuse`: the log cannot be rebuilt; see `problems`.
   *   - `left out`: like `refuse`, but the other logs are rebuilt without it.
   */
  decision: z.enum(['install', 'nothing to do', 'nothing left', 'left out', 'refuse']),
  version: versionSchema,
  segments: z.array(plannedSegmentSchema),
  lastSegment: z.enum(['active', 'sealed', 'unsealable', 'none']),
  /** The proof that no loglet follows the last one found. */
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
  /** Sets of servers. A problem would be settled if all servers of one set answered. */
  wouldSettle: serverSets,
  /** Complete sentences that describe what this recovery changes besides restoring the register. */
  changes: z.array(z.string()),
  /**
   * The id of the log's required repository, if it was not found. `--repository-destroyed` lets the log
   * continue without it.
   */
  repositoryMissing: z.uuid().exactOptional(),
  /** The repository holds lost entries of the log up to this position, and `restore LOG` can bring them back. */
  restorableTo: positionSchema.exactOptional(),
  /** The repository holds lost entries up to this position in loglets that the chain lacks. Only `restore --to` reads them. */
  outsideChainTo: positionSchema.exactOptional(),
  /**
   * Present if the chain does not fit into the MetaStore. It explains how to continue without giving up
   * entries.
   */
  tooLarge: z.string().exactOptional(),
  /** The flags that are required to apply the plan for this log. */
  needs: z.array(consentFlagSchema),
  orphans: z.array(
    z.strictObject({
      logletId: logletIdSchema,
      servers: z.array(serverIdSchema),
      /**
       *   - `never activated`: the servers that answered form a seal quorum, and none of them has a sign of
       *     activation.
       *   - `ruled out`: another loglet has its place in the chain, or the repository shows that it never
       *     accepted entries.
       *   - `undecided`: it is left out only because the operator consented.
       */
      because: z.enum(['never activated', 'ruled out', 'undecided']),
    }),
  ),
  sides: z.array(sideSchema),
  /** The file to which the entries of the discarded sides are written, before anything is changed. */
  setAsideIn: z.string().exactOptional(),
  /**
   * The last loglet accepts appends but still gets a successor, because the operator asked for one or because
   * the loglets must record which side of a fork was kept.
   */
  extend: z.literal(true).exactOptional(),
  /**
   * Loglets that were once installed, and that a later recovery left out. Their entries are kept but not
   * served.
   */
  abandoned: z.array(z.strictObject({ logletId: logletIdSchema, servers: z.array(serverIdSchema) })),
  /**
   * The register is correct and only gets the new generation. Its value at apply time is overwritten,
   * provided that it continues the planned value.
   */
  renewed: z.literal(true).exactOptional(),
  /** The register's value at planning time. It must hold exactly this value when the plan is applied. */
  registerBefore: chainIdentitySchema.nullable(),
  /** The chain that the register will hold. */
  chain: chainSchema.exactOptional(),
});

export type LogPlan = Frozen<z.infer<typeof logPlanSchema>>;

/** The chain that a rebuild will write, with its evidence and the consents that it needs. */
export const rebuildSchema = z.strictObject({
  generation: generationSchema,
  /** Whether the evidence was collected after this generation's fence was raised. */
  fenced: z.boolean(),
  /** Every rebuilt log continues in a new loglet. */
  reconfigure: z.literal(true).exactOptional(),
  assumptions: z.array(z.string()),
  /**
   * The logs that are known to have existed, and of which no reachable server holds an entry. `logs` lists such
   * a log too only if more than its name is left, such as a trim point.
   */
  missingLogs: z
    .array(z.strictObject({ logId: logIdSchema, recordedBy: z.array(serverIdSchema) }))
    .exactOptional(),
  /** Present if these servers, or their earlier disks, could hold a whole log that the plan does not name. */
  unlistedLogsMayBeOn: z.array(serverIdSchema).exactOptional(),
  consent: z.strictObject({
    acceptLoss: z.array(logIdSchema),
    acceptUnproven: z.array(logIdSchema),
    oldMetaStoreDestroyed: z.boolean(),
    repositoryDestroyed: z.boolean(),
    /** For each forked log, a loglet on the side to keep. */
    chosenSides: z.array(z.strictObject({ logId: logIdSchema, logletId: logletIdSchema })).exactOptional(),
  }),
  servers: z.array(
    z.strictObject({
      id: serverIdSchema,
      state: z.enum(['answered', 'offline copy', 'silent', 'not admitted', 'other cluster', 'retired']),
      storeId: storeIdSchema.exactOptional(),
      generation: generationSchema.exactOptional(),
      detail: z.string().exactOptional(),
      /** Set if the server was not asked, because the configuration has no address for it. */
      isUnconfigured: z.literal(true).exactOptional(),
    }),
  ),
  rejectedEvidence: z.array(z.string()),
  logs: z.array(logPlanSchema),
});
export type Rebuild = Frozen<z.infer<typeof rebuildSchema>>;

export const writtenFileSchema = z.object({
  file: z.string(),
  entries: z.number(),
  /** The positions that no server could supply. */
  missing: z.array(z.strictObject({ from: positionSchema, to: positionSchema })),
  loglets: z.array(z.strictObject({ logletId: logletIdSchema, to: positionSchema })),
});
export type WrittenFile = Frozen<z.infer<typeof writtenFileSchema>>;
const restoredLogSchema = z.object({
  logId: logIdSchema,
  verdict: verdictSchema,
  /** The version in the register now. */
  version: versionSchema,
  segments: z.number(),
  tail: positionSchema.optional(),
  /** False if too few servers are alive to accept appends. The log is then restored read-only. */
  writable: z.boolean(),
  /** The file that holds the entries of a fork's discarded side. */
  otherSide: writtenFileSchema.optional(),
});
export type RestoredLog = Frozen<z.infer<typeof restoredLogSchema>>;

/** One log that cannot be rebuilt does not stop the others. */
const failedLogSchema = z.object({
  logId: logIdSchema,
  verdict: verdictSchema,
  writable: z.literal(false),
  failed: z.object({ code: z.string().exactOptional(), message: z.string() }),
});

export const logResultSchema = z.union([failedLogSchema, restoredLogSchema]);
export type LogResult = Frozen<z.infer<typeof logResultSchema>>;

/** Returns the consents that were given when the plan was made. */
export function readConsent(plan: Rebuild): Consent {
  return {
    acceptLoss: new Set(plan.consent.acceptLoss),
    acceptUnproven: new Set(plan.consent.acceptUnproven),
    oldMetaStoreDestroyed: plan.consent.oldMetaStoreDestroyed,
    repositoryDestroyed: plan.consent.repositoryDestroyed,
    ...(plan.consent.chosenSides && {
      chosenSides: new Map(plan.consent.chosenSides.map(({ logId, logletId }) => [logId, logletId])),
    }),
  };
}
