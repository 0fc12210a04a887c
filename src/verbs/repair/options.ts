import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const repair: readonly CommandSpec<App>[] = [
  {
    path: 'repair',
    summary: 'give what was written all its copies again, from the copies that are whole',
    options: [
      ['--replace <A,…>', 'copy what these servers hold to others, though they may return', 'repeat'],
      [
        '--replication <COPIES>',
        'Restate: copies of logs and partitions, like "{node: 2}" (default: as before)',
      ],
      ['--bandwidth <MIB>', 'copy no more than so many MiB a second'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).repairCommand,
  },
];
