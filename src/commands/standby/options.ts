import { PLAN_OPTIONS } from '../../cli/app.ts';

export const standby = [
  {
    path: 'standby follow',
    summary: 'seed empty Restate nodes, and keep applying the archive to them',
    description:
      "Runs until it is stopped or the standby is promoted. The configuration has production's " +
      "`cluster` and `repository`, and the standby's `addresses` and `partitionSnapshots`. The command " +
      'only reads the repository, and needs no connection to production. The standby calls no ' +
      'deployment and consumes nothing from Kafka.',
    examples: ['vlog-dr standby follow --config standby.yaml --metrics-port 9465'],
    options: [
      ['--trim-every <TIME>', "how often to take snapshots and trim the standby's logs (default: 1h)"],
      ['--metrics-port <PORT>', 'serve /metrics for Prometheus, and /health'],
      ['--metrics-host <HOST>', 'the address for the metrics (default: 127.0.0.1)'],
      ['--webhook-file <FILE>', 'post raised and cleared alarms to the URL in this file'],
    ],
    endsItself: true,
    load: async () => (await import('./command.ts')).followCommand,
  },
  {
    path: 'standby status',
    summary: 'show the lag of the standby, and what a promotion would lose now',
    description:
      'Reads the standby and the repository, and changes nothing. It exits with 3 if the standby needs ' +
      'attention.',
    examples: ['vlog-dr standby status --config standby.yaml'],
    load: async () => (await import('./command.ts')).statusCommand,
  },
  {
    path: 'standby promote',
    summary: 'fail over to the standby after production is lost',
    description:
      'Applies the rest of the archive, gives the standby its deployments, and lets it elect leaders. ' +
      'Work after the last proven cut is lost. It is refused while production shows signs of life. ' +
      'Without --apply, it only prints the plan.',
    examples: ['vlog-dr standby promote --config standby.yaml --apply'],
    options: [
      ['--production-fenced', 'confirm that production cannot reach its clients, its deployments or Kafka'],
      [
        '--producers-stopped',
        'confirm that the clients of the ingestion API are stopped until you rewind them',
      ],
      [
        '--accept-loss <WHAT>',
        '`cluster` promotes a standby that cannot catch up with the repository',
        'repeat',
      ],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).promoteCommand,
  },
  {
    path: 'standby switchover',
    summary: 'move a running production to the standby without losing work',
    description:
      'Pauses production, seals its logs permanently once the standby can read all their records, and ' +
      'promotes the standby. To fail back, make the old nodes a standby and switch over again. Without ' +
      '--apply, it only prints the plan.',
    examples: ['vlog-dr standby switchover --config standby.yaml --production vlog-dr.yaml --apply'],
    options: [['--production <FILE>', 'the configuration file of production'], ...PLAN_OPTIONS],
    load: async () => (await import('./command.ts')).switchoverCommand,
  },
  {
    path: 'standby abandon',
    summary: 'give up an unfinished promotion or switchover, and keep production',
    description:
      "Resumes a paused production, and withdraws the record of the promotion, so that production's " +
      'follower writes again. It is refused once the standby may elect leaders, or production is sealed ' +
      'permanently. Without --apply, it only prints the plan.',
    examples: ['vlog-dr standby abandon --config standby.yaml --apply'],
    options: [...PLAN_OPTIONS],
    load: async () => (await import('./command.ts')).abandonCommand,
  },
] as const;
