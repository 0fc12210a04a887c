import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const restore: readonly CommandSpec<App>[] = [
  {
    path: 'restore',
    args: '[LOG]',
    summary: 'restore lost segments, or a whole cluster, from the repository',
    description:
      'With LOG, it makes the segments that no server can supply readable from their backup. With --to, it restores all logs to a restore point, into a new, empty cluster. A Restate cluster can also be restored to any archived moment, or onto copies of its volumes. Without --apply, it only prints the plan.',
    examples: [
      'vlog-dr restore orders --apply',
      'vlog-dr restore --to latest --apply',
      'vlog-dr restore --to 2026-03-01T14:05:00Z --nearest-proven --apply',
    ],
    options: [
      ['--to <POINT>', 'the restore point: a name, an id or `latest`; for Restate also a time'],
      ['--nearest-proven', 'Restate: restore the latest cut up to that time that is proven consistent'],
      [
        '--accept-unproven <WHAT>',
        'Restate: `cluster` accepts a cut that relies on the clocks of the old nodes',
        'repeat',
      ],
      [
        '--from <SOURCE>',
        'Restate: `repository` or `volumes` (default: the repository if the nodes are empty)',
      ],
      ['--lost <NODE>', 'Restate: a node for which there is no volume copy', 'repeat'],
      ['--accept-loss <LOG>', 'give up entries of this log that are not in the repository either', 'repeat'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).restoreCommand,
  },
];
