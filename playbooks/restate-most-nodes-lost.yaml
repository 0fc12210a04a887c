schemaVersion: 1
id: restate-most-nodes-lost
title: "Restate: most nodes are lost, and the archive is current"
symptom: >-
  The logs accept no records, because so many nodes are unreachable or empty that the others cannot seal them. The archive has
  almost everything that the surviving nodes have.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 240 }
appliesWhen:
  finding: RESTORE_ADVISED
  not: { finding: WRONG_CLUSTER }
now: >-
  Nothing is lost while the disks of the missing nodes exist. Without them, the last moments of work are lost in either
  recovery. A restore returns one consistent moment. A rebuild takes each partition back to a different moment, so calls may
  run twice, and a partition may stop permanently.
doNot:
  - command: restarting a surviving node
    because: its newest records are read by the chains, whose last version may exist only in its memory.
  - command: restatectl provision
    because: it creates a different cluster on top of your logs.
  - command: deleting a node's data directory
    because: this playbook moves the data aside instead, so that you can return to it.
steps:
  - do: decide
    id: logs
    phase: activation
    title: Are the missing nodes really lost?
    why: If they return with their log-stores, nothing is lost, and no recovery of the logs is needed.
    question: Can the missing nodes be started again with their log-stores?
    show: servers
    options:
      - id: return
        title: Yes, or perhaps
        consequence: Nothing is changed now.
        stop: Nothing was changed. Start the nodes with their directories, and run `vlog-dr guide` again.
      - id: gone
        title: No, their disks are permanently lost
        consequence: You choose between a restore and a rebuild. Each shows its plan before it changes anything.
    recommended: return
  - do: decide
    id: way
    phase: activation
    title: Restore or rebuild
    why: >-
      Both lose about the same work. A restore needs empty nodes, which may be the survivors, and takes longer the more state
      the cluster has.
    question: How do you want to recover?
    options:
      - id: restore
        title: Restore the cluster from the archive
        consequence: >-
          The surviving nodes add their newest records to the archive, and their data is moved aside. They must have
          auto-provision = false when they restart. The cluster is then restored to one consistent moment.
      - id: rebuild
        title: Rebuild the cluster on the surviving nodes
        consequence: >-
          Every log continues without the lost nodes. Calls that were under way may run twice, and may stop a partition, which
          only a restore can then revive.
    recommended: restore
  - do: run
    id: empty
    phase: recovery
    title: Save what the survivors have, and move their data aside
    when: { answer: { way: restore }, not: { finding: CLUSTER_LOST } }
    why: A restore never overwrites a node. The plan first checks that the repository has everything that the restore needs.
    command: empty-nodes
    needs: { finding: RESTORE_ADVISED }
    consents:
      set-aside: >-
        The node is stopped, and its data is moved into a subdirectory. Nothing is deleted, but the restored cluster will not
        have the last moments of work that only this node holds.
      accept-loss: >-
        The plan lists records that cannot be archived. The restored cluster will not have their work, even if it was
        acknowledged. Only the missing nodes may have all of it.
    exits: [0, 3]
    ifItFails: Nothing was deleted. Do what the output says, and run the guide again.
    undo: >-
      Stop the nodes. In the directory of each, replace everything else with the contents of data.RUN.old, including the hidden
      files. If it has a replicated-metadata-server.RUN.old, keep that, and put it in place of replicated-metadata-server.
  - do: manual
    id: started
    phase: recovery
    title: Start the emptied nodes with an empty metadata store
    when: { answer: { way: restore }, not: { metaStoreKind: restate } }
    why: A restore creates a new cluster, so it cannot use the metadata of the old one.
    instruction: |
      Give the nodes an empty etcd, or an empty location for the metadata in the bucket. Keep the old metadata.
      Then start the nodes with auto-provision = false.
    check: { finding: CLUSTER_LOST, not: { finding: [NODES_NOT_EMPTY, METASTORE_UNREACHABLE] } }
    ifItFails: Nothing was deleted.
    undo: Stop the nodes, and give them the old metadata store and their old data again.
  - do: decide
    id: nodes
    phase: recovery
    title: Choose the nodes of the new cluster
    when: { answer: { way: restore } }
    why: >-
      The restore uses every empty node that answers. On fewer nodes than before it keeps fewer copies, until you add nodes and
      run `vlog-dr repair`.
    question: Restore onto the nodes that answer now?
    show: servers
    options:
      - id: now
        title: Yes
        consequence: The playbook shows the plan of the restore, with its moment and its number of copies.
      - id: later
        title: No, more nodes will be started first
        consequence: Nothing is restored now.
        stop: >-
          Start the other nodes with empty directories and auto-provision = false, and list them in the configuration. Then run
          `vlog-dr guide` again.
    recommended: now
  - do: run
    id: restore
    phase: recovery
    title: Restore the cluster onto the empty nodes
    when: { answer: { way: restore } }
    why: >-
      The nodes load the snapshots, and apply the records up to the latest cut that is proven to be consistent. The cluster gets
      a new fingerprint, so its backups cannot mix with the old ones.
    command: restore --to latest --nearest-proven --from repository
    needs: { finding: CLUSTER_LOST, not: { finding: NODES_NOT_EMPTY } }
    verify: { logs: some, writable: true, not: { finding: [CLUSTER_LOST, METASTORE_LOST] } }
    ifItFails: Nothing was deleted. If the output names a damaged object, restore the moment that it suggests. Otherwise resume the playbook.
    undo: Stop the nodes, and delete their new data.
  - do: run
    id: store
    phase: recovery
    title: Give the restarted nodes a metadata store
    when: { answer: { way: rebuild }, finding: METASTORE_LOST, remembered: false }
    why: A node reports the state of its partitions only after it has joined. The logs accept no records until the next step.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, not: { finding: WRONG_CLUSTER } }
    consents:
      accept-loss: Records that exist only on unreachable log-servers are given up, even if they were acknowledged.
      accept-unproven: Part of the plan could not be proven. The plan says which part, and which source would supply it.
      old-metastore-destroyed: You confirm that no unreachable node will return with its part of the old metadata store.
    verify: { not: { finding: METASTORE_LOST } }
    ifItFails: No record was changed. Resume the playbook to continue from where it stopped.
    undo: Stop the nodes. In the directory of each, put replicated-metadata-server.RUN.old in place of replicated-metadata-server.
  - do: run
    id: rebuild
    phase: recovery
    title: Continue all logs without the lost nodes
    when: { answer: { way: rebuild }, finding: [RESTORE_ADVISED, LOGLET_UNSEALABLE] }
    why: >-
      One plan covers the metadata store and all logs. It fills the holes in the surviving records from the archive. The step is
      complete when every partition answers a call.
    command: rebuild-metastore --without-silent
    needs: { finding: [RESTORE_ADVISED, LOGLET_UNSEALABLE], not: { finding: WRONG_CLUSTER } }
    consents:
      lost: >-
        You confirm that the node will never return with its directory. It is removed from every log, and records that only
        it held are given up. This cannot be undone.
      accept-loss: >-
        Records that only the lost nodes held are given up, even if they were acknowledged, together with all later records
        in the same log. The plan shows the first lost record.
      accept-unproven: Part of the plan could not be proven. The plan says which part, and which source would supply it.
      old-metastore-destroyed: You confirm that no unreachable node will return with its part of the old metadata store.
      producers-stopped: You confirm that the listed producers send nothing until you have rewound them.
    verify: { not: { finding: [METASTORE_LOST, LOGLET_UNSEALABLE] }, writable: true }
    ifItFails: No record was deleted. Resume the playbook to continue from where it stopped.
    undo: This cannot be undone. A node that was declared lost stays out of the logs.
  - do: run
    id: point
    phase: reconstitution
    title: Create a restore point of the new cluster
    when: { answer: { way: restore }, not: { finding: CLUSTER_REPLACED } }
    why: The repository has no data of the new cluster yet.
    command: restore-point create
    ifItFails: The cluster works, but its new work is not backed up yet.
    undo: There is nothing to undo, because this step only adds a backup.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new metadata
    when: { finding: BACKUP_BEHIND }
    why: A later recovery will need the current version of the metadata.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - Never start a lost node with its old directory. Give its replacement an empty one, and then run `vlog-dr repair --apply`.
  - Start `vlog-dr backup --follow`. After a restore, set `cluster.fingerprint` in the configurations on your other machines.
  - Inform callers that some of their work may be lost. They can repeat a call with an idempotency key, but must first check any other.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
