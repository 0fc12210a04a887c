export const restorePoint = [
  {
    path: 'restore-point create',
    summary: 'record one consistent moment of the whole cluster',
    description:
      'Briefly pauses all logs at once, and records where each one ends. ' +
      'Appends wait during the pause, and none fails. It also saves the data to the repository: ' +
      'the entries of a native cluster, or the partition snapshots and records of Restate.',
    examples: ['vlog-dr restore-point create --name before-upgrade'],
    options: [['--name <NAME>', 'a name for the point; named points never expire']],
    endsItself: true,
    load: async () => (await import('./command.ts')).restorePointCreateCommand,
  },
  {
    path: 'restore-point release',
    summary: 'unblock a Restate cluster after an interrupted restore point',
    description:
      'Restores the settings that `restore-point create` changes temporarily. ' +
      'Run it if `assess` reports SEGMENTS_WITHHELD.',
    examples: ['vlog-dr restore-point release'],
    options: [['--when-left-alone', 'wait until stdin closes; `create` uses this for its watchdog']],
    load: async () => (await import('./command.ts')).restorePointReleaseCommand,
  },
  {
    path: 'restore-point list',
    summary: 'list the restore points in the repository',
    description:
      'Lists the points of every cluster in the repository, ' +
      'because a lost cluster is restored into a new one.',
    examples: ['vlog-dr restore-point list'],
    load: async () => (await import('./command.ts')).restorePointListCommand,
  },
  {
    path: 'restore-point show',
    args: '<POINT>',
    summary: 'print one restore point',
    description: 'Prints the time of the point and the end of each log. POINT is a name, an id or `latest`.',
    examples: ['vlog-dr restore-point show latest'],
    load: async () => (await import('./command.ts')).restorePointShowCommand,
  },
  {
    path: 'restore-point verify',
    args: '[POINT...]',
    summary: 'check that restore points could be restored now',
    description:
      'Reads all the data that the named points need; the default is the newest point. ' +
      'Exits with 3 if a point is damaged or could not be checked.',
    examples: ['vlog-dr restore-point verify'],
    load: async () => (await import('./command.ts')).restorePointVerifyCommand,
  },
] as const;
