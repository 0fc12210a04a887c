export const backups = [
  {
    path: 'backups list',
    summary: "list this cluster's snapshots",
    description:
      'Lists the snapshots in the repository, with the ids that other commands accept. ' +
      'It also shows the time ranges that can be restored. ' +
      'The backups from before a restore are listed as earlier branches.',
    examples: ['vlog-dr backups list --log orders'],
    options: [['--log <LOG>', 'list only this log; may be repeated', 'repeat', 'native']],
    load: async () => (await import('./list.ts')).backupsListCommand,
  },
  {
    path: 'backups show',
    args: '<ID>',
    summary: 'print one snapshot',
    description: "Checks the snapshot's digest, and prints its chain. Take the id from `backups list`.",
    examples: ['vlog-dr backups show "$ID"'],
    load: async () => (await import('./list.ts')).backupsShowCommand,
  },
  {
    path: 'backups diff',
    args: '<FROM> <TO>',
    summary: 'compare the chains of two snapshots',
    description: 'Prints the changes to the chain between two snapshots. Take the ids from `backups list`.',
    examples: ['vlog-dr backups diff "$OLD_ID" "$NEW_ID"'],
    load: async () => (await import('./list.ts')).backupsDiffCommand,
  },
  {
    path: 'backups verify',
    summary: 'read all backups, and check them for damage',
    description:
      'Reads the backed-up entries and every snapshot, checks their digests and the links between them, ' +
      'and compares the newest snapshot with the MetaStore. On Restate, it reads the register sets, ' +
      'bases and archived records, and shows the time ranges that are intact. ' +
      'It includes the backups from before a restore. ' +
      'It records the damage that it finds, and deletes nothing.',
    examples: ['vlog-dr backups verify'],
    hiddenOptions: [['--data', 'the default']],
    options: [
      ['--no-data', 'read only the metadata, which does not show whether the entries can be restored'],
      ['--log <LOG>', 'check only this log; may be repeated', 'repeat', 'native'],
    ],
    load: async () => (await import('./verify.ts')).backupsVerifyCommand,
  },
  {
    path: 'backups test-restore',
    args: '[ID...]',
    summary: 'restore the newest backup on this machine, and read it back',
    description:
      'Restores the latest moment or restore point into a temporary cluster, reads every entry, and compares ' +
      'the result with the live logs. For Restate, it uses a temporary node that never calls a deployment. ' +
      'It stores the result in the repository for `assess`. With the ids of chain snapshots, it restores only ' +
      'those chains. The live cluster is not changed.',
    examples: ['vlog-dr backups test-restore', 'vlog-dr backups test-restore --point before-upgrade'],
    options: [
      ['--point <POINT>', 'restore this restore point or moment instead: a name, an id, a time or `latest`'],
      ['--check <COMMAND>', 'a shell command that must succeed on the restored data'],
      [
        '--no-data',
        'restore only the newest chains, and compare them with the live registers and loglets',
        'native',
      ],
      ['--record', 'fail if the result cannot be stored in the repository'],
    ],
    hiddenOptions: [['--scheduled-every <TIME>', 'the interval of the follower that runs this test']],
    load: async () => (await import('./testRestore.ts')).backupsTestRestoreCommand,
  },
  {
    path: 'backups prune',
    summary: 'delete old backups',
    description:
      'Lists the snapshots that would be deleted, and deletes them only with --apply. ' +
      'The newest snapshot of a log is never deleted, and neither is data that a restore point of the ' +
      'current cluster needs. On a native cluster, --data also deletes expired moments. With --older-than, ' +
      'it deletes the restore points and entries of a cluster that was replaced before then. ' +
      'On Restate, it deletes the bases and archived records that are not needed for a restore point, ' +
      'for the last --older-than days, or for the newest --keep bases; without these options, every ' +
      'restorable moment is kept. Register sets that no kept moment needs are pruned like snapshots, ' +
      'and the branches that a restore has replaced are pruned too. Without --keep and --older-than, ' +
      'it deletes nothing that the stored retention keeps. Ages are counted back from the newest backup. ' +
      'If damage makes it skip something, it says so and exits with 3.',
    examples: ['vlog-dr backups prune --keep 20 --older-than 30 --apply'],
    options: [
      ['--keep <N>', 'the number of snapshots to keep for each log (default: 100, or more if stored)'],
      ['--older-than <DAYS>', 'delete only backups older than this'],
      ['--data', 'also delete expired moments, and the entries that no remaining backup needs', 'native'],
      ['--apply', 'delete them'],
    ],
    changesOnlyRepository: true,
    load: async () => (await import('./prune.ts')).backupsPruneCommand,
  },
] as const;
