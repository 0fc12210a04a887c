import { z } from 'zod';
import {
  digestSchema,
  type Frozen,
  intervalSchema,
  logIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  verdictSchema,
} from '../../../core/codec/common.ts';
import { STORE_KINDS } from '../../../core/restate/evidence.ts';
import { UNKNOWN_CODES } from '../../../core/restate/rebuildSet.ts';
import { placementShape, plannedMemberSchema, survivorShape } from '../../../plans/newMetaStore/schema.ts';
import { replicationSchema, restateHead } from '../../../plans/plan.ts';

const version = z.number().int().min(0).max(0xffff_ffff);
const segmentSchema = z.strictObject({
  index: z.number().int().min(0),
  /** In the format that Restate prints, such as `1_0`. */
  logletId: z.string(),
  start: positionSchema,
  end: positionSchema.exactOptional(),
  kind: z.string(),
  nodeset: z.array(serverIdSchema),
  replication: z.string().exactOptional(),
  sealedOn: z.array(serverIdSchema),
  responders: z.array(serverIdSchema),
  evidence: z.array(z.string()),
});

/** A loss in the terms of the application. Times are in milliseconds, by the clocks of the nodes. */
const applicationLossSchema = z.strictObject({
  /** The time of the last readable record that the partition keeps. */
  since: z.number().exactOptional(),
  /** The time of the newest record that survives and is given up. */
  until: z.number().exactOptional(),
  /** The partition's invocations that are mentioned in surviving records after the cut. */
  invocations: z.array(
    z.strictObject({
      id: z.string(),
      service: z.string().exactOptional(),
      key: z.string().exactOptional(),
      handler: z.string().exactOptional(),
      idempotencyKey: z.string().exactOptional(),
    }),
  ),
  allRecordsRead: z.boolean(),
});

const restateLogSchema = z.strictObject({
  logId: logIdSchema,
  verdict: verdictSchema,
  /** The version of the register that holds the chains of all logs. */
  version,
  segments: z.array(segmentSchema),
  lastSegment: z.enum(['active', 'sealed', 'undecided', 'sealed in the chain', 'unknown']),
  /** The number of segments that were found on the log-servers but in no register. */
  completed: z.number().int().min(0),
  dropped: z.array(z.strictObject({ logletId: z.string(), because: z.enum(['empty', 'trimmed']) })),
  loss: z.strictObject({
    lost: z.array(intervalSchema),
    /** Records at the end of the log that were stored but perhaps never acknowledged. They are kept. */
    possiblyLost: z.array(intervalSchema),
    application: applicationLossSchema.exactOptional(),
  }),
  /**
   * The LSNs [from, to) that are copied from this history of the record archive into a new loglet, and so are
   * not lost.
   */
  archived: z
    .strictObject({ logletId: z.string(), history: z.number().int(), ...spanSchema.shape })
    .exactOptional(),
  /**
   * The loglet of filler records in a shortened log. The fillers use up the sequence numbers that other
   * partitions have already seen.
   */
  fillers: z.strictObject({ logletId: z.string(), count: positionSchema }).exactOptional(),
  problems: z.array(z.string()),
  wouldSettle: z.array(z.array(serverIdSchema)),
  orphans: z.array(z.never()),
});

/**
 * One register as it will be after the rebuild. The plan omits its bytes, because they may contain the
 * secrets of services.
 */
const plannedRegisterSchema = z.strictObject({
  key: z.string(),
  from: z.string(),
  action: z.enum(['keep', 'write']),
  version,
  /** SHA-256 of the value's bytes. */
  digest: digestSchema,
  /** The version that the store holds now, or `null` if it has none. */
  before: version.nullable(),
});

/** A survivor of an etcd. Only the versions of its registers are listed. */
const setSurvivorSchema = z.strictObject({ ...survivorShape, registers: z.record(z.string(), version) });

/**
 * The plan for an etcd with a majority. It starts from a survivor's copy, an empty store, or the members that
 * are already serving.
 */
const newEtcdSchema = z.strictObject({
  start: z.enum(['survivor', 'empty', 'running']),
  /** The token is unique to this plan, so any member that has it was created by this plan. */
  token: z.string(),
  /** The target number of members. */
  growTo: z.number().int().min(1),
  members: z.array(plannedMemberSchema),
  survivors: z.array(setSurvivorSchema),
  ...placementShape,
});
export type NewEtcd = Frozen<z.infer<typeof newEtcdSchema>>;

/**
 * The plan of `rebuild-metastore` and `force-new-cluster` for a Restate cluster, whose registers are usable
 * only as a set.
 */
