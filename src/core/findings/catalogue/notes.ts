import type { Explanation } from './explanation.ts';

/** The findings that usually need no action. */
export const NOTES = {
  STANDBY: {
    severity: 'info',
    engines: ['restate'],
    meaning: 'The nodes are a warm standby, so they have no leaders and no deployments.',
    summary: 'These nodes are a standby.',
  },
  LATER_ENTRIES_NOT_EXPORTED: {
    severity: 'info',
    engines: ['native'],
    meaning:
      'The cluster was restored within the last week, and the backed-up entries after the restored moment have not been exported.',
    summary: 'The repository holds entries that the restore has left out.',
  },
  SERVICES_NONE: {
    severity: 'info',
    engines: ['restate'],
    meaning: 'Restate: no service is registered.',
    summary: 'No service is registered.',
  },
  PARTITIONS_NOT_CALLED: {
    severity: 'info',
    engines: ['restate'],
    meaning:
      'Restate: partitions could not be tested with a call, usually because this machine cannot use the admin API.',
    summary: 'The partitions could not be called.',
  },
  SNAPSHOT_REPOSITORY_NONE: {
    severity: 'info',
    engines: ['restate'],
    meaning: 'Restate: no repository for partition snapshots is configured.',
    summary: 'The partitions have no snapshot repository.',
  },
  PARTITION_SNAPSHOTS_UNCHECKED: {
    severity: 'info',
    engines: ['restate'],
    meaning:
      'Restate: the partition snapshots were not examined, ' +
      'because `partitionSnapshots` is not configured or cannot be read.',
    summary: 'The partition snapshots could not be examined.',
    remedy: 'Correct `partitionSnapshots` and its credentials in the configuration.',
  },
  LOG_NOT_EXAMINED: {
    severity: 'info',
    engines: ['native', 'restate'],
    meaning:
      'On Restate, a log uses an unreplicated loglet, whose records vlog-dr cannot examine or recover. ' +
      'On a native cluster, a sequencer did not report whether it reaches its members, so appends may fail. ' +
      'That is a warning.',
    summary: 'A log could not be examined.',
    remedy: 'Check the load of the servers that did not answer, and the network path to them.',
  },
  ADDRESS_OUTDATED: {
    severity: 'info',
    engines: ['restate'],
    meaning: 'Restate: the configuration lists the address of a node that has moved or was removed.',
    summary: 'The configuration lists an address that is no longer used by any node.',
  },
  LOSS_RECORDED: {
    severity: 'info',
    engines: ['native'],
    meaning: 'A loss was accepted in this log, so acknowledged entries may be missing.',
    summary: 'A loss was accepted earlier.',
    many: ({ logs }) => `Losses were accepted in ${logs}: acknowledged entries may be missing.`,
    weighs: 'note',
  },
  ORPHAN: {
    severity: 'info',
    engines: ['native'],
    meaning: 'A loglet was created but never used.',
    summary: 'A loglet was provisioned but never used.',
    many: ({ logs }) => `Loglets were provisioned for ${logs}, but never used.`,
  },
  ABANDONED: {
    severity: 'info',
    engines: ['native'],
    meaning:
      'A recovery left a loglet out of the chain. ' +
      'The finding is a warning if that loglet holds acknowledged entries.',
    summary: 'A recovery left a loglet out.',
    many: ({ logs }) =>
      `Recoveries left loglets of ${logs} out. \`vlog-dr assess --verbose\` names them, ` +
      'and says whether they hold entries that are missing from the log.',
    remedy: 'Save the entries with `log export`, deal with them, and record that with `log dismiss`.',
  },
} satisfies Readonly<Record<string, Explanation>>;
