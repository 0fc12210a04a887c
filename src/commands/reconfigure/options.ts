import { PLAN_OPTIONS } from '../../cli/app.ts';
import { BY_ENGINE } from '../../cli/optionGroups.ts';

export const reconfigure = [
  {
    path: 'reconfigure',
    args: '[LOG...]',
    summary: 'move logs to new loglets',
    description:
      'Seals the last loglet of each log, and continues the log in a new loglet on reachable servers. ' +
      'Appends pause briefly, and clients follow automatically. Without --apply, it only prints the plan.',
    examples: [
      'vlog-dr reconfigure orders --apply',
      'vlog-dr reconfigure --all --exclude s1 --apply',
      'vlog-dr reconfigure orders --kind striped --stripes 4 --apply',
    ],
    options: [
      ['--all', 'every log for which `assess` recommends it, or that does not match these options', 'native'],
      ['--kind <KIND>', 'native, striped or zookeeper (default: the kind of the last loglet)', 'native'],
      ['--stripes <N>', 'the number of stripes of a striped loglet', 'native'],
      ['--separate-nodesets', 'give each stripe its own servers', 'native'],
      ['--servers <A,B,…>', 'use exactly these servers', 'repeat'],
      ['--exclude <A,…>', 'do not use these servers', 'repeat', 'native'],
      [
        '--durability <POLICY>',
        'all, majority, count:K, spread:zone=Z,copies=K, any-of:a+b,a+c or {zone: Z, node: K}',
        'native',
      ],
      ['--nodeset-size <N>', 'the number of servers to choose', 'native'],
      ['--replication <COPIES>', 'the replication of the new segment, such as "{node: 2}"', 'restate'],
      ...PLAN_OPTIONS,
    ],
    optionGroups: BY_ENGINE,
    load: async () => (await import('./command.ts')).reconfigureCommand,
  },
] as const;
