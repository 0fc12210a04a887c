import { z } from 'zod';
import { digestOf } from '../core/canonical.ts';
import { clusterIdSchema, consentFlagSchema, type Frozen } from '../core/codec/common.ts';
import type { Consents } from '../core/consent.ts';
import { evidenceOptionsSchema } from '../core/evidence.ts';
import { type MissingInput, missingInputSchema } from '../core/missingInput.ts';
import { stepReportSchema } from '../runs/journal.ts';
import { effectsSchema } from './effects.ts';

/** The fields that all plans share. `kind` names the command that makes and applies the plan. */
export const planHead = {
  schemaVersion: z.literal(1),
  /** The SHA-256 of the canonical plan without this field. The same evidence always gives the same plan. */
  planId: z.string().regex(/^[0-9a-f]{64}$/),
  cluster: z.strictObject({ id: clusterIdSchema, name: z.string() }),
  /** If the decision is `refuse`, `needs` or `problems` says why. */
  decision: z.enum(['apply', 'nothing to do', 'refuse']),
  /**
   * Full sentences that say why the plan cannot be applied as it is, or what the operator should know before
   * confirming.
   */
  problems: z.array(z.string()),
  /** The consent flags that the plan requires. */
  needs: z.array(consentFlagSchema),
  /** The consent flags that were given. */
  given: z.array(consentFlagSchema),
  /** The values that the plan lacks. Absent if there are none. */
  inputs: z.array(missingInputSchema).exactOptional(),
  assumptions: z.array(z.string()),
  actions: z.array(
    z.strictObject({ step: z.string(), says: z.string(), when: z.literal('if needed').exactOptional() }),
  ),
};

export type PlanAction = Frozen<z.infer<typeof planHead.actions.element>>;

/** A plan before its steps are listed and its id is computed. */
export type Draft<P> = Omit<P, 'planId' | 'actions'>;

/** Completes a plan with its identity. */
export function withPlanId<T extends object>(body: T): T & { readonly planId: string } {
  return { ...body, planId: digestOf(body) };
}

const plannedRefusalSchema = z.object({ code: z.string(), message: z.string(), hint: z.string() });

/** The output schema of every planning command: the plan, whether it was applied, and if so the results. */
export function plannedResult<Results extends z.ZodRawShape>(plan: z.ZodRawShape, results: Results) {
  return z.object({
    ...plan,
    /** For a plan that was not applied, the evidence that an apply will read again. */
    evidence: evidenceOptionsSchema.optional(),
    /** The MetaStore to which the plan writes. */
    targetMetaStore: z.string().optional(),
    /** For a plan that was not applied, the consents and values that it lacks. Absent if there are none. */
    requires: z
      .object({ consents: z.array(consentFlagSchema), inputs: z.array(missingInputSchema) })
      .optional(),
    /** For a plan that was not applied, the error with which an apply would be refused, even with every consent. */
    refusal: plannedRefusalSchema.optional(),
    /** For a plan that was applied, what the operator must still change. Absent if there is nothing. */
    tasks: z.array(z.string()).optional(),
    /** The tasks without which a restart of a member may undo the recovery. */
    restartFaults: z.array(z.string()).optional(),
    /** Everything that the plan gives up. Absent for the kinds of plans that state it only through their consents. */
    effects: effectsSchema.optional(),
    applied: z.boolean(),
    runId: z.string().optional(),
    steps: z.array(stepReportSchema).optional(),
    ...z.object(results).partial().shape,
  });
}

/** The fields of any plan that the plan flow reads. */
export interface Plan extends Partial<Decision> {
  readonly kind: string;
  /** The command as it was typed, if one kind of plan serves two commands. */
  readonly command?: string;
  readonly planId: string;
  readonly cluster: { readonly id: string; readonly name: string };
  readonly actions: readonly PlanAction[];
  readonly inputs?: readonly MissingInput[];
  readonly logs?: readonly { readonly logId: string; readonly decision?: string }[];
}

export interface Decision extends Consents {
  readonly decision: 'apply' | 'nothing to do' | 'refuse';
  readonly problems: readonly string[];
}

/** Whether applying the plan would do anything. A rebuild has no overall decision, only one for each log. */
export function hasWork(plan: Draft<Plan>): boolean {
  return plan.decision === undefined
    ? (plan.logs ?? []).some(({ decision }) => decision === 'install')
    : plan.decision === 'apply';
}
