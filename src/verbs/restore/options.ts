import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const restore: readonly CommandSpec<App>[] = [
  {
    path: 'restore',
    args: '[LOG]',
    summary: 'read segments that no server gives from the repository; with --to, all logs of a lost cluster',
    options: [
      [
        '--to <POINT>',
        'every log as it stood at this restore point, or `latest`; into an empty cluster, or onto copies of volumes',
      ],
      ['--lost <NODE>', 'Restate: a node of whose volume there is no copy', 'repeat'],
      ['--accept-loss <LOG>', 'go on without entries that the repository does not hold either', 'repeat'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).restoreCommand,
  },
];
