export { applyRepair, planRepair } from './native/apply.ts';
