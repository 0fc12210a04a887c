schemaVersion: 1
id: test-restore
title: Planned - the monthly test restore
symptom: Nothing is wrong, and you want to confirm that the backups can be restored.
severity: planned
drivers: [native]
minutes: { least: 1, most: 30 }
appliesWhen: { backup: some, metaStore: [ok, degraded] }
now: >-
  The cluster is not changed. The newest backup is restored into a temporary cluster, and compared with the live one.
doNot:
  - command: testing a restore on the live MetaStore
    because: an old register hides the log's newest entries. Use the temporary cluster instead.
  - command: only checking that backups exist
    because: only a restore shows that a backup is usable.
steps:
  - do: run
    id: sound
    phase: activation
    title: Check every backup
    why: >-
      This reads the backed-up entries and all snapshots, checks their digests and links, looks for missing versions, and
      compares the newest snapshot with the MetaStore.
    command: backups verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the damaged objects. Continue with the playbook repository-lost.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: restore
    phase: recovery
    title: Restore the newest backup into a temporary cluster
    why: >-
      Every entry is restored and read back. A real recovery would take at least as long as this step.
    command: backups test-restore
    exits: [0]
    ifItFails: Nothing was changed. The backups could not be restored. Run `vlog-dr backup`, and test again.
    undo: There is nothing to undo. The temporary cluster is deleted.
  - do: run
    id: read
    phase: reconstitution
    title: Read the entries on the LogServers
    why: A bad disk of a LogServer is only found by reading it.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - Keep the report (`vlog-dr playbook report ID`) as the record of this month's test.