export const registersPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('rebuild-registers'),
  command: z.enum(['rebuild-metastore', 'force-new-cluster']),
  verdict: verdictSchema,
  store: z.strictObject({
    kind: z.enum(STORE_KINDS),
    /** `lost`: the store cannot be read at all, and a new one is created. */
    state: z.enum(['serves', 'empty', 'lost']),
    detail: z.string().exactOptional(),
  }),
  /** Present if `force-new-cluster` replaces an etcd that has lost its majority. */
  newEtcd: newEtcdSchema.exactOptional(),
  hands: z.enum(['tool', 'operator']),
  registers: z.array(plannedRegisterSchema),
  logs: z.array(restateLogSchema),
  nodes: z.array(
    z.strictObject({
      id: serverIdSchema.exactOptional(),
      name: z.string(),
      address: z.string(),
      state: z.string(),
      /** The node is stopped, its part of the lost store is moved aside, and it is started again. */
      setAside: z.boolean(),
      /**
       * The node is restarted, for example because it leads a partition that skips its records. A new leader
       * then takes a later epoch.
       */
      restart: z.literal(true).exactOptional(),
    }),
  ),
  /**
   * Loglets that have records on fewer nodes than a write quorum, and whose sequencer no reachable node
   * reported. The cluster can complete such a loglet only in its sequencer's name, so the nodes are asked for
   * the sequencer again after they have joined.
   */
  guessedSequencers: z.array(z.string()).min(1).exactOptional(),
  /**
   * The default features, which are written as a guess. They are compared with stored invocations afterwards.
   */
  guessedFeatures: z.array(z.string()).exactOptional(),
  /**
   * Present if the cluster first runs with some logs held. During that time, `partitions` are started on
   * every surviving worker.
   */
  inspection: z
    .strictObject({
      heldLogs: z.array(z.number().int().min(0)),
      partitions: z.array(z.number().int().min(0)),
    })
    .exactOptional(),
  /**
   * Present if the repository shows that logs were longer than they are on the log-servers. `dataUntil` is
   * the latest moment for which it has their data.
   */
  repositoryAhead: z
    .strictObject({ logs: z.array(z.number().int().min(0)), dataUntil: z.number().exactOptional() })
    .exactOptional(),
  /** An interrupted recovery left logs held, and this plan releases them. */
  releasesHeldLogs: z.literal(true).exactOptional(),
  /**
   * Leader elections that the operator had frozen. They are frozen again once each partition has a leader.
   */
  frozenElections: z
    .array(z.strictObject({ partitionId: z.number().int().min(0), reason: z.string() }))
    .exactOptional(),
  unknowns: z.array(
    z.strictObject({
      /** Absent in plans of earlier releases. */
      code: z.enum(UNKNOWN_CODES).exactOptional(),
      guess: z.string().exactOptional(),
      what: z.string(),
      consequence: z.string(),
      supply: z.string(),
      guessed: z.boolean(),
      mayBeMissing: z.literal(true).exactOptional(),
    }),
  ),
  /** The facts that the operator stated because no surviving evidence supplies them. */
  stated: z.strictObject({
    replication: replicationSchema.exactOptional(),
    features: z.array(z.string()).exactOptional(),
    partitions: z.number().int().min(1).exactOptional(),
    nodes: z.array(z.strictObject({ name: z.string(), id: z.number().int().min(1) })),
    /**
     * Unknown versions and epochs start at this time in seconds, which puts them above those of every earlier
     * recovery.
     */
    plannedAt: z.number().int().min(0).exactOptional(),
    /**
     * If present, the cluster continues without its unreachable nodes. It lists the nodes that were declared
     * lost by name.
     */
    lost: z.array(z.string()).exactOptional(),
  }),
});
export type RegistersPlan = Frozen<z.infer<typeof registersPlanSchema>>;
export type RestateLogPlan = RegistersPlan['logs'][number];
export type PlannedRegister = RegistersPlan['registers'][number];

export const restateLogResultSchema = z.object({
  logId: logIdSchema,
  verdict: verdictSchema,
  version,
  segments: z.number(),
  tail: positionSchema.exactOptional(),
  writable: z.boolean(),
  /** Present if `writable` is false only because the check could not be made. */
  isUnknown: z.literal(true).exactOptional(),
  detail: z.string().exactOptional(),
});
export type RestateLogResult = Frozen<z.infer<typeof restateLogResultSchema>>;

/**
 * Whether other partitions accept the messages of a partition that was rolled back. `accepted late`: only
 * after more fillers.
 */
const messageCheckSchema = z.object({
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
  /** Why the invocations could not be checked. */
  invocationsUnchecked: z.string().exactOptional(),
});
export type ApplicationResult = Frozen<z.infer<typeof applicationResultSchema>>;

/** Step results, as stored in the journal. */
export const messagesStepSchema = z.array(messageCheckSchema);
export const savedStepSchema = z.strictObject({ plan: registersPlanSchema, keptAs: z.string() });
/** The version of the chains that has the correct sequencers. */
export const sequencersStepSchema = z.number().int().nullable();
export const tailsStepSchema = z.array(restateLogResultSchema);

export function hasFillers({ logs }: { readonly logs: readonly { readonly fillers?: object }[] }): boolean {
  return logs.some(({ fillers }) => fillers !== undefined);
}

/** Invocations can be left stuck only by lost records or lost deployments. */
export function checksInvocations(plan: Pick<RegistersPlan, 'logs' | 'unknowns'>): boolean {
  return hasFillers(plan) || plan.unknowns.some(({ mayBeMissing }) => mayBeMissing);
}
