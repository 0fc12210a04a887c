import { z } from 'zod';
import {
  durabilitySchema,
  type Frozen,
  logIdSchema,
  logletIdSchema,
  logletKindSchema,
  positionSchema,
  serverIdSchema,
  versionSchema,
} from '../../core/codec/common.ts';
import { sameDurability } from '../../core/durability.ts';
import type { ClusterId } from '../../core/ids.ts';
import { type Chain, lastSegment } from '../../core/native/chain.ts';
import { isHosted } from '../../core/native/logletKinds.ts';
import { replicaGroups } from '../../core/native/stripes.ts';
import { isSealQuorum, quorumSystem, setsThatWouldSeal } from '../../core/quorum.ts';
import { anyOfText, listOf } from '../../core/text.ts';
import type { ReconfigureState } from '../../engines/native/reconfigure/observe.ts';
import { type Placement, placementSchema, toPlacement } from '../../engines/native/reconfigure/placement.ts';
import { type Draft, planHead, plannedResult } from '../../plans/plan.ts';

/** `reconfigure LOG`: seals the last loglet and continues the log in a new one. */
export const reconfigurePlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('reconfigure'),
  logId: logIdSchema,
  /** The version of the chain that the plan is based on. */
  version: versionSchema,
  last: z.strictObject({
    logletId: logletIdSchema,
    index: z.number().int().min(0),
    start: positionSchema,
    ...placementSchema.shape,
    responders: z.array(serverIdSchema),
    sealable: z.boolean(),
    wouldSettle: z.array(z.array(serverIdSchema)),
  }),
  /** The operator's request. Omitted fields come from the configuration. */
  wish: z.strictObject({
    kind: logletKindSchema.exactOptional(),
    stripes: z.number().int().min(1).exactOptional(),
    separateNodesets: z.boolean().exactOptional(),
    durability: durabilitySchema.exactOptional(),
    nodesetSize: z.number().int().min(1).exactOptional(),
    servers: z.array(serverIdSchema).exactOptional(),
    exclude: z.array(serverIdSchema).exactOptional(),
  }),
  /**
   * Whether an intermediate loglet is needed, because the last loglet does not allow the requested policy or
   * kind.
   */
  prepare: z.boolean(),
  /** The placement that would be chosen from the servers that are reachable now. */
  successor: placementSchema.exactOptional(),
});

export type ReconfigurePlan = Frozen<z.infer<typeof reconfigurePlanSchema>>;

/** The result of a step, as stored in the journal. */
export const reconfiguredStepSchema = z.object({
  outcome: z.enum(['installed', 'superseded']),
  version: versionSchema,
  segments: z.number().int().min(1),
  logletId: logletIdSchema,
  start: positionSchema,
  ...placementSchema.shape,
});
export type ReconfiguredStep = Frozen<z.infer<typeof reconfiguredStepSchema>>;

export interface ReconfigureResult extends ReconfiguredStep {
  /** Whether the last loglet matches the request. Another client may have reconfigured the log first. */
  readonly asWished: boolean;
}

export const reconfigureResultSchema = plannedResult(reconfigurePlanSchema.shape, {
  result: z.object({ ...reconfiguredStepSchema.shape, asWished: z.boolean() }),
});

interface ReconfigurePlanInput {
  readonly cluster: { readonly id: ClusterId; readonly name: string };
  readonly state: ReconfigureState;
  readonly wish: ReconfigurePlan['wish'];
}

/** Plans to seal the last loglet of a log and continue in a new one (protocol §3). Pure. */
export function draftReconfigure({ cluster, state, wish }: ReconfigurePlanInput): Draft<ReconfigurePlan> {
  const { chain, responders, successor } = state;
  const last = lastSegment(chain);
  const system = quorumSystem(last.durability, last.nodeset);
  const held = new Set(responders);
  const sealable = isSealQuorum(system, held);
  const wouldSettle = sealable || last.loss !== undefined ? [] : setsThatWouldSeal(system, held);
  const problems = listOf(
    !sealable &&
      last.loss === undefined &&
      `Loglet ${last.logletId} cannot be sealed. ` +
        `To resolve this, bring back any of these: ${anyOfText(wouldSettle)}. ` +
        `To continue without them, run \`vlog-dr seal ${chain.logId} --accept-loss ${chain.logId}\`.`,
    state.problem,
  );
  return {
    schemaVersion: 1,
    kind: 'reconfigure',
    cluster,
    decision: problems.length > 0 ? 'refuse' : 'apply',
    problems,
    needs: [],
    given: [],
    assumptions: [],
    logId: chain.logId,
    version: chain.version,
    last: {
      logletId: last.logletId,
      index: last.index,
      start: last.start,
      ...toPlacement(last),
      responders,
      sealable,
      wouldSettle,
    },
    wish,
    prepare: needsIntermediate(chain, { wish, successor }),
    ...(successor && { successor }),
  };
}

/** Whether the rules of the last loglet forbid the requested policy or kind. */
export function needsIntermediate(
  { nextRules }: Chain,
  { wish, successor }: { readonly wish: ReconfigurePlan['wish']; readonly successor?: Placement | undefined },
): boolean {
  const durability = isHosted(wish) ? successor?.durability : wish.durability;
  return durability !== undefined && !nextRules.some((rule) => sameDurability(rule.durability, durability));
}

/** Whether a loglet has the requested kind, servers and durability policy. */
export function matchesRequest(actual: Placement, request: ReconfigurePlan['wish']): boolean {
  const { kind, stripes, separateNodesets = false, servers, exclude = [], durability, nodesetSize } = request;
  const { nodeset, logletKind = 'native' } = actual;
  const groups = replicaGroups(nodeset);
  const members = nodeset.map((member) => member.serverId);
  return (
    (kind === undefined || kind === logletKind) &&
    (stripes === undefined || stripes === actual.stripes) &&
    (kind !== 'striped' || groups.length === (separateNodesets ? actual.stripes : 1)) &&
    (servers === undefined || [...servers].sort().join() === [...members].sort().join()) &&
    !exclude.some((id) => members.includes(id)) &&
    (durability === undefined || sameDurability(durability, actual.durability)) &&
    (nodesetSize === undefined ||
      servers !== undefined ||
      groups.every(({ length }) => length === nodesetSize))
  );
}
