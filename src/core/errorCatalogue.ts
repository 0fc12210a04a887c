/** Exit codes. Scripts depend on them: see docs/reference/errors.md. */
export const EXIT = {
  done: 0,
  unexpected: 1,
  usage: 2,
  attention: 3,
  refused: 4,
  unreachable: 5,
  locked: 6,
  interrupted: 130,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/**
 * Every error that a user can see, with its permanent code, short title, exit code and default hint. The code
 * that throws may supply a more specific hint. Codes are never renamed or deleted.
 */
export const ERROR_CATALOGUE = {
  E_USAGE: {
    title: 'The command was not understood',
    exit: EXIT.usage,
    hint: 'See `vlog-dr COMMAND --help`.',
  },
  E_CONFIG: {
    title: 'The configuration is not usable',
    exit: EXIT.usage,
    hint: 'Correct the file named above.',
  },
  E_NO_INPUT: {
    title: 'An answer is needed, but prompting is not possible',
    exit: EXIT.usage,
    hint: 'Give the flag named above.',
  },
  E_UNKNOWN_LOG: {
    title: 'There is no such log',
    exit: EXIT.usage,
    hint: '`vlog-dr assess` lists the logs of the cluster.',
  },
  E_UNKNOWN_SERVER: {
    title: 'There is no such server',
    exit: EXIT.usage,
    hint: '`vlog-dr assess` lists the servers of the cluster.',
  },
  E_UNKNOWN_POINT: {
    title: 'There is no such restore point',
    exit: EXIT.usage,
    hint: '`vlog-dr restore-point list` lists the restore points.',
  },
  E_NOT_RESTORABLE: {
    title: 'The restore is not possible at present',
    exit: EXIT.refused,
    hint: 'Remove the cause named above, and plan again.',
  },
  E_RESTORING: {
    title: 'The cluster is being restored',
    exit: EXIT.locked,
    hint: 'Retry when the restore has finished. If it was interrupted, `vlog-dr assess` shows how to continue it.',
  },
  E_STANDBY: {
    title: 'The nodes are not a usable standby',
    exit: EXIT.refused,
    hint: 'Run `vlog-dr standby status` with the configuration of the standby.',
  },
  E_WRONG_CLUSTER: {
    title: 'The server or data belongs to another cluster',
    exit: EXIT.refused,
    hint:
      'Check `--config` and the addresses in it. If the cluster was restored, use its new configuration, which has a new `cluster.id`. ' +
      'If that restore was only a rehearsal, put the earlier id back, and run `vlog-dr backup --as-production`.',
  },
  E_METASTORE_SPLIT: {
    title: 'The MetaStore is split into several clusters',
    exit: EXIT.refused,
    hint:
      '`vlog-dr assess` lists the clusters. ' +
      'Stop the members of the outdated one, or remove their endpoints from the configuration.',
  },
  E_METASTORE_DIVERGED: {
    title: "The MetaStore's members hold different data",
    exit: EXIT.refused,
    hint: 'Run `vlog-dr assess`, which compares the members and names the next step.',
  },
  E_SERVER_ALIVE: {
    title: 'The server is running',
    exit: EXIT.refused,
    hint:
      'Run `vlog-dr doctor`, and correct the address, network path or credentials. ' +
      'To give the server up anyway, stop its process first.',
  },
  E_DENIED: {
    title: 'Access was denied',
    exit: EXIT.usage,
    hint: 'Check the credentials.',
  },
  E_BAD_PLAN: {
    title: 'The plan file cannot be used',
    exit: EXIT.usage,
    hint: 'Run the original command again to make a new plan.',
  },
  E_BAD_PLAYBOOK: {
    title: 'The playbook cannot be used',
    exit: EXIT.usage,
    hint: 'Correct the problems named above.',
  },
  E_PLAYBOOK_UNFIT: {
    title: 'The playbook does not fit the state of the cluster',
    exit: EXIT.refused,
    hint: '`vlog-dr guide` selects the right playbook.',
  },
  E_STEP_FAILED: {
    title: 'A step of the playbook failed',
    exit: EXIT.refused,
    hint: 'Remove the cause, and continue with `vlog-dr guide`.',
  },
  E_STEP_UNVERIFIED: {
    title: 'A manual step could not be confirmed',
    exit: EXIT.refused,
    hint: 'Complete the step, and continue with `vlog-dr guide`.',
  },
  E_BAD_JOURNAL: {
    title: 'The journal of a run cannot be read',
    exit: EXIT.refused,
    hint: 'Run the command again without resuming. It then plans from the current state.',
  },
  E_BAD_SNAPSHOT: {
    title: 'A snapshot is damaged or forged',
    exit: EXIT.refused,
    hint: '`vlog-dr backups verify` shows which snapshots are intact.',
  },
  E_BAD_DATA: {
    title: 'Log data in the repository is damaged',
    exit: EXIT.refused,
    hint: '`vlog-dr backups verify` reads all of it and names what is damaged.',
  },
  E_NO_INSTANT: {
    title: 'The logs could not all be paused at the same moment',
    exit: EXIT.refused,
    hint: 'Run the command again. Logs that were sealed resume automatically.',
  },
  E_SNAPSHOT_GAP: {
    title: 'An earlier version of the chain is not in the repository',
    exit: EXIT.refused,
    hint: 'Run `vlog-dr backup`: it adds the versions that the MetaStore still keeps, and marks the others.',
  },
  E_PLAN_OUT_OF_DATE: {
    title: 'The plan no longer holds',
    exit: EXIT.refused,
    hint: 'Make a new plan and review it. `vlog-dr assess` shows what is still needed.',
  },
  E_CONSENT_MISSING: {
    title: 'The plan needs explicit consent',
    exit: EXIT.refused,
    hint: 'Give the flag named above, after reading the plan.',
  },
  E_UNSEALABLE: {
    title: 'The loglet cannot be sealed',
    exit: EXIT.refused,
    hint: 'Bring back one of the sets of servers named above.',
  },
  E_CONTRADICTION: {
    title: 'The evidence contradicts itself',
    exit: EXIT.refused,
    hint: 'Nothing may be applied. Both sides are shown above.',
  },
  E_FORK: {
    title: 'Two control planes wrote different chains',
    exit: EXIT.refused,
    hint:
      'Decide which side is right, and keep it with `--choose-side`: ' +
      '`vlog-dr playbook run split-brain` guides you through it.',
  },
  E_STALE_REGISTER: {
    title: 'The MetaStore is out of date',
    exit: EXIT.refused,
    hint:
      'Run `vlog-dr rebuild-metastore --from-loglets` to update the register from ' +
      'the loglets and backups.',
  },
  E_STALE_GENERATION: {
    title: 'A later recovery has taken over this cluster',
    exit: EXIT.refused,
    hint:
      'Use the MetaStore of that recovery. ' +
      'If the recovery never wrote to one, run `vlog-dr rebuild-metastore --from-loglets`.',
  },
  E_FENCED: {
    title: 'The repository was fenced by a recovery',
    exit: EXIT.refused,
    hint: 'Use the MetaStore of that recovery.',
  },
  E_REPOSITORY_UNSAFE: {
    title: 'The repository lacks a required consistency guarantee',
    exit: EXIT.refused,
    hint: '`vlog-dr doctor` shows which guarantee is missing.',
  },
  E_REGISTER_TAKEN: {
    title: 'The register holds an unexpected value',
    exit: EXIT.refused,
    hint: 'Make a new plan. `vlog-dr assess` shows what the register holds.',
  },
  E_WRONG_REPOSITORY: {
    title: 'This is not the repository that the log requires',
    exit: EXIT.refused,
    hint:
      'Bring the required repository back, or correct its address. If it is permanently lost, ' +
      'run `vlog-dr rebuild-metastore --repository-destroyed --apply`, and then `vlog-dr backup`.',
  },
  E_METASTORE_LOST: {
    title: 'The MetaStore has no chain of this log',
    exit: EXIT.refused,
    hint: 'Run `vlog-dr rebuild-metastore --from-loglets`. Do not create the log again.',
  },
  E_METASTORE_UNAVAILABLE: {
    title: 'The MetaStore does not answer',
    exit: EXIT.unreachable,
    hint:
      'Try again when the MetaStore answers. Until then, no log can be restored or reconfigured, ' +
      'and only logs that are already open accept appends.',
  },
  E_REPOSITORY_UNAVAILABLE: {
    title: 'The repository cannot be used',
    exit: EXIT.unreachable,
    hint:
      '`vlog-dr doctor` checks its address and credentials. ' +
      'If it is permanently lost, run `vlog-dr playbook run repository-lost`.',
  },
  E_UNREACHABLE: {
    title: 'Not enough servers answer',
    exit: EXIT.unreachable,
    hint: 'Start the servers named above, or plan without them.',
  },
  E_NODE_CONTROL: {
    title: 'A node could not be stopped, changed or started',
    exit: EXIT.unreachable,
    hint:
      'Fix the cause, and then resume the run or repeat the command. ' +
      '`vlog-dr doctor` checks the access to every node.',
  },
  E_OUTCOME_UNKNOWN: {
    title: 'The outcome of the request is unknown',
    exit: EXIT.attention,
    hint: 'Check whether the request took effect before you retry it.',
  },
  E_APPEND_FAILED: {
    title: 'The entries were not appended',
    exit: EXIT.unreachable,
    hint: '`vlog-dr assess` says what is wrong with the log.',
  },
  E_TRIMMED: {
    title: 'Those positions were trimmed',
    exit: EXIT.refused,
    hint: 'Start reading at the trim point.',
  },
  E_READER_DIVERGED: {
    title: 'The reader has seen entries that a recovery gave up',
    exit: EXIT.refused,
    hint: 'Discard the state that was built from those entries, and read the log again.',
  },
  E_POSITIONS_LOST: {
    title: 'Positions cannot be read from any server',
    exit: EXIT.refused,
    hint: '`vlog-dr verify` lists what is missing and which servers may have it.',
  },
  E_CORRUPT: {
    title: 'Stored bytes are damaged',
    exit: EXIT.refused,
    hint: '`vlog-dr repair` restores them from other copies.',
  },
  E_FROZEN: {
    title: 'Trimming and garbage collection are suspended',
    exit: EXIT.refused,
    hint: 'Run `vlog-dr verify --apply` first, because a recovery has not been verified yet.',
  },
  E_NO_ADMISSIBLE_NODESET: {
    title: 'The reachable servers cannot form a valid nodeset',
    exit: EXIT.unreachable,
    hint: 'Start more servers. If one has a new disk, then run `vlog-dr admit --all --apply`.',
  },
  E_WRONG_STORE: {
    title: 'The store belongs to another server or cluster',
    exit: EXIT.refused,
    hint: 'Give this server its own data directory.',
  },
  E_NOT_ADMISSIBLE: {
    title: 'The store may not join the cluster',
    exit: EXIT.refused,
    hint: 'Remove the cause named above, and plan again.',
  },
  E_STILL_NEEDED: {
    title: 'The server is still needed',
    exit: EXIT.refused,
    hint:
      'Complete the steps named above, and plan again. ' +
      'If the server and all its disks are lost, retire it with --destroyed.',
  },
  E_STORE_LOCKED: {
    title: 'Another process uses this store',
    exit: EXIT.locked,
    hint: 'Stop that process first.',
  },
  E_STORE_UNFORMATTED: {
    title: 'The store is not formatted',
    exit: EXIT.usage,
    hint: 'Start the server with `--format` once.',
  },
  E_LOCKED: { title: 'Another run holds the lock', exit: EXIT.locked, hint: '`vlog-dr runs list` shows it.' },
  E_DISK: {
    title: 'A file could not be written',
    exit: EXIT.unexpected,
    hint: 'Check free space and permissions.',
  },
  E_SERVER_FULL: {
    title: 'The disk of a LogServer is full',
    exit: EXIT.unreachable,
    hint: 'Enlarge that disk or free space on it, and run the command again.',
  },
  E_EXISTS: {
    title: 'The name is already in use',
    exit: EXIT.refused,
    hint: 'Choose another name; nothing was overwritten.',
  },
  E_VERIFY_FAILED: { title: 'The check found losses', exit: EXIT.refused, hint: 'The list is above.' },
  E_DRILL_FAILED: {
    title: 'The drill failed',
    exit: EXIT.refused,
    hint: 'Run the drill with `--keep`, and inspect its directory.',
  },
  E_PROGRAM_MISSING: {
    title: 'A required program is not installed',
    exit: EXIT.usage,
    hint: 'Install it and run the command again.',
  },
  E_VERSION_TOO_OLD: {
    title: 'The version of the server does not support this operation',
    exit: EXIT.refused,
    hint: 'Upgrade it, and run the command again.',
  },
  E_UNKNOWN_VERSION: {
    title: 'The data was written by another version of vlog-dr',
    exit: EXIT.refused,
    hint: 'Run the version that wrote it, or a later one. The data is intact: do not delete or format it.',
  },
  E_NEEDS_TLS: {
    title: 'A non-loopback address requires TLS and tokens',
    exit: EXIT.usage,
    hint: 'Give certificates and a token file, or listen on loopback.',
  },
  E_INTERRUPTED: {
    title: 'Interrupted',
    exit: EXIT.interrupted,
    hint: 'It is safe to run the command again.',
  },
  E_CHAIN_TOO_LARGE: {
    title: 'The chain does not fit into the MetaStore',
    exit: EXIT.refused,
    hint:
      'Raise the limit or move to another MetaStore; both keep every entry. ' +
      'Trimming (`vlog-dr log trim --help`) also makes room, but deletes entries.',
  },
  E_UNEXPECTED: {
    title: 'An unexpected error occurred',
    exit: EXIT.unexpected,
    hint: 'Run the command again with --verbose, and report the error.',
  },
} as const satisfies Record<string, { title: string; exit: ExitCode; hint: string }>;

export type ErrorCode = keyof typeof ERROR_CATALOGUE;
