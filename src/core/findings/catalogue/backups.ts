import { nextCommand } from '../../commandLine.ts';
import { FREE_SPACE } from '../../errors.ts';
import type { Explanation } from './explanation.ts';

const ARCHIVE = 'Start the follower. If it is running, remove the cause of its alarms.';

/** The findings about backups, archives and standbys. */
export const BACKUP_FINDINGS = {
  ARCHIVE_GAP: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      'Restate: records were trimmed or lost before they were archived, so a range of moments cannot be restored.',
    summary: 'The record archive has a gap, so some moments cannot be restored.',
    remedy:
      'Keep the follower running, so that it takes a new base. The finding then becomes a note ' +
      'after a day.',
    weighs: 'note',
  },
  ARCHIVE_BEHIND: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning:
      'The archive is more than a minute behind the cluster. ' +
      'If you have stopped archiving on purpose, `vlog-dr backup --stop-following` ends the finding.',
    summary: 'The record archive is behind the cluster.',
    remedy: ARCHIVE,
    weighs: 'risk',
  },
  LOG_ROLLED_BACK: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'Restate: a log no longer has records that were archived. ' +
      'The cause is an older copy of a volume, a restore or an accepted loss.',
    summary: 'A log has gone back in time, and has lost acknowledged records.',
    remedy:
      'Restore the moment that the finding names. If you continue without those records, the finding ' +
      'becomes a note after a day.',
    weighs: 'note',
  },
  ARCHIVE_MISSING: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning:
      'Native: the backups have entries, but no moment. ' +
      'Restate: no follower archives a promoted or restored cluster, although its predecessor was archived.',
    summary: 'This cluster has no archive that a restore could use.',
    remedy: ARCHIVE,
  },
  ARCHIVE_DAMAGED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning:
      'An object of the archive is damaged or missing. ' +
      '`vlog-dr backups verify` shows the moments that remain.',
    summary: 'The record archive is damaged.',
    remedy:
      'Put the damaged object back from an earlier version or a replica of the bucket. Otherwise the ' +
      'finding ends when the affected moments expire.',
    weighs: 'risk',
  },
  ARCHIVE_WITHOUT_BASE: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: no base precedes the newest archived records, so they cannot be restored yet.',
    summary: 'The newest archived records have no base to restore from.',
    remedy: ARCHIVE,
    weighs: 'risk',
  },
  RESTORE_POINT_DAMAGED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'An object that the newest restore point needs is missing or damaged.',
    summary: 'The newest restore point is damaged.',
    remedy: 'Create a new point with `vlog-dr restore-point create`.',
  },
  TEST_RESTORE_FAILED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The last recorded test restore or its check command failed.',
    summary: 'The last test restore failed.',
    remedy:
      'Remove the cause of the failure, and record a new test with `vlog-dr backups test-restore`. Add `--check` if the failed test had it.',
  },
  TEST_RESTORE_OVERDUE: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The follower has missed at least two scheduled test restores.',
    summary: 'A test restore is overdue.',
    remedy: 'Record a new test with `vlog-dr backups test-restore`.',
  },
  RESTORE_TOO_SLOW: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: a restore is expected to take longer than `recoveryTimeObjective`.',
    summary: 'A restore would take longer than the recovery time objective.',
    remedy:
      'Set `partitionSnapshots`, and let the follower take a new base. If that is not enough, raise ' +
      '`recoveryTimeObjective`.',
  },
  SNAPSHOT_BROKEN: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A snapshot in the repository is damaged.',
    summary: 'A backup is damaged.',
    playbook: 'repository-lost',
    next: nextCommand('backups verify'),
    many: () => 'Some backups are damaged. Until intact ones are written, a recovery has less evidence.',
    remedy:
      'Run `vlog-dr backup`. If the finding remains, and the MetaStore is neither stale nor split, ' +
      'reconfigure the log to store a new version of the chain. The backup prints the command. ' +
      'For Restate, move the damaged object out of the repository, keep it, and back up again.',
    weighs: 'risk',
  },
  UNSIGNED_OBJECTS: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The repository holds objects that no trusted key has signed. They are ignored.',
    summary: 'The backup repository contains objects that no trusted key signed.',
    next: nextCommand('keys list'),
    remedy:
      'Give every writer the signing key. If the objects are your own, `vlog-dr keys revoke unsigned` shows ' +
      'how to keep them. Otherwise move them out of the repository, and change its credentials.',
    weighs: 'risk',
  },
  REPOSITORY_UNREACHABLE: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The repository cannot be read.',
    summary: 'The backup repository does not answer.',
    doNot: 'Do not create a new repository in its place.',
    playbook: 'repository-lost',
    next: nextCommand('doctor'),
    remedy:
      "Correct the repository's address, credentials or mount. If it is lost, configure a new one and back " +
      'up.',
    weighs: 'risk',
  },
  REPOSITORY_FULL: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'The repository can be read, but is full or over its quota.',
    summary: 'The backup repository is full.',
    doNot: 'Do not delete its files by hand.',
    remedy: FREE_SPACE,
    weighs: 'risk',
  },
  RESTORE_AVAILABLE: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning:
      'The cluster is unused, and the repository holds the data of an earlier cluster with the same name.',
    summary:
      'This cluster is unused, and the repository holds the data of an earlier one with the same name.',
    doNot: 'Do not start applications yet.',
    playbook: 'cluster-lost',
    remedy: 'Restore the earlier cluster. If you have started over on purpose, begin to use this one.',
  },
  CLUSTER_RECREATED: {
    severity: 'warning',
    engines: ['native'],
    meaning:
      'The backups of a native cluster began within the last week, after those of another cluster with the same name had ended.',
    summary: 'This cluster is new, and lacks the entries of an earlier one with the same name.',
    doNot: 'Do not let applications rely on its logs until you know that this was intended.',
    remedy: 'Restore the earlier cluster as the finding describes, or confirm that you have started over.',
  },
  BACKUP_MISSING: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'No repository is configured, or it has no snapshot of a log.',
    summary: 'A log has no backup.',
    onRestate: {
      summary: 'There is no backup of the metadata.',
    },
    next: nextCommand('backup'),
    many: ({ logs }) => `The repository holds no backup of the chains of ${logs}.`,
    remedy: 'Configure a repository, and run `vlog-dr backup`.',
    weighs: 'risk',
  },
  BACKUP_BEHIND: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The newest snapshot is older than the chain.',
    summary: 'The backup is older than the log.',
    onRestate: {
      summary: 'The backup is older than the metadata.',
    },
    next: nextCommand('backup'),
    many: ({ logs }) =>
      `The backups of ${logs} are older than the chains. ` +
      'A recovery from backups alone would miss the later changes.',
    remedy: 'Run `vlog-dr backup`, and keep a follower running.',
    weighs: 'risk',
  },
  SERVICES_MISSING: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'Restate: the partitions use other deployments or rules than the metadata store has, and ignore changes to them.',
    summary: 'The metadata store lacks deployments or rules that the partitions use.',
    remedy: 'Recover the deployments and rules with `vlog-dr rebuild-metastore --apply`.',
    weighs: 'risk',
  },
  SUBSCRIPTIONS_PAUSED: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: a recovery has paused Kafka subscriptions, and they were not resumed.',
    summary: 'Kafka subscriptions are paused.',
    remedy:
      'Rewind their groups as `vlog-dr restore --resume-subscriptions` shows, and repeat it with --apply.',
    weighs: 'risk',
  },
  STANDBY_OUTDATED: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'The archive no longer continues the records of the standby, which must be seeded again.',
    summary: 'The standby can no longer follow production, and must be seeded again.',
    remedy:
      'Empty the nodes of the standby. Its replicator then seeds it again. After a restore of production, first set the new `cluster.fingerprint`, and restart the replicator.',
  },
  STANDBY_DEGRADED: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'The standby is not seeded yet, is more than 30 seconds behind the archive, or lacks nodes or replicas.',
    summary: 'The standby is behind, or some of its nodes do not work.',
    remedy: 'Start every node of the standby and its replicator, and wait until it has caught up.',
  },
} satisfies Readonly<Record<string, Explanation>>;
