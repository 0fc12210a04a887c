import { STANDBY_ALARMS } from '../../../src/core/restate/standby/standbyHealth.ts';
import { ALARM_KINDS, type AlarmKind } from '../../../src/engines/common/follow/status.ts';
import { code, codeBlock, list, page } from './markdown.ts';

/** The cause of each alarm, followed by what the process does and what the operator should do. */
const OF_FOLLOWER: Readonly<Record<AlarmKind, string>> = {
  lost: 'A register that held a chain is empty. **Do not create the log again.** Run `vlog-dr rebuild-metastore --from-loglets`.',
  backwards:
    "A register is older than the repository or this machine's cached chain, probably because an old MetaStore was restored. " +
    'The old value is not backed up. Run `vlog-dr assess` before you change anything.',
  diverged:
    'A chain does not extend the backed-up one, so two control planes may be running. Both chains are kept, the new one under `divergent/`.',
  fenced: 'A recovery has replaced the MetaStore that this follower reads, and has closed its generation.',
  gap:
    'The MetaStore has compacted versions that were not backed up, and that cannot be reconstructed from the LogServers. ' +
    'They are recorded as a gap, and reported once.',
  repositoryFailing:
    'Three consecutive requests to the repository failed, timed out or were denied. ' +
    'The follower retries at the next poll, and holds one version of each log in memory.',
  repositoryUnsafe:
    'The bucket failed the probe at startup, which tests create-if-absent, reading and listing after a write, and the encryption setting. ' +
    'The backups stay valid, but a recovery cannot use the bucket as a fence. This alarm does not affect `/health`.',
  twoWriters: 'A document was written twice, so the bucket does not enforce create-if-absent.',
  metaStoreFailing:
    "The registers cannot be read, or the endpoints of a native cluster's MetaStore belong to different clusters. The follower retries. On Restate it backs up the nodes' caches instead, which lack the leader epochs and the rules.",
  metaStoreDegraded:
    'The MetaStore of a native cluster is not fully healthy, for example because a member does not answer. This alarm does not affect `/health`.',
  criticalFinding:
    'Two consecutive assessments failed, or reported the same critical [finding](findings.md). ' +
    'If they name different servers, as during a rolling restart, a third must report it too. ' +
    'Run `vlog-dr guide`. ' +
    "Each finding raises a separate alarm, and a webhook receives the finding's code. " +
    'This alarm does not affect `/health`.',
  configNotLoaded:
    'The follower cannot use [an edit of its configuration](../follower.md#editing-the-configuration), and continues with the previous one. ' +
    'The message gives the reason. This alarm does not affect `/health`.',
  configOutdated:
    'The cluster differs from the configuration, or an earlier MetaStore is still running, so a recovery could miss data. ' +
    'The message says what to change. This alarm does not affect `/health`.',
  wrongCluster: 'The Restate metadata store belongs to another cluster. Nothing is written.',
  restorePointFailing:
    'A scheduled restore point could not be created. The follower retries within a minute.',
  archiveGap:
    'Entries were trimmed or lost before they were archived. On a native cluster, the next complete moment clears the alarm. ' +
    'On Restate, the follower begins a new [span](../restate/backups.md#the-archive) and takes a base, which clears the alarm.',
  archiveBehind:
    'The archive is more than a minute behind. The message gives the cause, such as an unreadable log. ' +
    'Incomplete moments do not clear the alarm, which names the logs that they do not protect.',
  archiveFailing:
    'Entries cannot be read from any node, or cannot be written to the repository. The follower retries every second.',
  baseFailing:
    'A base of Restate could not be taken. The follower retries after 5 seconds, and then less often.',
  restoreTooSlow:
    'A restore is expected to exceed the [recovery time objective](../restate/backups.md#limiting-the-restore-time). ' +
    'Follow the advice in the message. This alarm does not affect `/health`.',
  rolledBack:
    'A log has lost archived entries, usually because a disk was replaced by an older copy. ' +
    'Run `vlog-dr assess`. ' +
    'On a native cluster, no moments are archived until you have resolved its finding. ' +
    'On Restate, the follower continues in a new span, and the alarm lasts 15 minutes without affecting `/health`.',
  clockSkew:
    "This machine's clock is more than 5 seconds away from those of Restate's nodes, or of a native cluster's repository. " +
    'Correct the wrong clock. ' +
    "The archive does not use this machine's time, so this alarm does not affect `/health`.",
  backupDamaged:
    'An object that the newest backup needs is missing or damaged. ' +
    'The follower [replaces it](../follower.md#replacing-lost-objects) if it can. Otherwise run `vlog-dr assess`.',
  olderBackupDamaged:
    'An object that only older backups need is missing or damaged. ' +
    'It is reported once, and replaced if possible. Run `vlog-dr backups verify`.',
  verifyFailing:
    'Three consecutive checks of the repository failed, or the last check of a stopping follower did. It is unknown whether the backups can be restored. A running follower keeps trying.',
  testRestoreFailing:
    'The last [test restore](../checks.md#scheduled-test-restores) failed. The follower repeats it within an hour.',
  lockFailing:
    'The [Object Lock](repository.md#object-lock) of an object that the newest backup needs cannot be extended. The follower retries every minute.',
  replaced:
    'A [standby](../restate/standby.md#if-the-old-cluster-returns) was promoted in place of this Restate cluster, ' +
    'and the follower has stopped writing. Stop the old nodes and this follower. ' +
    "On a native cluster, a restore has [replaced](../native/rehearsals.md) the cluster, or has given it an id that the follower's configuration lacks.",
};

