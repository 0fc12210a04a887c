export { assess } from './native/assess.ts';
export { assessRestate } from './restate/assess.ts';
