import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const admit: readonly CommandSpec<App>[] = [
  {
    path: 'admit',
    args: '<SERVER>',
    summary: 'let a new or re-formatted store join the cluster',
    options: [...PLAN_OPTIONS],
    load: async () => (await import('./command.ts')).admitCommand,
  },
];
