import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const retire: readonly CommandSpec<App>[] = [
  {
    path: 'retire',
    args: '<SERVER>',
    summary: 'take a server out of service for good, so that later verdicts stay provable',
    options: [
      ['--destroyed', 'state that every disk it ever had is destroyed'],
      ['--accept-loss <LOG>', 'go on without entries that no other server has', 'repeat'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).retireCommand,
  },
];
