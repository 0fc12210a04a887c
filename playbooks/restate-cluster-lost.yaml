schemaVersion: 1
id: restate-cluster-lost
title: "Restate: all nodes are lost - restore them from copies of their volumes"
symptom: >-
  All Restate nodes and their disks are lost. You have copies of their volumes, and the repository with its restore points.
severity: planned
drivers: [restate]
minutes: { least: 5, most: 240 }
appliesWhen:
  finding: METASTORE_LOST
  any: [{ finding: SERVER_UNREACHABLE }]
  remembered: false
  not: { finding: WRONG_CLUSTER }
now: >-
  The copies were taken at different moments, so they are inconsistent with each other. A restore point makes them
  consistent, because it records where every log ended at one moment. Records written after the point are lost.
doNot:
  - command: starting a node from its copy
    because: it would resume from the metadata in the copy and write to the logs.
  - command: restatectl provision
    because: it creates a different cluster on top of your logs, and reassigns the node ids.
  - command: wiping an old disk, or deleting an older copy
    because: >-
      if most of the old disks exist, using them loses nothing. You may also need another copy if one turns out to be
      unsuitable.
steps:
  - do: decide
    id: disks
    phase: activation
    title: Look for the old disks
    why: A restore point is older than the last call. Restarting the nodes with their old disks would lose nothing.
    question: Which data of the nodes do you have?
    options:
      - id: copies
        title: Copies of their volumes, restored to the nodes' data directories, with no node started yet
        consequence: >-
          The cluster is restored to a restore point, and later work is lost. A copy may be missing if your replication
          allows it.
      - id: elsewhere
        title: Copies of their volumes, not yet restored to the data directories
        consequence: Nothing is restored now.
        stop: >-
          Nothing was changed. Restore each copy to its node's data directory (`dataDir` in `nodes`), start no node, and run
          this playbook again.
      - id: perhaps
        title: Some of the original disks, or it is not known yet
        consequence: Nothing is restored now.
        stop: Nothing was changed. Start the nodes with their old disks, and run the guide to see what they hold.
    recommended: perhaps
  - do: manual
    id: empty-etcd
    phase: activation
    title: Start an empty etcd on every address
    when: { finding: METASTORE_UNREACHABLE }
    why: >-
      Nodes crash if etcd is unreachable. The old etcd data cannot be used, because it dates from a different moment than
      the restore point.
    instruction: |
      Stop etcd on every host first, including any member that has survived.
      On each host, move the old data directory away and keep it.
      Start etcd on all hosts at once, with an empty directory that its user owns
      and the same client and peer addresses, as a new cluster (--initial-cluster-state new).
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed.
    undo: Stop the empty etcd.
  - do: run
    id: points
    phase: activation
    title: List the restore points
    why: Each point is one moment of the whole cluster. Choose the newest point that is older than every copy.
    command: restore-point list
    ifItFails: Nothing was changed. Check the repository's address and credentials.
    undo: There is nothing to undo, because this step only reads.
  - do: ask
    id: point
    phase: recovery
    title: Choose a restore point
    why: A copy that was taken before the point lacks some records. The restore detects this before it writes anything.
    question: Which restore point (a name, an id, or latest)?
    of: text
  - do: run
    id: restore
    phase: recovery
    title: Restore all nodes to that point
    why: >-
      The nodes are started, but accept no records yet. Once their logs are confirmed to hold every record up to the point,
      each log is ended there and continues in a new segment. The partitions then replay their logs.
    command: restore --to ${point}
    needs: { finding: METASTORE_LOST, not: { finding: WRONG_CLUSTER } }
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: >-
      Nothing was deleted. If the output says that copies lack records, nothing was written either; use another copy, or run
      this playbook again with an earlier point. Otherwise resume the playbook.
    undo: Stop all nodes, and restore the copies again.
  - do: run
    id: verify
    phase: reconstitution
    title: Compare the chains with the log-servers
    why: >-
      This checks that the log-servers have every segment's records, that every node has the new metadata, and that every
      partition has a leader.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output names the segments and nodes that disagree.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new metadata
    when: { finding: BACKUP_BEHIND }
    why: The repository has only the metadata from before this recovery. A later recovery will need the new version.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - Inform callers that their work after the restore point is lost. Calls with an idempotency key can safely be repeated.
  - Deployments that were removed after the point are registered again, and must be reachable.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
  - Create restore points regularly, and copy the volumes after each one. See docs/restate/backups.md.
