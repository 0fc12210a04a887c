import { PLAN_OPTIONS } from '../../cli/app.ts';

export const fence = [
  {
    path: 'fence',
    summary: 'move returning servers to the current generation',
    description:
      'A server that missed a recovery would still obey the old MetaStore. ' +
      "Fencing prevents that, and seals the server's loglets that are not in the chain. " +
      'It deletes nothing. Without --apply, it only prints the plan.',
    examples: ['vlog-dr fence --apply', 'vlog-dr fence --watch --apply'],
    options: [
      ['--watch', 'keep running, and fence servers as they return'],
      ['--every <SECONDS>', 'the interval between checks with --watch (default: 5)'],
      ...PLAN_OPTIONS,
    ],
    endsItself: true,
    load: async () => (await import('./command.ts')).fenceCommand,
  },
] as const;
