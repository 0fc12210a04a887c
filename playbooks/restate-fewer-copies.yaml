schemaVersion: 1
id: restate-fewer-copies
title: "Restate: restore the number of copies after losing nodes"
symptom: Some nodes have permanently lost their data, and records have fewer copies than before.
severity: warning
drivers: [restate]
minutes: { least: 2, most: 60 }
appliesWhen:
  finding: SEGMENT_UNDER_REPLICATED
  metaStore: [ok, degraded]
  writable: true
  not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] }
now: >-
  Calls are answered, and nothing is missing apart from losses that you have already accepted. Losing another node may
  destroy the only copy of some records.
doNot:
  - command: restatectl config set --log-replication 2, before partitions have snapshots
    because: >-
      partitions would move to the new nodes immediately, read their logs from the start, and stop permanently at the first
      lost or trimmed record.
  - command: starting a new node under the name of a lost one
    because: >-
      Restate would mistake it for the old node and stop it. To reuse the name, give it to the `--rejoin` option of `repair` instead.
steps:
  - do: decide
    id: nodes
    phase: activation
    title: Replace the lost nodes
    why: >-
      The extra copies need new nodes. A node with a new name and an empty directory joins by itself, and the next step gives it
      its copies.
    question: Has every lost node been replaced by a running one?
    options:
      - id: started
        title: Yes
        consequence: The copies are created now. Calls continue in the meantime.
      - id: later
        title: Not yet
        consequence: Nothing is changed. New records still get fewer copies.
        recommendedWhen: { repairable: false }
        stop: >-
          Nothing was changed. Start new nodes with the same cluster-name and metadata settings as the others, and run this
          playbook again.
    recommended: started
  - do: run
    id: copies
    phase: reconstitution
    title: Create the copies
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: >-
      A snapshot of each partition is taken first, so that new nodes can start from it without the lost records. Restate's
      replication setting is then raised, and Restate creates the copies.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] } }
    verify: { writable: true, not: { finding: SEGMENT_UNDER_REPLICATED } }
    ifItFails: No data is lost. The cluster continues with its current copies.
    undo: This cannot be undone. It adds copies, and trims records that the snapshots have made unnecessary.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the metadata
    when: { finding: BACKUP_BEHIND }
    why: A later recovery needs a backup that includes the new nodes.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
