import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const fence: readonly CommandSpec<App>[] = [
  {
    path: 'fence',
    summary: 'bring servers that returned under the current generation',
    options: [
      ['--watch', 'go on until interrupted'],
      ['--every <SECONDS>', 'how often --watch looks (default: 5)'],
      ...PLAN_OPTIONS,
    ],
    endsItself: true,
    load: async () => (await import('./command.ts')).fenceCommand,
  },
];
