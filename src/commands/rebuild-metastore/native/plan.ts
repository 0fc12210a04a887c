import { EXIT } from '../../../core/errorCatalogue.ts';
import { proveRegisters } from '../../../engines/native/registers/rebuild.ts';
import type { ApplyResult } from '../../../plans/flow.ts';
import { planner } from '../../../plans/steps.ts';
import type { NativePlanKind } from '../../shared/planTarget.ts';
import { adviseBringingBack, adviseWholeRestore, nextForRebuild } from './advice.ts';
import { applyRebuild, rebuildSteps } from './apply.ts';
import { draftRebuild } from './draft.ts';
import { exitOfRebuild, refuseUnlessApplicable } from './refusals.ts';
import { rebuildRequirements } from './requirements.ts';
import type { RebuildPlan } from './schema.ts';
import { judgeService, summarizeRebuild } from './summary.ts';
import { nextAfterRebuild, rebuildText, restoredText } from './text.ts';

export const planRebuild = planner(draftRebuild, rebuildSteps);

export const rebuildKind: NativePlanKind<RebuildPlan> = {
  summarize: summarizeRebuild,
  steps: rebuildSteps,
  text: (plan, { isVerbose }) => rebuildText(plan, isVerbose),
  hidesEvidence: true,
  requirements: rebuildRequirements,
  next: nextForRebuild,
  wayWithoutLoss: (plan, typed) => adviseWholeRestore(plan) ?? adviseBringingBack(plan, typed),
  exitCode: exitOfRebuild,
  refuseUnlessApplicable,
  apply: async (plan, parts): Promise<ApplyResult> => {
    await proveRegisters(plan, parts.into);
    const results = await applyRebuild({ ...parts, plan });
    const isWhole = results.every((log) => log.verdict === 'proven' && log.writable);
    return {
      results: { results },
      ...(results.length > 0 && judgeService(plan, results)),
      text: restoredText(plan, results),
      next: nextAfterRebuild(plan),
      exit: isWhole ? exitOfRebuild(plan) : EXIT.attention,
    };
  },
};
