export { verify } from './command.ts';
