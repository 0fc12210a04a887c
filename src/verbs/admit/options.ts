import { PLAN_OPTIONS } from '../../cli/app.ts';

export const admit = [
  {
    path: 'admit',
    args: '<SERVER>',
    summary: 'let a new or reformatted store join the cluster',
    description:
      "A newly formatted store refuses all requests until it is admitted at the cluster's " +
      'current generation. Admit each server of a new cluster, and each replaced disk. ' +
      'Without --apply, it only prints the plan.',
    examples: ['vlog-dr admit s1 --apply'],
    options: PLAN_OPTIONS,
    load: async () => (await import('./command.ts')).admitCommand,
  },
] as const;
