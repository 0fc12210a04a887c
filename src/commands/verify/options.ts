export const verify = [
  {
    path: 'verify',
    summary: 'read everything back, and compare all copies',
    description:
      'Compares the copies of each entry with each other, the chains with the loglets, ' +
      'and the backups with the chains. With --apply, it first completes the copies of last loglets ' +
      'that lack acknowledged entries. After a recovery, --apply also allows trimming again.',
    examples: ['vlog-dr verify', 'vlog-dr verify --apply --accept-loss orders'],
    options: [
      ['--probe', 'Restate: also add a segment to every log, to prove that this is possible', 'restate'],
      [
        '--apply',
        'complete short copies; after a recovery, allow trimming again if no loss is outstanding',
        'native',
      ],
      [
        '--accept-loss <LOG...>',
        'with --apply: accept the lost entries of these logs, or of `all`',
        'native',
      ],
      ['--acked <FILE>', 'check only the entries that `sandbox load` recorded in this file'],
    ],
    load: async () => (await import('./command.ts')).verifyCommand,
  },
] as const;
