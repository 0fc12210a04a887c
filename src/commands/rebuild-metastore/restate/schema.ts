import { z } from 'zod';
import { type Frozen, verdictSchema } from '../../../core/codec/common.ts';
import { messageCheckSchema } from '../../../core/restate/application/application.ts';
import { producerSchema } from '../../../core/restate/application/producers.ts';
import { ignoredRegisterSchema } from '../../../core/restate/application/recoveredServices.ts';
import { subscriptionSchema } from '../../../core/restate/application/subscriptions.ts';
import {
  frozenElectionsSchema,
  hasFillers,
  plannedNodeSchema,
  plannedRegisterSchema,
  plannedStoreSchema,
  registerVersionSchema,
  restateLogResultSchema,
  restateLogSchema,
  unknownSchema,
} from '../../../core/restate/rebuild/rebuildPlan.ts';
import {
  placementShape,
  plannedMemberSchema,
  survivorShape,
} from '../../../engines/metastore/newCluster/schema.ts';
import { replicationSchema, restateHead } from '../../shared/restatePlanHead.ts';

/** A survivor of an etcd. Only the versions of its registers are listed. */
const setSurvivorSchema = z.strictObject({
  ...survivorShape,
  registers: z.record(z.string(), registerVersionSchema),
});

/**
 * The plan for an etcd with a majority. It starts from a survivor's copy, an empty store, or the members that
 * are already serving.
 */
const newEtcdSchema = z
  .strictObject({
    start: z.enum(['survivor', 'empty', 'running']),
    /** The token is unique to this plan, so any member that has it was created by this plan. */
    token: z.string(),
    /** The target number of members. */
    growTo: z.number().int().min(1),
    members: z.array(plannedMemberSchema),
    survivors: z.array(setSurvivorSchema),
    ...placementShape,
  })
  .refine(({ hostStates }) => hostStates !== undefined);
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
  store: plannedStoreSchema,
  /** Present if `force-new-cluster` replaces an etcd that has lost its majority. */
  newEtcd: newEtcdSchema.exactOptional(),
  hands: z.enum(['tool', 'operator']),
  registers: z.array(plannedRegisterSchema),
  logs: z.array(restateLogSchema),
  nodes: z.array(plannedNodeSchema),
  /**
   * Loglets that have records on fewer nodes than a write quorum, and whose sequencer no reachable node
   * reported. The cluster can complete such a loglet only in its sequencer's name, so the nodes are asked for
   * the sequencer again after they have joined.
   */
  guessedSequencers: z.array(z.string()).min(1).exactOptional(),
  /**
   * Loglets whose start or end no register states. Their records are read after the nodes have joined, and before the
   * partitions start. The verdict is final only in the result.
   */
  calculatedEnds: z.array(z.string()).min(1).exactOptional(),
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
  /** Present if nodes are given up although the archive is current, so that a restore would be safer. */
  restoreAdvised: z.strictObject({ archivedUntil: z.number() }).exactOptional(),
  /** An interrupted recovery left logs held, and this plan releases them. */
  releasesHeldLogs: z.literal(true).exactOptional(),
  /**
   * Leader elections that the operator had frozen. They are frozen again once each partition has a leader.
   */
  frozenElections: frozenElectionsSchema.exactOptional(),
  /**
   * The registers that the partitions are already known to ignore. It is absent in the plans of releases that
   * raised the deployments before the partitions ran, so the partitions' versions prove nothing in their runs.
   */
  ignoredRegisters: z.array(ignoredRegisterSchema).exactOptional(),
  /** The Kafka subscriptions, which are paused because logs are shortened. */
  subscriptions: z.array(subscriptionSchema).min(1).exactOptional(),
  /** The clients of the ingestion API, which the operator must stop and rewind. */
  producers: z.array(producerSchema).min(1).exactOptional(),
  /** Every log keeps its records up to this time. Present if it is known, and there are producers. */
  keptUntil: z.number().exactOptional(),
  unknowns: z.array(unknownSchema),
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
/** Step results, as stored in the journal. */
export const messagesStepSchema = z.array(messageCheckSchema);
export const savedStepSchema = z.strictObject({ plan: registersPlanSchema, keptAs: z.string() });
/** The version of the chains that has the correct sequencers. */
export const sequencersStepSchema = z.number().int().nullable();
export const tailsStepSchema = z.array(restateLogResultSchema);

/** Invocations can be left stuck only by lost records or lost deployments. */
export function checksInvocations(
  plan: Pick<RegistersPlan, 'logs' | 'unknowns' | 'ignoredRegisters'>,
): boolean {
  const { ignoredRegisters = [] } = plan;
  return (
    hasFillers(plan) || ignoredRegisters.length > 0 || plan.unknowns.some(({ mayBeMissing }) => mayBeMissing)
  );
}
