export { createPoint } from './create.ts';
