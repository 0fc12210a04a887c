schemaVersion: 1
id: restate-fewer-copies
title: "Restate: after lost nodes, back to the old number of copies"
symptom: >
  The cluster goes on without nodes that are gone for good, and what is new has fewer copies than before.
severity: warning
drivers: [restate]
minutes: { least: 2, most: 60 }
appliesWhen:
  finding: SEGMENT_UNDER_REPLICATED
  metaStore: [ok, degraded]
  writable: true
  not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] }
now: >
  Calls are answered, and nothing is missing that was not given up before. The next lost node may take the only copy with it.
doNot:
  - command: restatectl config set --log-replication 2, before partitions have snapshots
    because: >
      partitions move to new nodes at once, read their logs from the beginning, and stop for good before the first record that is
      lost or trimmed.
  - command: starting a new node under the name of a lost one
    because: Restate takes it for the old one, finds that its records are gone, and stops it.
steps:
  - do: decide
    id: nodes
    phase: activation
    title: New nodes in the place of the lost ones
    why: Copies need nodes to lie on. A new one joins by itself, and the next step gives it its copies.
    question: Have new nodes been started, each with a new name and an empty directory?
    options:
      - id: started
        title: Yes
        consequence: The copies are made now. Calls go on meanwhile.
      - id: later
        title: Not yet
        consequence: Nothing is changed. What is new goes on with fewer copies.
        stop: Nothing was changed. Start new nodes, with the cluster-name and the metadata settings of the others, then begin again.
    recommended: started
  - do: run
    id: copies
    phase: reconstitution
    title: Make the copies
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: >
      Each partition is put into the snapshot repository first: new nodes begin there, and need none of the records that are gone.
      Then Restate is told how many copies there are to be, and makes them.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] } }
    verify: { writable: true, not: { finding: SEGMENT_UNDER_REPLICATED } }
    ifItFails: Nothing is lost by it. The cluster goes on with the copies that it has.
    undo: Not possible. It adds copies, and trims records that the snapshots have made needless.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the map up
    when: { finding: BACKUP_BEHIND }
    why: The next disaster must find the new nodes in it.
    command: backup
    ifItFails: The cluster works. A recovery knows less until a backup is written.
    undo: Nothing to undo, it only adds a backup.
