export { planFence } from './plan.ts';
