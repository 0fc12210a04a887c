schemaVersion: 1
id: restate-point-in-time
title: "Restate: all nodes are lost - restore them from the repository"
symptom: >-
  All Restate nodes and their disks are lost. You have the repository, with restore points or archived records.
severity: planned
drivers: [restate]
minutes: { least: 5, most: 240 }
appliesWhen:
  any:
    - { finding: METASTORE_LOST, any: [{ finding: SERVER_UNREACHABLE }], remembered: false }
    - { finding: CLUSTER_LOST }
  not: { finding: [WRONG_CLUSTER, NODES_NOT_EMPTY] }
now: >-
  The repository holds copies of the partitions' snapshots, and the records that followed them. Empty nodes can be restored to
  a moment that these cover. Work after that moment is lost.
doNot:
  - command: restatectl provision
    because: the nodes would no longer be empty, and the restore would refuse them.
  - command: wiping an old disk
    because: if most of the old disks exist, using them loses nothing.
steps:
  - do: decide
    id: disks
    phase: activation
    title: Are the old nodes definitely gone?
    why: >-
      Restarting the nodes with their old disks would lose nothing. An old cluster that still runs would call the same
      deployments as the restored one.
    question: What is the state of the old nodes?
    options:
      - id: gone
        title: They are gone, and empty nodes are ready
        consequence: >-
          The cluster is restored onto the nodes in the configuration. They need the old cluster name, `auto-provision = false`
          and a snapshot destination.
      - id: unprepared
        title: They are gone, and there are no new nodes yet
        consequence: Nothing is restored now.
        stop: >-
          Nothing was changed. Start empty nodes, list them in `addresses`, and run `vlog-dr restore --to latest`. See
          docs/restate/restore.md.
      - id: perhaps
        title: Some of their disks may exist, or it is not known yet
        consequence: Nothing is restored now.
        stop: Nothing was changed. Start the nodes with their old disks, and run the guide to see what they hold.
    recommended: perhaps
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
    command: restore --to ${moment} --nearest-proven
    needs: { finding: [METASTORE_LOST, CLUSTER_LOST], not: { finding: WRONG_CLUSTER } }
    verify: { writable: true }
    ifItFails: >-
      Nothing was deleted. If the output names a damaged object, run this playbook again with the moment that it suggests.
      Otherwise resume the playbook.
    undo: Stop the new nodes, and delete their data.
  - do: run
    id: point
    phase: reconstitution
    title: Create a restore point of the new cluster
    when: { not: { finding: CLUSTER_REPLACED } }
    why: The repository has no data of the new cluster yet.
    command: restore-point create
    ifItFails: The cluster works, but its new work is not backed up yet.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - Set `cluster.fingerprint` in the configurations on your other machines, and restart `vlog-dr backup --follow`.
  - Inform callers that their work after the restored moment is lost. Calls with an idempotency key can safely be repeated.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
