import { z } from 'zod';
import { digestOf } from '../core/canonical.ts';
import { clusterIdSchema, type Frozen } from '../core/codec/common.ts';
import { evidenceOptionsSchema } from '../core/evidence.ts';
import { stepReportSchema } from './runs/journal.ts';

/** What every plan says, whatever it is for. `kind` names the command that makes and applies it. */
export const planHead = {
  schemaVersion: z.literal(1),
  /** SHA-256 of the canonical plan without it: the same evidence gives the same plan. */
  planId: z.string().regex(/^[0-9a-f]{64}$/),
  cluster: z.strictObject({ id: clusterIdSchema, name: z.string() }),
  /** `refuse`: `needs` or `problems` say why. */
  decision: z.enum(['apply', 'nothing to do', 'refuse']),
  /** Whole sentences: why it is not applied as it is, or what to know before saying yes. */
  problems: z.array(z.string()),
  /** Flags without which it is not applied. */
  needs: z.array(z.string()),
  /** Flags of that kind that were given. */
  given: z.array(z.string()),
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

/** What every command that plans prints: its plan, whether it was applied, and then what became of it. */
export function plannedResult<Results extends z.ZodRawShape>(plan: z.ZodRawShape, results: Results) {
  return z.object({
    ...plan,
    /** Of a plan that was not applied: what evidence an apply of it will look at again. */
    evidence: evidenceOptionsSchema.optional(),
    applied: z.boolean(),
    runId: z.string().optional(),
    steps: z.array(stepReportSchema).optional(),
    ...z.object(results).partial().shape,
  });
}

/** A Restate cluster: its own fingerprint as its id, where that is known. */
export const restateHead = {
  ...planHead,
  cluster: z.strictObject({ id: z.string().regex(/^(\d{1,20}|unknown)$/), name: z.string() }),
};

export const replicationSchema = z.strictObject({
  node: z.number().int().min(1).exactOptional(),
  zone: z.number().int().min(1).exactOptional(),
  region: z.number().int().min(1).exactOptional(),
});

/** What the plan flow reads of any plan. */
export interface Plan extends Partial<Decision> {
  readonly kind: string;
  /** The command as it was typed, if one kind of plan serves two commands. */
  readonly command?: string;
  readonly planId: string;
  readonly cluster: { readonly id: string; readonly name: string };
  readonly actions: readonly PlanAction[];
  readonly logs?: readonly { readonly logId: string; readonly decision?: string }[];
}

export interface Decision {
  readonly decision: 'apply' | 'nothing to do' | 'refuse';
  readonly problems: readonly string[];
  readonly needs: readonly string[];
  readonly given: readonly string[];
}

const RESTATE_KINDS = ['rebuild-registers', 'end-log', 'restore-registers', 'restate-repair'] as const;

export type RestateKind = (typeof RESTATE_KINDS)[number];

export function isRestatePlan(plan: Plan): boolean {
  return RESTATE_KINDS.some((kind) => kind === plan.kind);
}

/** A rebuild has no decision of its own: it decides for each log. */
export function hasWork(plan: Draft<Plan>): boolean {
  return plan.decision === undefined
    ? (plan.logs ?? []).some(({ decision }) => decision === 'install')
    : plan.decision === 'apply';
}
