export { endLog } from './command.ts';
