export { planRepair } from './native/apply.ts';
