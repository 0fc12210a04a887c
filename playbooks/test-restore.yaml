schemaVersion: 1
id: test-restore
title: Planned - the monthly test restore
symptom: Nothing is wrong, and you want to confirm that the backups can be restored.
severity: planned
drivers: [native]
minutes: { least: 1, most: 30 }
appliesWhen: { backup: some, metaStore: [ok, degraded] }
now: >-
  The cluster is not changed. The newest snapshots are restored into a temporary MetaStore, and compared with the live
  cluster.
doNot:
  - command: testing a restore on the live MetaStore
    because: an old register hides the log's newest entries. Use the temporary MetaStore instead.
  - command: only checking that backups exist
    because: only a restore shows that a snapshot is usable.
steps:
  - do: run
    id: sound
    phase: activation
    title: Check every snapshot
    why: >-
      This checks the digests and links of all snapshots, looks for missing versions, and compares the newest snapshot with
      the MetaStore.
    command: backups verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the damaged snapshots. Continue with the playbook repository-lost.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: restore
    phase: recovery
    title: Restore the newest snapshots into a temporary MetaStore
    why: >-
      Each snapshot is restored, read back, and compared with the live register and the LogServers. A real recovery would
      take at least as long as this step.
    command: backups test-restore
    exits: [0, 3]
    ifItFails: Nothing was changed. The backups could not be restored. Continue with the playbook repository-lost.
    undo: There is nothing to undo. The temporary MetaStore is deleted.
  - do: run
    id: read
    phase: reconstitution
    title: Read the entries on the LogServers
    why: Snapshots contain only the chains. The entries are on the LogServers, and a bad disk is only found by reading it.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - Keep the report (`vlog-dr playbook report ID`) as the record of this month's test.
