import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { ignoreDrError } from '../../core/errors.ts';
import { decodeSavedPlan, type SavedPlan } from '../../plans/file.ts';
import type { PlanKind } from '../../plans/flow.ts';
import { plannedResult } from '../../plans/plan.ts';
import { admitPlanSchema } from '../admit/draft.ts';
import { emptyNodesPlanSchema } from '../empty-nodes/draft.ts';
import { fencePlanSchema } from '../fence/draft.ts';
import { forceNewClusterPlanSchema } from '../force-new-cluster/schema.ts';
import { dismissPlanSchema } from '../log/dismissal.ts';
import { planSchema } from '../rebuild-metastore/native/schema.ts';
import { registersPlanSchema } from '../rebuild-metastore/restate/schema.ts';
import { reconfigurePlanSchema } from '../reconfigure/draft.ts';
import { repairPlanSchema } from '../repair/native/draft.ts';
import { restateRepairPlanSchema } from '../repair/restate/draft.ts';
import { restorePlanSchema } from '../restore/native/log/draft.ts';
import { restoreAsPlanSchema } from '../restore/native/past/draft.ts';
import { restorePointPlanSchema } from '../restore/native/point/schema.ts';
import { restoreClusterPlanSchema } from '../restore/restate/repository/draft.ts';
import { restoreStatePlanSchema } from '../restore/restate/state/schema.ts';
import { restoreRegistersPlanSchema } from '../restore/restate/volumes/draft.ts';
import { retirePlanSchema } from '../retire/draft.ts';
import { sealPlanSchema } from '../seal/native/draft.ts';
import { endLogPlanSchema } from '../seal/restate/draft.ts';
import { abandonPlanSchema, promotePlanSchema } from '../standby/schema.ts';
import type { App } from './app.ts';
import { type LogCommand, severalLogsKind } from './severalLogs.ts';
import { type LogPlan, severalLogsResultSchema, severalLogsShape } from './severalLogsPlan.ts';

const severalLogsPlanSchema = z.strictObject({
  ...severalLogsShape,
  logs: z.array(z.discriminatedUnion('kind', [reconfigurePlanSchema, sealPlanSchema])),
});

export const severalLogsResultDocumentSchema = plannedResult(severalLogsPlanSchema.shape, {
  results: z.array(severalLogsResultSchema),
});

export const anyPlanSchema = z.discriminatedUnion('kind', [
  planSchema,
  sealPlanSchema,
  reconfigurePlanSchema,
  severalLogsPlanSchema,
  fencePlanSchema,
  admitPlanSchema,
  retirePlanSchema,
  repairPlanSchema,
  restorePlanSchema,
  restorePointPlanSchema,
  restoreAsPlanSchema,
  dismissPlanSchema,
  forceNewClusterPlanSchema,
  registersPlanSchema,
  endLogPlanSchema,
  restoreRegistersPlanSchema,
  restoreClusterPlanSchema,
  restoreStatePlanSchema,
  restateRepairPlanSchema,
  emptyNodesPlanSchema,
  promotePlanSchema,
  abandonPlanSchema,
]);

type Kinds = {
  readonly [K in Exclude<AnyPlan['kind'], 'several-logs'>]: () => Promise<
    PlanKind<Extract<AnyPlan, { kind: K }>, never>
  >;
};

export type AnyPlan = Frozen<z.infer<typeof anyPlanSchema>>;

export const PLAN_KINDS: readonly AnyPlan['kind'][] = anyPlanSchema.options.map(
  ({ shape }) => shape.kind.value,
);

/** Reads a saved plan of any kind. */
export function decodePlanFile(name: string, text: string): SavedPlan<AnyPlan> {
  return decodeSavedPlan(anyPlanSchema, name, text);
}

/** Every kind of plan, loaded on demand. `apply FILE` and `runs resume` do not know the kind in advance. */
const KINDS: Kinds = {
  'rebuild-metastore': async () => (await import('../rebuild-metastore/native/plan.ts')).rebuildKind,
  seal: async () => (await import('../seal/native/plan.ts')).sealKind,
  reconfigure: async () => (await import('../reconfigure/plan.ts')).reconfigureKind,
  fence: async () => (await import('../fence/plan.ts')).fenceKind,
  admit: async () => (await import('../admit/plan.ts')).admitKind,
  retire: async () => (await import('../retire/plan.ts')).retireKind,
  'force-new-cluster': async () => (await import('../force-new-cluster/plan.ts')).forceNewClusterKind,
  'rebuild-registers': async () => (await import('../rebuild-metastore/restate/plan.ts')).registersKind,
  'end-log': async () => (await import('../seal/restate/plan.ts')).endLogKind,
  'restore-point': async () => (await import('../restore/native/point/plan.ts')).restorePointKind,
  'restore-as': async () => (await import('../restore/native/past/plan.ts')).restoreAsKind,
  'restore-registers': async () => (await import('../restore/restate/volumes/plan.ts')).restoreRegistersKind,
  'restore-cluster': async () => (await import('../restore/restate/repository/plan.ts')).restoreClusterKind,
  'restore-state': async () => (await import('../restore/restate/state/plan.ts')).restoreStateKind,
  restore: async () => (await import('../restore/native/log/plan.ts')).restoreKind,
  dismiss: async () => (await import('../log/dismissal.ts')).dismissKind,
  repair: async () => (await import('../repair/native/plan.ts')).repairKind,
  'restate-repair': async () => (await import('../repair/restate/plan.ts')).restateRepairKind,
  'promote-standby': async () => (await import('../standby/plan.ts')).promoteKind,
  'abandon-promotion': async () => (await import('../standby/plan.ts')).abandonKind,
  'empty-nodes': async () => (await import('../empty-nodes/plan.ts')).emptyNodesKind,
};

/**
 * Loads the kind of a plan. The cast is needed because a lookup by value loses the per-kind types of `KINDS`.
 */
export async function loadKind<P extends AnyPlan>(plan: P): Promise<PlanKind<P, never>> {
  const kind = await KINDS[plan.kind === 'several-logs' ? plan.command : plan.kind]();
  return (plan.kind === 'several-logs' ? severalLogsKind(kind as LogCommand<LogPlan>) : kind) as PlanKind<
    P,
    never
  >;
}

/** Finds the newest run of a plan, ignoring runs that were refused or are unreadable. */
export async function findRun(
  app: App,
  planId: string,
): Promise<{ readonly runId: string; readonly isDone: boolean } | undefined> {
  const store = app.runs(await app.anyConfig());
  for (const { runId, state } of (await store.list()).reverse()) {
    if (state === 'unreadable' || state === 'refused') continue;
    const { planJson } = await store.show(runId);
    const saved = await ignoreDrError(() => decodePlanFile(runId, planJson));
    if (saved?.plan.planId === planId) return { runId, isDone: state === 'done' };
  }
  return undefined;
}
