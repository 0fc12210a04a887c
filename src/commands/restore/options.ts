import { PLAN_OPTIONS } from '../../cli/app.ts';
import { OBJECT_OPTIONS } from './restate/state/options.ts';

export const restore = [
  {
    path: 'restore',
    args: '[LOG]',
    summary: 'restore lost segments, a whole cluster or single objects from the repository',
    description:
      'With LOG, it makes the segments that no server can supply readable from their backup. With --to, ' +
      'it restores all logs to a restore point or an archived moment, onto empty servers, and gives the ' +
      'cluster a new id. The restored cluster replaces the one whose id or name it has, unless --as-copy is given. ' +
      'With LOG, --to and --as, it restores the past of one log beside the running logs. A Restate cluster can also be restored onto copies of its volumes. Its restore from the repository is ' +
      'refused while the old cluster shows signs of life; --as-copy restores a staging copy beside it. ' +
      'With --service, it puts the past state of some objects back into the running Restate cluster, ' +
      'and leaves everything else as it is. Without --apply, it only prints the plan.',
    examples: [
      'vlog-dr restore orders --apply',
      'vlog-dr restore --to latest --apply',
      'vlog-dr restore --config restored.yaml --to latest --as-copy --apply',
      'vlog-dr restore orders --to "10 minutes ago" --as orders-restored --apply',
      'vlog-dr restore --to 2026-03-01T14:05:00Z --nearest-proven --apply',
      'vlog-dr restore --to 2026-03-01T14:05:00Z --service cart --key alice --apply',
      'vlog-dr restore --config staging.yaml --to latest --as-copy --map-deployment http://orders:9080=http://orders.staging:9080',
    ],
    options: [
      ['--to <POINT>', '`latest`, the name or id of a restore point, or a time such as "10 minutes ago"'],
      [
        '--nearest-proven',
        'restore the latest cut up to that time that is proven consistent; also with --service',
        'restate',
      ],
      [
        '--accept-unproven <WHAT>',
        '`cluster` accepts a cut that relies on the clocks of the old nodes',
        'repeat',
        'restate',
      ],
      [
        '--from <SOURCE>',
        'the id or fingerprint of the cluster whose history is restored, also with --as; ' +
          'on Restate also `repository` or `volumes` (default: the repository if the nodes are empty)',
      ],
      [
        '--as-copy',
        'restore a rehearsal or staging copy, which never replaces its source; ' +
          'on Restate, without deployments and subscriptions',
      ],
      ['--as <NEW_LOG>', 'with LOG and --to: restore the past of that log as this new log', 'native'],
      ['--append-first', 'with --to: accept appends at once, and copy the history afterwards', 'native'],
      ['--abandon', 'give up the unfinished restore of another moment', 'native'],
      [
        '--map-deployment <OLD=NEW>',
        'with --as-copy: keep the deployment with this id or address, at a new address',
        'repeat',
        'restate',
      ],
      [
        '--map-kafka <CLUSTER=BROKERS>',
        'with --as-copy: keep the subscriptions to this Kafka cluster, on other brokers',
        'repeat',
        'restate',
      ],
      [
        '--accept-running <FINGERPRINT>',
        'restore although this related cluster may still be running, or may be production',
        'repeat',
        'restate',
      ],
      [
        '--producers-stopped',
        'confirm that the clients of the ingestion API are stopped until you rewind them',
        'restate',
      ],
      [
        '--resume-subscriptions',
        'resume the paused Kafka subscriptions, once their consumer groups are rewound',
        'restate',
      ],
      [
        '--lost <NODE>',
        'when restoring onto volumes: a node for which there is no volume copy',
        'repeat',
        'restate',
      ],
      [
        '--accept-loss <LOG>',
        'give up entries of this log that are not in the repository either; with --to, also select a later moment in which it is incomplete',
        'repeat',
      ],
      ...OBJECT_OPTIONS,
      ...PLAN_OPTIONS,
    ],
    optionGroups: [
      ['A whole cluster, with --to', ['--from', '--as-copy']],
      ['Native: a whole cluster', ['--append-first', '--abandon']],
      ['Native: the past of one log', ['--as']],
      [
        'Restate: a whole cluster',
        ['--nearest-proven', '--accept-unproven', '--accept-running', '--producers-stopped', '--lost'],
      ],
      ['Restate: a staging copy', ['--map-deployment', '--map-kafka']],
      ['Restate: after the restore of a cluster', ['--resume-subscriptions']],
      [
        'Restate: single objects in the running cluster',
        [
          '--service',
          '--key',
          '--keys-from',
          '--scope',
          '--handler',
          '--deployment',
          '--damaged-until',
          '--undo',
          '--skip-changed',
          '--accept-overwrite',
          '--show-values',
          '--wait',
        ],
      ],
    ],
    load: async () => (await import('./command.ts')).restoreCommand,
  },
] as const;
