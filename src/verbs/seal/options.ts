import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const seal: readonly CommandSpec<App>[] = [
  {
    path: 'seal',
    args: '[LOG...]',
    summary: 'end appends to the last loglet of a log, with the servers that survive',
    options: [
      ['--all', 'every log for which `assess` asks for it'],
      ['--loglet <ID>', 'another loglet of the log than its last one'],
      ['--metastore-down', 'seal although the MetaStore takes no writes: the log then waits for it'],
      [
        '--accept-loss <LOG>',
        'go on without entries that only silent servers may have; `all`: of each of these logs',
        'repeat',
      ],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).sealCommand,
  },
];
