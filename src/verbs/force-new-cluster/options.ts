import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const forceNewCluster: readonly CommandSpec<App>[] = [
  {
    path: 'force-new-cluster',
    summary:
      'the majority of the MetaStore is lost: a new one, from what survived of it and from the loglets',
    options: [
      ['--data-dir <DIR>', 'data directory of a dead member, or a copy of one; only copied', 'repeat'],
      ['--snapshot <FILE>', 'made by `etcdctl snapshot save`; only copied', 'repeat'],
      ['--grow-to <N>', '1, 3, 5 or 7 members (default: all that the configuration names)'],
      ['--no-backup', 'do not ask the repository'],
      ['--from-caches <FILE...>', 'chains that clients had cached: files, or directories of them'],
      ['--from-data-dir <DIR...>', 'data directories of dead LogServers, read only'],
      ['--replication <COPIES>', 'Restate: of logs that no register tells of, like "{node: 2}"'],
      ['--features <LIST>', 'Restate: the features of the cluster, or `none`, if no register survives'],
      ['--partitions <N>', 'Restate: the number of partitions, if no register survives'],
      ['--node <NAME=ID>', 'Restate: the id of a node, where nothing that is left tells it', 'repeat'],
      [
        '--check-entries <SECONDS>',
        'how long each server reads its entries, to find damaged ones (default: 10; 0: not)',
      ],
      ['--accept-loss <LOG...>', 'go on without entries that only silent servers may have'],
      ['--accept-unproven <LOG...>', 'apply although something could not be shown'],
      ['--old-metastore-destroyed', 'state that nothing can write to the old MetaStore any more'],
      ['--repository-destroyed', 'state that the repository a log requires is gone for good'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).forceNewClusterCommand,
  },
];
