import { completePlan } from '../../../plans/steps.ts';
import { registersSteps } from './apply.ts';
import { draftRegisters, type RegistersPlanInput } from './draft.ts';

export function planRegisters(input: RegistersPlanInput) {
  const { plan, values } = draftRegisters(input);
  return { plan: completePlan(plan, registersSteps), values };
}
