export { repairChosen } from './native/apply.ts';
export { planRepair } from './native/plan.ts';
