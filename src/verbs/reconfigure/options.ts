import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const reconfigure: readonly CommandSpec<App>[] = [
  {
    path: 'reconfigure',
    args: '[LOG...]',
    summary: 'end the last loglet of a log and go on in a new one',
    options: [
      ['--all', 'every log for which `assess` asks for it, or that is not as these options say'],
      ['--servers <A,B,…>', 'exactly these servers', 'repeat'],
      ['--exclude <A,…>', 'any servers but these', 'repeat'],
      [
        '--durability <POLICY>',
        'all, majority, count:K, spread:zone=Z,copies=K, any-of:a+b,a+c or {zone: Z, node: K}',
      ],
      ['--nodeset-size <N>', 'how many servers, where they are chosen'],
      ['--replication <COPIES>', 'Restate: of the new segment, like "{node: 2}"'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).reconfigureCommand,
  },
];
