import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const restore: readonly CommandSpec<App>[] = [
  {
    path: 'restore',
    args: '[LOG]',
    summary: 'restore lost segments, or a whole cluster, from the repository',
    description:
      "With LOG, it makes the segments that no server can supply readable from their backup. With --to, it restores all logs to a restore point: into a new, empty native cluster, or onto copies of Restate's volumes. Without --apply, it only prints the plan.",
    examples: ['vlog-dr restore orders --apply', 'vlog-dr restore --to latest --apply'],
    options: [
      ['--to <POINT>', 'the restore point: a name, an id or `latest`'],
      ['--lost <NODE>', 'Restate: a node for which there is no volume copy', 'repeat'],
      ['--accept-loss <LOG>', 'give up entries of this log that are not in the repository either', 'repeat'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).restoreCommand,
  },
];
