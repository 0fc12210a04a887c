export const place = [
  {
    path: 'place',
    summary: 'show which losses of regions, zones and servers the cluster survives',
    description:
      'For each log and for the MetaStore, ' +
      'lists the smallest losses that would cost entries, appends or the majority. ' +
      'With --lose, it tests one scenario, and exits with 3 if the cluster would not survive it.',
    examples: ['vlog-dr place', 'vlog-dr place --lose zone=eu/a --lose server=s4'],
    options: [
      [
        '--lose <KIND=NAME>',
        'assume the loss of region=, zone=, rack= or server=NAME[,NAME…]; may be repeated',
        'repeat',
      ],
      ['--grow-to <N>', 'assume a MetaStore with N members, spread over the existing zones'],
    ],
    load: async () => (await import('./command.ts')).placeCommand,
  },
] as const;
