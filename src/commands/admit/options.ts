import { PLAN_OPTIONS } from '../../cli/app.ts';

export const admit = [
  {
    path: 'admit',
    args: '[SERVER...]',
    summary: 'let new or reformatted stores join the cluster',
    description:
      "A newly formatted store refuses all requests until it is admitted at the cluster's " +
      'current generation. Admit the servers of a new cluster, and each replaced disk. ' +
      'Without --apply, it only prints the plan.',
    examples: ['vlog-dr admit s1 --apply', 'vlog-dr admit --all --apply'],
    options: [['--all', 'every reachable server that has a new store'], ...PLAN_OPTIONS],
    load: async () => (await import('./command.ts')).admitCommand,
  },
] as const;
