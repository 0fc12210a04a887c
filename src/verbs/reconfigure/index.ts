export { observeReconfigure } from './observe.ts';
