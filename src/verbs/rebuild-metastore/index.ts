export { consentFrom } from './command.ts';
export {
  applyRebuild,
  exitOfRebuild,
  planRebuild,
  proveRegisters,
  rebuildSteps,
} from './native/apply.ts';
export { isRebuildNeeded, type PlanInput } from './native/plan.ts';
export { refuseUnlessApplicable } from './native/refusals.ts';
export { rebuildLines, resultLines } from './native/text.ts';
export { checkInvocations } from './restate/application.ts';
export { describeApplication, needsAttention } from './restate/applicationText.ts';
export { rebuildRegisters } from './restate/command.ts';
export { checkMessages, listFillersAndProbes } from './restate/messages.ts';
export { planNewEtcd } from './restate/plan.ts';