const OF_STANDBY: Readonly<Record<(typeof STANDBY_ALARMS)[number], string>> = {
  seedAgain:
    'The standby can never catch up, or may have applied records incorrectly. [Seed it again](../restate/standby.md#seeding-again).',
  promotionUnfinished: 'A promotion or a switchover is running, or was interrupted.',
  productionSilent: 'The archive has not grown for 15 seconds. Check production and its follower.',
  repositoryFailing: 'The repository cannot be read.',
  standbyBehind: 'The standby is not seeded yet, or is more than 30 seconds behind the archive.',
  standbyDegraded: 'Nodes or replicas of the standby do not work.',
  standbyFailing: 'Records cannot be read or stored. The message names any damaged object.',
  trimFailing: 'Partition snapshots or trims keep failing, so the disks fill up.',
  standbyUnfit:
    'The standby is older than production, or lacks one of its features or [settings](../restate/standby.md#version-and-settings).',
};

const INTRODUCTION = `The follower (\`backup --follow\`) and the replicator (\`standby follow\`) print each alarm when it is raised and when it clears.
Their [metrics](metrics.md) count the active ones. The names are permanent.`;

const WEBHOOKS = `With \`--webhook-file FILE\`, each alarm is posted to the URL in that file. \`assess --watch\` has the same option. The URL may be a
secret, so no flag accepts it directly and no message repeats it. Chat services can display the \`text\` field as it is.`;

const MESSAGE =
  '{"schemaVersion": 1, "cluster": "orders", "event": "alarm", "code": "lost", "logId": "7", "text": "orders: The register of log 7 is empty, …", "at": 1767225600000}';

const DELIVERY = `When the alarm ends, a second message has \`"event": "cleared"\`. Each message is attempted five times, and a failure is reported on
stderr. Delivery is not guaranteed, so use the heartbeat and the [alert rules](../../deploy/backup-alerts.yaml) for alarms that you must not miss.`;

export function alarmsPage(): string {
  return page('Alarms', 'the lists of alarms in src/ and test/support/reference/alarms.ts', [
    INTRODUCTION,
    '## The follower',
    listAlarms(ALARM_KINDS, OF_FOLLOWER),
    '## The standby',
    listAlarms(STANDBY_ALARMS, OF_STANDBY),
    '## Webhooks',
    WEBHOOKS,
    codeBlock('json', [MESSAGE]),
    DELIVERY,
  ]);
}

function listAlarms(kinds: readonly string[], meanings: Readonly<Record<string, string>>): string {
  const missing = kinds.filter((kind) => meanings[kind] === undefined);
  if (missing.length > 0)
    throw new Error(
      `Describe ${missing.join(', ')} in test/support/reference/alarms.ts, then run \`npm run docs\`.`,
    );
  return list(kinds.map((kind) => `${code(kind)}: ${meanings[kind]}`));
}
