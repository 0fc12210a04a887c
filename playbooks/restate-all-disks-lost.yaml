schemaVersion: 1
id: restate-all-disks-lost
title: "Restate: the nodes came back empty - restore from the repository"
symptom: >-
  The nodes run on empty disks. They await provisioning, or have provisioned themselves as a new cluster. The repository holds
  the backups of the old one.
severity: critical
drivers: [restate]
minutes: { least: 5, most: 240 }
appliesWhen:
  finding: CLUSTER_LOST
  not: { finding: WRONG_CLUSTER }
now: >-
  The nodes no longer hold the records and the service state. The repository has copies of the partitions' snapshots, and the
  records that followed them. Work after the end of the repository was lost with the disks.
doNot:
  - command: rebuild-metastore
    because: it would bring back the metadata of logs whose records are gone, and the cluster would run without its state.
  - command: restatectl provision
    because: the nodes would no longer be empty, and the restore would refuse them.
  - command: backups prune
    because: the repository may now hold the only copy of your data.
  - command: wiping an old disk
    because: if most of the old disks exist, using them loses nothing.
steps:
  - do: decide
    id: disks
    phase: activation
    title: Look for the old disks
    why: >-
      A node also starts empty if its volume was not mounted. Restarting the nodes with their old disks would lose nothing.
    question: Do the old disks still exist?
    show: servers
    options:
      - id: gone
        title: No, they are permanently lost
        consequence: The cluster is restored from the repository onto the nodes in the configuration.
      - id: perhaps
        title: Some do, or it is not known yet
        consequence: Nothing is restored now.
        stop: Nothing was changed. Start the nodes with their old disks, and run `vlog-dr guide` again.
    recommended: perhaps
  - do: decide
    id: auto-provision
    phase: activation
    title: The nodes must not provision themselves again
    when: { finding: NODES_NOT_EMPTY }
    why: >-
      The next step empties and restarts the nodes. A node with `auto-provision = true`, which is Restate's default, would
      form another new cluster at once. A container keeps its old variables until it is created again, so run
      `docker compose up -d` after you have changed them.
    question: Will every node start with auto-provision = false (or RESTATE_AUTO_PROVISION=false)?
    options:
      - id: disabled
        title: Yes, it is set on every node
        consequence: The playbook shows what each node holds, and asks before it moves that data aside.
      - id: enabled
        title: No, or it is not known yet
        consequence: Nothing is changed now.
        stop: Nothing was changed. Change the setting on every node, and run `vlog-dr guide` again.
    recommended: enabled
  - do: run
    id: empty
    phase: recovery
    title: Move the data of the nodes aside
    when: { finding: NODES_NOT_EMPTY }
    why: A restore never overwrites a node. The plan says what each node holds, and whether that may be the only copy.
    command: empty-nodes
    needs: { finding: NODES_NOT_EMPTY }
    consents:
      set-aside: >-
        The node is stopped, and its data is moved into a subdirectory. Nothing is deleted, but the restored cluster will not
        have any work that only this node holds.
      accept-loss: >-
        The plan lists records that cannot be archived. The restored cluster will not have their work, even if it was
        acknowledged.
    exits: [0]
    ifItFails: >-
      Nothing was deleted. Do what the output says, such as emptying an external metadata store, and run the guide again.
    undo: >-
      Stop the nodes. In the directory of each, replace everything else with the contents of data.RUN.old, including the hidden
      files.
  - do: ask
    id: moment
    phase: recovery
    title: Choose a moment
    why: The restore takes the latest cut up to that moment that is proven to be consistent. Its plan names the exact time.
    question: Which moment (latest, a restore point, 2026-03-01T14:05:00Z, or 10 minutes ago)?
    of: moment
  - do: run
    id: restore
    phase: recovery
    title: Restore the cluster onto the empty nodes
    why: >-
      Every object is checked first. The nodes then load the snapshots and apply the records up to the cut. The cluster gets a
      new fingerprint, so its backups cannot mix with the old ones.
    command: restore --to ${moment} --nearest-proven --from repository
    needs: { finding: CLUSTER_LOST, not: { finding: NODES_NOT_EMPTY } }
    verify: { logs: some, writable: true, not: { finding: [CLUSTER_LOST, METASTORE_LOST] } }
    ifItFails: >-
      Nothing was deleted. If the output names a damaged object, run this playbook again with the moment that it suggests.
      Otherwise resume the playbook.
    undo: Stop the nodes, and delete their new data.
  - do: run
    id: point
    phase: reconstitution
    title: Create a restore point of the new cluster
    when: { not: { finding: CLUSTER_REPLACED } }
    why: The repository has no data of the new cluster yet.
    command: restore-point create
    ifItFails: The cluster works, but its new work is not backed up yet.
    undo: There is nothing to undo, because this step only adds a backup.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new metadata
    when: { finding: BACKUP_BEHIND }
    why: The restore point has given every log a new segment. A later recovery will need that version of the metadata.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - Set `cluster.fingerprint` in the configurations on your other machines, and make sure that `vlog-dr backup --follow` runs.
  - Inform callers that their work after the restored moment is lost. Calls with an idempotency key can safely be repeated.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
  - Keep `auto-provision = false`, so that nodes with empty disks wait for you.
