import { PLAN_OPTIONS } from '../../cli/app.ts';

export const seal = [
  {
    path: 'seal',
    args: '[LOG...]',
    summary: "seal a log's last loglet with the reachable servers",
    description:
      'Stops the loglet from accepting appends, and settles where it ends. ' +
      'The log then needs a new loglet, so you usually want `reconfigure`, which does both. ' +
      'Without --apply, it only prints the plan.',
    examples: ['vlog-dr seal orders --apply'],
    options: [
      ['--all', 'seal every log for which `assess` recommends it', 'native'],
      ['--loglet <ID>', 'seal this loglet instead of the last one', 'native'],
      [
        '--metastore-down',
        'seal even if the MetaStore is down; the log then stops until it returns',
        'native',
      ],
      [
        '--accept-loss <LOG>',
        'give up entries that only unreachable servers may have, in this log or in `all`',
        'repeat',
      ],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).sealCommand,
  },
] as const;
