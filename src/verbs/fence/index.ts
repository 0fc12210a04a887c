export { planFence } from './apply.ts';
