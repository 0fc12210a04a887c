import { PLAN_OPTIONS } from '../../cli/app.ts';
import { BY_ENGINE } from '../../cli/optionGroups.ts';

export const forceNewCluster = [
  {
    path: 'force-new-cluster',
    summary: 'replace a MetaStore that has permanently lost its majority',
    description:
      'Creates a new MetaStore from a copy of the best surviving member, ' +
      'completes it from the servers, and grows it to its full size. Old members cannot take it over. ' +
      'If a majority serves, it only adds the missing members. ' +
      'Without --apply, it only prints the plan.',
    examples: [
      'vlog-dr force-new-cluster --data-dir m2-copy --snapshot m1.db',
      'vlog-dr force-new-cluster --grow-to 3 --old-metastore-destroyed --apply',
      'vlog-dr force-new-cluster --replace m3 --apply',
    ],
    options: [
      ['--data-dir <DIR>', 'the data directory of a dead member, or a copy of it; may be repeated', 'repeat'],
      [
        '--snapshot <FILE>',
        'a file from `etcdctl snapshot save`, or a ZooKeeper snapshot; may be repeated',
        'repeat',
      ],
      ['--grow-to <N>', 'etcd: 1, 3, 5 or 7 members (default: all members in the configuration)'],
      [
        '--replace <MEMBER>',
        'replace a member of etcd or ZooKeeper whose data is lost or damaged; may be repeated',
        'repeat',
      ],
      ['--no-backup', 'do not read the repository'],
      [
        '--from-caches <FILE...>',
        'chains cached by clients on other machines: files or directories',
        'native',
      ],
      ['--from-data-dir <DIR...>', 'data directories of dead LogServers; they are only read'],
      [
        '--replication <COPIES>',
        'the replication of logs that no register describes, such as "{node: 2}"',
        'restate',
      ],
      ['--features <LIST>', 'the features of the cluster, or `none`, if no register survives', 'restate'],
      ['--partitions <N>', 'the number of partitions, if no register survives', 'restate'],
      ['--node <NAME=ID>', 'the id of a node, if no surviving data contains it', 'repeat', 'restate'],
      [
        '--check-entries <SECONDS>',
        'how long each server checks its entries for damage (default: 10; 0 skips the check)',
        'native',
      ],
      ['--accept-loss <LOG...>', 'give up entries of these logs that only unreachable servers may have'],
      ['--accept-unproven <LOG...>', 'apply an unproven plan for these logs or Restate nodes'],
      ['--old-metastore-destroyed', 'confirm that the old MetaStore can no longer accept writes'],
      [
        '--producers-stopped',
        'confirm that the clients of the ingestion API are stopped until you rewind them',
        'restate',
      ],
      [
        '--set-aside <MEMBER>',
        'consent to continuing without the data of this member, observer or copy; may be repeated',
        'repeat',
      ],
      [
        '--repository-destroyed',
        'confirm that the repository that a log requires is permanently lost',
        'native',
      ],
      ...PLAN_OPTIONS,
    ],
    optionGroups: BY_ENGINE,
    load: async () => (await import('./command.ts')).forceNewClusterCommand,
  },
] as const;
