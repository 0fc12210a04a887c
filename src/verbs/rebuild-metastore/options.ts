import { type CommandSpec, PLAN_OPTIONS } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const rebuildMetastore: readonly CommandSpec<App>[] = [
  {
    path: 'rebuild-metastore',
    summary: 'rebuild lost chains from the loglets, and from whatever else is left that knows of them',
    options: [
      ['--from-loglets', 'ask the LogServers; always done'],
      [
        '--from-backup [ID...]',
        'use the repository; always done where there is one. ID (see `backups list`) adds that snapshot',
      ],
      ['--no-backup', 'do not ask the repository'],
      ['--from-caches <FILE...>', 'chains that clients had cached: files, or directories of them'],
      ['--from-metastore <DIR|URL...>', 'surviving members or copies of the lost MetaStore'],
      ['--from-data-dir <DIR...>', 'data directories of dead LogServers, read only'],
      ['--into <URL|DIR>', 'fill another MetaStore than the configured one'],
      ['--replication <COPIES>', 'Restate: of logs that no register tells of, like "{node: 2}"'],
      ['--features <LIST>', 'Restate: the features of the cluster, or `none`, if no register survives'],
      ['--partitions <N>', 'Restate: the number of partitions, if no register survives'],
      ['--without-silent', 'Restate: go on without the nodes that are silent, where most of them are lost'],
      [
        '--lost <NODE>',
        'Restate: a silent node that never comes back; what only it had is given up',
        'repeat',
      ],
      ['--node <NAME=ID>', 'Restate: the id of a node, where nothing that is left tells it', 'repeat'],
      [
        '--check-entries <SECONDS>',
        'how long each server reads its entries, to find damaged ones (default: 10; 0: not)',
      ],
      [
        '--accept-loss <LOG...>',
        'go on without entries that only silent servers may have; `all`: of every log',
      ],
      ['--accept-unproven <LOG...>', 'apply although something could not be shown; `all`: of every log'],
      [
        '--choose-side <LOG=LOGLET...>',
        'of a forked log: keep the side that has this loglet; the other one is written to a file and set aside',
      ],
      [
        '--reconfigure',
        'then go on in a new loglet for each log that is rebuilt: it shows that the log can be reconfigured',
      ],
      ['--old-metastore-destroyed', 'state that nothing can write to the old MetaStore any more'],
      ['--repository-destroyed', 'state that the repository a log requires is gone for good'],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).rebuildMetastoreCommand,
  },
];
