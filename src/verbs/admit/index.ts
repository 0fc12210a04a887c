export { planAdmit } from './apply.ts';
