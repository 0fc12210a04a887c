export const backup = [
  {
    path: 'backup',
    summary: 'save the chains and the entries, once or continuously',
    description:
      "Saves each log's chain first, and then its entries, so that `restore --to latest` can bring them back. " +
      'With --follow, it keeps running and saves every change.',
    examples: ['vlog-dr backup', 'vlog-dr backup --follow --metrics-port 9464'],
    options: [
      [
        '--log <LOG>',
        'back up only this log, without a moment of all logs; may be repeated',
        'repeat',
        'native',
      ],
      ['--no-data', 'save only the chains; a total loss then costs every entry'],
      ['--stop-following', 'record that the follower was stopped permanently'],
      [
        '--as-production',
        'first record that this cluster is the one in use, and that restores which replaced it were rehearsals',
        'native',
      ],
      ['--follow', 'keep running, and save every entry and every version of every chain'],
      ['--check-every <SECONDS>', 'how often to poll the registers (default: 1)'],
      [
        '--assess-every <SECONDS>',
        'how often to assess the cluster for alarms and metrics (default: 60, or 300 on Restate; 0 disables it)',
      ],
      ['--metrics-port <PORT>', 'serve /metrics for Prometheus, and /health'],
      ['--metrics-host <HOST>', 'the address for the metrics (default: 127.0.0.1)'],
      ['--heartbeat-url <URL>', 'request this URL after every check that finds all logs backed up'],
      ['--webhook-file <FILE>', 'post raised and cleared alarms to the URL in this file'],
      ['--no-verify-after-upload', 'do not read each snapshot back', 'native'],
      ['--restore-points <TIME>', 'create a restore point at this interval, such as 15m, 2h or 1d'],
      ['--keep-points <N>', 'keep the newest N unnamed restore points (default: as stored, else 100)'],
      [
        '--retention <TIME>',
        'keep all restore points and archived moments younger than this (default: as stored, else 7d)',
      ],
      [
        '--verify-every <TIME>',
        'how often to check that the objects exist (default: 30s, more if there are many)',
      ],
      [
        '--verify-budget <MIB>',
        'MiB to download per hour to find damaged objects (default: 256; 0 disables it)',
      ],
      ['--test-restore <INTERVAL>', 'restore the newest backup on this machine at this interval, such as 1d'],
      [
        '--test-restore-check <COMMAND>',
        'a shell command that must succeed on the data of each test restore',
      ],
    ],
    hiddenOptions: [['--data', 'the default']],
    endsItself: true,
    optionGroups: [
      [
        'Monitoring, with --follow',
        [
          '--check-every',
          '--assess-every',
          '--metrics-port',
          '--metrics-host',
          '--heartbeat-url',
          '--webhook-file',
        ],
      ],
      ['Restore points and retention, with --follow', ['--restore-points', '--keep-points', '--retention']],
      [
        'Checks of the backups, with --follow',
        ['--verify-every', '--verify-budget', '--test-restore', '--test-restore-check'],
      ],
    ],
    load: async () => (await import('./command.ts')).backupCommand,
  },
] as const;
