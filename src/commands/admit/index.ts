export { planAdmit } from './plan.ts';
