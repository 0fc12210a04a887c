import type { CommandSpec } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const backups: readonly CommandSpec<App>[] = [
  {
    path: 'backups list',
    summary: 'the snapshots that the repository holds of this cluster',
    options: [['--log <LOG>', 'only of this log; may be repeated', 'repeat']],
    load: async () => (await import('./list.ts')).backupsListCommand,
  },
  {
    path: 'backups show',
    args: '<ID>',
    summary: 'one snapshot, its digest checked',
    load: async () => (await import('./list.ts')).backupsShowCommand,
  },
  {
    path: 'backups diff',
    args: '<FROM> <TO>',
    summary: 'what changed in the chain between two snapshots',
    load: async () => (await import('./list.ts')).backupsDiffCommand,
  },
  {
    path: 'backups verify',
    summary: 'check digests, links and holes of all snapshots, and the newest against the MetaStore',
    options: [
      ['--data', 'read the entries of logs too, and check every digest'],
      ['--log <LOG>', 'only of this log; may be repeated', 'repeat'],
    ],
    load: async () => (await import('./verify.ts')).backupsVerifyCommand,
  },
  {
    path: 'backups test-restore',
    args: '[ID...]',
    summary: 'restore the newest snapshots into a throw-away MetaStore, and hold them against what lives',
    options: [
      [
        '--point <POINT>',
        'instead, all logs of a restore point into a throw-away cluster: name, id or `latest`',
      ],
    ],
    load: async () => (await import('./testRestore.ts')).backupsTestRestoreCommand,
  },
  {
    path: 'backups prune',
    summary: 'delete old snapshots, never the newest of a log; without --confirm only say which',
    options: [
      ['--keep <N>', 'keep so many of each log (default: 100)'],
      ['--older-than <DAYS>', 'delete only what is older'],
      ['--data', 'entries too: what lies below the trim point of every chain that is kept, or is held twice'],
      ['--confirm', 'delete'],
    ],
    load: async () => (await import('./prune.ts')).backupsPruneCommand,
  },
];
