export { consentFrom } from './command.ts';
export { applyRebuild, planRebuild, rebuildSteps } from './native/apply.ts';
export { isRebuildNeeded, type PlanInput } from './native/plan.ts';
export { exitOfRebuild, refuseUnlessApplicable } from './native/refusals.ts';
export { requirementsWithRebuild } from './native/requirements.ts';
export type { RebuildPlan } from './native/schema.ts';
export { adviseBringingBack, rebuildLines, resultLines } from './native/text.ts';
export { rebuildRegisters } from './restate/command.ts';
export { planNewEtcd } from './restate/plan.ts';
