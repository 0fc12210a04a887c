import { PLAN_OPTIONS } from '../../cli/app.ts';

export const retire = [
  {
    path: 'retire',
    args: '<SERVER>',
    summary: 'take a server out of service permanently',
    description:
      'Records that the server will never be used again, so that later recoveries can ' +
      'be proven without it. It refuses if the server holds the only copy of any entry; ' +
      'run `reconfigure` and `repair --replace` first. Without --apply, it only prints the plan.',
    examples: ['vlog-dr retire s3 --apply'],
    options: [
      ['--destroyed', 'confirm that every disk that the server ever had is destroyed'],
      ['--accept-loss <LOG>', 'give up entries of this log that no other server has', 'repeat'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).retireCommand,
  },
] as const;
