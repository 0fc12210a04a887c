import { isRestatePlan } from '../../../src/commands/shared/restatePlanHead.ts';
import { type AnyPlan, PLAN_KINDS } from '../../../src/commands/shared/savedPlans.ts';
import type { Plan } from '../../../src/plans/plan.ts';
import { NATIVE_SCENARIOS } from './nativeScenarios.ts';
import { RESTATE_SCENARIOS } from './restateScenarios.ts';

export const SCENARIOS = { native: NATIVE_SCENARIOS, restate: RESTATE_SCENARIOS } as const;

export type Engine = keyof typeof SCENARIOS;

/** The kinds of plan that the source has for an engine. */
export function listKinds(engine: Engine): AnyPlan['kind'][] {
  return PLAN_KINDS.filter((kind) => isRestatePlan({ kind } as Plan) === (engine === 'restate'));
}
